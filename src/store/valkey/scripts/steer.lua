--@script keys=5 #!lua flags=allow-oom
--@parts state lock names events waiters queue steering
-- Implements `vlock queue`: promotes or removes waiters for an operator, whom the token names. See
-- REQ_STEER in store.h. Never writes the lock's key: a waiter that can now get the lock or a share
-- is told to ask for it.
--
-- Terms: steer=WORD   promote, remove or clear
--        waiters=IDS  for promote and remove: the request ids, without separators
--        arrived=MS   for clear: spare the waiters that have arrived after this time
-- Adds the fact `steered`: 'COUNT IS_SHARED'. The mark of the request keeps that for a copy,
-- which must not find the waiter gone, or remove the waiters that have arrived since.
local lock = lock_of(read_record(open_keys()))
local keys, terms, queue, steering = lock.keys, lock.terms, queue_of(lock), steering_of(lock)
local count, is_shared = 0, 0

-- Returns the waiters in order, also those that seem dead: they may be about to reconnect.
local function read_queue()
  local found, all = call('ZRANGE', keys.queue, '0', '-1', 'WITHSCORES'), {}
  if found[1] then call('HGET', keys.waiters, found[1]) end
  for at = 1, #found, 2 do
    local it = queue.waiter(found[at])
    queue.check_known(it)
    if it then all[#all + 1], it.ticket = it, tonumber(found[at + 1]) end
  end
  return all
end

local function is_pause(it) return string.find(it.token, '^vl1:.*:vlock%%20pause$') end

local function is_chosen(it)
  if terms.steer ~= 'clear' then return string.find(terms.waiters, it.id, 1, true) end
  return not is_pause(it) and it.ticket < ((tonumber(terms.arrived) or math.huge) + 1) * 1000
end

local function wake(it)
  if it.kind == 'b' then queue.ring(it, 'superseded', '') end
end

local function remove(all)
  local removed, ids = {}, {}
  for _, it in ipairs(all) do
    if is_chosen(it) then
      removed[#removed + 1], ids[#ids + 1] = it, it.id
      if queue.lives(it) then count = count + 1 end
    end
  end
  if not ids[1] then return end
  steering.note_removed(ids, name_from_token(token))
  for _, it in ipairs(removed) do
    call('ZREM', keys.queue, it.id)
    try('HDEL', keys.waiters, it.id)
    wake(it)
  end
  queue.ring_first(math.max(lock.left(), 0))
end

-- The waiter goes directly behind the last pause that is ahead of it. No ticket may be free there,
-- so those ahead get earlier tickets. Each waiter that is moved asks again, and learns its ticket.
local function promote(all)
  local chosen, passed = nil, 1
  for at, it in ipairs(all) do
    if it.limit ~= 1 and queue.lives(it) then is_shared = 1 end
    if not chosen and is_chosen(it) and queue.lives(it) then chosen = it end
    if not chosen and is_pause(it) then passed = at + 1 end
  end
  if lock.is_marked(GROUP) then is_shared = 1 end
  if not chosen or is_shared == 1 then return end
  count = 1
  local before = steering.front(all[1].ticket) - passed - 1
  for at = 1, passed do
    local it = at < passed and all[at] or chosen
    steering.note_promoted(call, it.id, it.ticket, before + at)
    call('ZADD', keys.queue, digits(before + at), it.id)
    wake(it)
  end
end

local result = call('GET', keys.mark)
if not result then
  if terms.steer == 'promote' then promote(read_queue()) else remove(read_queue()) end
  if count > 0 then events_of(lock).note_deed() end
  result = string.format('%d %d', count, is_shared)
end
-- Also for a copy, so that WAIT has a write to wait for.
try('SET', keys.mark, result, 'PX', MARK_MS)
tell('steered', result)
return lock.answer(YES)
