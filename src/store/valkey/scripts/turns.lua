-- The queue at a member of a quorum. No member hands a lock off: it rings the first waiter, which
-- then has its turn to ask. A waiter that lets its turn pass loses its place. The fence hash:
--       turn      'ID MS': since when the lock has been free for the first waiter
local TURN_MS = 2000

local function turns_of(lock, request, is_taken)
  local keys, queue, now_ms, first = lock.keys, queue_of(lock), now(), nil
  local waits = request.ticket ~= '0'
  -- place  how many wait before the caller; -1: it has no place
  -- left   what is left of the first waiter's turn
  local turns = {place = -1, left = 0}

  local function find_place() turns.place = waits and try('ZRANK', keys.queue, id) or -1 end

  local function give_turn(it)
    lock.turn = it.id .. ' ' .. digits(now_ms)
    keys.write(try, 'HSET', 'turn', lock.turn)
    if it.kind == 'b' then queue.ring(it, 'granted', '') end
  end

  local function join()
    local line = string.format('%s %.0f %s %s 1 %s', request.bell == '-' and 'p' or 'b', now_ms,
                               ARGV[ARG_MS], request.bell, token)
    if try('HSET', keys.waiters, id, line) and
      not try('ZADD', keys.queue, 'NX', request.ticket, id) then
      try('HDEL', keys.waiters, id)
    end
    try('PEXPIRE', keys.waiters, QUEUE_MS)
    try('PEXPIRE', keys.queue, QUEUE_MS)
    find_place()
  end

  -- Gives the caller its place. Returns true if another waiter comes first.
  function turns.look_ahead()
    first = queue.first()
    if first and first.id == id and not is_taken() and first.kind == 'b' then
      turns.place = waits and 0 or -1 -- it is about to leave the queue
    elseif waits then
      join()
    end
    while first and first.id ~= id and turns.place ~= 0 do
      if is_taken() then return true end
      if string.match(lock.turn or '', '^%S+') ~= first.id then give_turn(first) end
      local left = (string.match(lock.turn, '%d+$') or 0) + TURN_MS - now_ms
      if left > 0 then
        turns.left = math.min(left, TURN_MS)
        return true
      end
      first = queue.forget(first.id) and queue.first()
      find_place()
    end
    first = nil
    return false
  end

  -- Returns the id of the waiter that look_ahead() has found before the caller, or nil.
  function turns.first_id() return first and string.match(first.id, '^%x+$') end

  -- Lets the caller leave. Tells the first waiter if it is new in that place, or if this call
  -- `has_freed` the lock.
  function turns.tell_next(has_freed)
    local at = request.leaves and try('ZRANK', keys.queue, id)
    if at then queue.forget(id) end
    if not has_freed and at ~= 0 then return end
    if is_taken() then return queue.ring_first(math.max(lock.left(), 0)) end
    local it = queue.first()
    if it then give_turn(it) end
  end

  -- Returns how many wait, and the last ticket.
  function turns.tail()
    local last = queue.tail()
    if not last or not last[1] then return 0, 0 end
    return (try('ZRANK', keys.queue, last[1]) or 0) + 1, last[2]
  end

  return turns
end
