-- Changes a group. Only a twin that may write has this part, behind shares.lua. Such a twin begins
-- by dropping the shares that have lapsed, and its answer ends by settling the group. The table is
-- whole after each function, because an error may end the script between two of them.

-- What settle() has to do: write the marker of a new group; take a fence that is no share's; tell
-- the first waiter; have all who track the lock look at it; hand off a lock that has expired.
local is_new, has_granted, has_moved, must_touch, has_expired

local function save_head()
  local limits = {}
  for limit, count in pairs(group.limits) do limits[#limits + 1] = limit .. ':' .. count end
  table.sort(limits)
  call('HSET', sharers, 'group', held, 'count', group.count, 'limits', table.concat(limits, ' '),
       'slots', group.slots, 'finished', group.finished, 'cuts', digits(group.cuts))
end

local function save_row(it)
  call('HSET', sharers, '@' .. it.token,
       table.concat({it.id, it.limit, it.fence, it.slot, it.state, it.extends}, ' '))
end

local function save_end(it, left)
  if now_ms == 0 then call('TIME') end -- the server says why there is no clock
  it.ends = left < 0 and math.huge or now_ms + left
  call('ZADD', shares, left < 0 and '+inf' or digits(it.ends), it.token)
end

local function remove(it)
  call('ZREM', shares, it.token)
  call('HDEL', sharers, '@' .. it.token)
  has_moved = true
end

local function persist()
  for _, key in ipairs({sharers, shares, lock}) do call('PERSIST', key) end
end

local function remove_table()
  try('DEL', sharers)
  try('DEL', shares)
  group = nil
end

-- The holder of a share may not know what has happened to it. So all sharers look.
local function cut()
  group.cuts, must_touch = group.cuts + 1, true
  save_head()
end

-- Leaves what the expiry of the marker would leave.
local function expire()
  remove_table()
  call('DEL', lock)
  held, has_expired = false, true
end

if group and group.count == 0 then
  expire()
elseif group and group.lapsed[1] then
  local unconfirmed, was_held = false, false
  for _, it in ipairs(group.lapsed) do
    remove(it)
    unconfirmed, was_held = unconfirmed or it.state == 'c', was_held or it.state == 'h'
  end
  group.lapsed = {}
  -- If the server's clock has stepped forward, a holder still believes in its lease.
  if was_held then cut() else save_head() end
  if unconfirmed and last then
    claim = digits((tonumber(claim) or 0) + 1)
    try('HSET', fences, 'claim', claim)
  end
end

-- Gives a share under the last fence to the acquire `of`.
local function admit(of, to, limit, left, state)
  local slot = limit == 0 and 0 or string.find(group.slots, '.', 1, true) or #group.slots + 1
  local it = {id = of, token = to, limit = limit, fence = last, slot = slot, state = state,
              extends = ''}
  save_end(it, left)
  save_row(it)
  tally(it, 1)
  save_head()
  has_granted, has_moved = true, true
  if to == token then own(it) end
end

local function fits(limit, to)
  local least = smallest()
  return (limit == 0 or group.count < limit) and (least == 0 or group.count < least) and
    not is_paused() and not try('HGET', sharers, '@' .. to)
end

-- Gives a share as a claim to each first waiter that fits. Returns the waiter that is first then.
function groups.let_in()
  while true do
    local it = first()
    if not it or not it.kind or not fits(it.limit, it.token) or not next_fence() then return it end
    if it.kind == 'b' and it.id ~= id and not ring(it, 'granted', '') then
      must_touch = true -- the user may not tell the waiter, which will see it by itself
      return it
    end
    forget(it.id)
    note_grant(it.id, it.token)
    admit(it.id, it.token, it.limit, claim_ms(it), 'c')
  end
end

-- Gives the caller a share if it is its turn, and it fits.
function groups.enter()
  if groups.let_in() or not fits(wants, token) then return end
  note_grant(id, token)
  admit(id, token, wants, ms, 'h')
end

-- Turns the last grant, which is the caller's, into the first share of a new group.
function groups.begin()
  call('DEL', shares, sharers)
  if claim then try('HDEL', fences, 'claim') end
  held, claim = GROUP .. string.sub(redis.sha1hex(id .. last), 1, 32), nil
  group, is_new = {count = 0, limits = {}, slots = '', finished = 0, cuts = 0, lapsed = {}}, true
  admit(id, token, wants, ms, 'h')
end

-- Ends the caller's share, or the whole group if the token is its marker. Returns false if what is
-- left is a plain lock, which the script must release.
function groups.leave(by_another)
  if not is_marker(held, GROUP) then return false end
  if share and group.count > 1 then
    remove(share)
    tally(share, -1)
    if by_another then cut() else save_head() end
  elseif is_paused() then
    expire()
  else
    remove_table()
  end
  share = nil
  return group ~= nil or not held
end

-- Notes that the caller's share has a result. Returns how many shares have none.
function groups.finish()
  share.state, group.finished = 'r', group.finished + 1
  save_row(share)
  save_head()
  return group.count - group.finished
end

local plain_left, set_plain, note_plain, confirm_plain =
  time_left, set_left, note_extends, note_confirmed
function time_left() return share and left_until(share.ends) or plain_left() end

function set_left(left)
  if not share then return set_plain(left) end
  if left < 0 then -- first, as the user may lack the permission
    persist()
    must_touch = true
  elseif now_ms + left < share.ends then
    cut()
  end
  save_end(share, left)
end

function note_extends(ids)
  if not share then return note_plain(ids) end
  share.extends = ids
  save_row(share)
end

function note_confirmed()
  if share and share.state ~= 'c' then return end
  confirm_plain()
  if not share then return end
  share.state = 'h'
  save_row(share)
end

-- The marker lasts at least as long as every share. Its expiry has slack, because each write to the
-- lock makes every sharer look. Returns true if it has written the lock.
local function fit_marker()
  local needs, has = longest(), call('PTTL', lock)
  local misfits = has >= 0
  if needs > 0 then misfits = is_new or has < needs or has > needs * 1.5 + 1 end
  if misfits and needs < 0 then
    persist()
  elseif misfits then
    local left = digits(needs + math.ceil(needs / 3))
    call('PEXPIRE', sharers, left)
    call('PEXPIRE', shares, left)
    call('SET', lock, held, 'PX', left)
  elseif must_touch then
    call('SET', lock, held, 'KEEPTTL')
  end
  return misfits or must_touch
end

local function settle()
  if has_expired and not group then
    if not is_paused() and not try('GET', lock) then hand_off() end
    set_bit(BIT_WROTE)
  end
  if not group then return end
  local it = groups.let_in()
  if has_granted then -- so no version recovers a share
    last = digits(last + 1)
    call('HSET', fences, 'fence', last)
    if handing then try('PEXPIRE', fences, MONTH) end
  end
  if fit_marker() then set_bit(BIT_WROTE) end
  if lost then call_all() end
  if has_moved and it and it.kind == 'b' and it.id ~= id then
    ring(it, 'first', string.format(' %.0f', math.max(0, fits_after(it.limit))))
  end
end

local unsettled_answer = answer
function answer(...)
  settle()
  return unsettled_answer(...)
end
