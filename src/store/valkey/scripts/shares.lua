-- Reads the table of a group. Only a twin has this part. Its last two keys are
--       the shares   sorted set: the tokens, by the end of their leases (ms, or +inf)
--       the sharers  hash, whose fields but the last kind are the head of the table:
--           group     the marker that the table belongs to
--           count     how many shares there are
--           limits    how many of them have each limit: 'LIMIT:COUNT ...'; the limit 0 is none
--           slots     a character for each slot number: x if it is in use, else a dot
--           finished  how many shares have a result already
--           cuts      how often a share has lapsed, was shortened, or was ended by another process
--           lapsed    what `cuts` became when a share that was held last lapsed, or GONE
--                     once a share was reclaimed; may be missing
--           run       the server's run in which a waiter last came; may be missing
--           @TOKEN    'ID LIMIT FENCE SLOT STATE EXTENDS'. STATE is c for a claim, h for a share
--                     that is held, r for one that has a result. The TOKEN of a share that is
--                     being stopped is the marker of that stop, and its EXTENDS is the name
--                     of its holder
-- A table that is not whole counts for nothing. The marker is then an unknown holder.
--
-- `lock.head` is nil unless the lock has a group with a whole table. It does not count the shares
-- that have lapsed, which are in `head.lapsed`. The share of the caller's token becomes
-- `lock.share`.
local function shares_of(lock)
  local ends, rows = KEYS[#KEYS - 1], KEYS[#KEYS]
  local shares = {ends = ends, rows = rows}
  if #KEYS < KEY_WAITERS + 2 then
    lock.keys.mark, lock.keys.queue, lock.keys.waiters = nil, nil, nil
  end

  -- Returns the token at this rank, and the end of its lease.
  function shares.ranked(at)
    local found = try('ZRANGE', ends, at, at, 'WITHSCORES') or {}
    return found[1], tonumber(found[2]) or math.huge
  end

  function shares.left_until(end_ms) return end_ms == math.huge and -1 or end_ms - now() end
  function shares.longest() return shares.left_until(select(2, shares.ranked(-1))) end

  local function read_share(of, end_ms)
    local its, limit, fence, slot, state, extends = string.match(
      of and try('HGET', rows, '@' .. of) or '', '^(%S+) (%d+) (%d+) (%d+) (%l) (%S*)$')
    return its and {token = of, ends = end_ms, id = its, limit = tonumber(limit), fence = fence,
                    slot = tonumber(slot), state = state, extends = extends}
  end

  -- Counts a share in (1) or out (-1), in the script's own copy of the head.
  function shares.tally(head, it, change)
    local count = (head.limits[it.limit] or 0) + change
    head.count, head.limits[it.limit] = head.count + change, count > 0 and count or nil
    if it.state == 'r' then head.finished = head.finished + change end
    if it.slot == 0 then return end
    head.slots = string.sub(head.slots, 1, it.slot - 1) .. (change > 0 and 'x' or '.') ..
      string.sub(head.slots, it.slot + 1)
  end

  local function read_head()
    local found = try('HMGET', rows, 'group', 'count', 'limits', 'slots', 'finished', 'cuts',
                      'lapsed', 'run') or {}
    local top, sum = shares.ranked(-1), 0
    local head = {marker = found[1], count = tonumber(found[2]), limits = {}, slots = found[4],
                  finished = tonumber(found[5]), cuts = tonumber(found[6]),
                  lapse_cuts = tonumber(found[7]), run = found[8], lapsed = {}}
    for limit, count in string.gmatch(found[3] or '', '(%d+):(%d+)') do
      head.limits[tonumber(limit)], sum = tonumber(count), sum + tonumber(count)
    end
    if head.marker ~= lock.held or not (top and head.slots and head.finished and head.cuts) or
      head.count ~= sum or head.count ~= call('ZRANK', ends, top) + 1 or
      #string.gsub(head.slots, '%.', '') ~= sum - (head.limits[0] or 0) then
      return nil
    end
    while head.count > 0 do
      local it = read_share(shares.ranked(#head.lapsed))
      if not it then return nil end
      if it.ends > now() then break end
      head.lapsed[#head.lapsed + 1] = it
      shares.tally(head, it, -1)
    end
    return head
  end

  function shares.at(rank) return read_share(shares.ranked(rank)) end

  -- Returns the shares from one rank to another.
  function shares.between(from, to)
    local list, all = {}, call('ZRANGE', ends, from, to, 'WITHSCORES')
    for at = 1, #all, 2 do
      list[#list + 1] = read_share(all[at], tonumber(all[at + 1]) or math.huge)
    end
    return list
  end

  -- Returns the share of a token, unless it has none or that has lapsed.
  function shares.find(of)
    local at = lock.head and try('ZRANK', ends, of)
    return at and at >= #lock.head.lapsed and shares.at(at)
  end

  -- Makes `it` the caller's share.
  function shares.own(it) lock.share, lock.ours, lock.grant = it, true, it.id end

  -- Returns the smallest limit among the holders; 0: none.
  function shares.smallest()
    local least = 0
    for limit in pairs(lock.head.limits) do
      if least == 0 or (limit ~= 0 and limit < least) then least = limit end
    end
    return least
  end

  local function described(it)
    local left = digits(shares.left_until(it.ends))
    -- After the stop by an older vlock, EXTENDS still has ids.
    local is_named = string.sub(it.token, 1, #STOP) == STOP and string.find(it.extends, ':')
    return table.concat({it.fence, left, it.limit, it.slot, it.token}, ' ') ..
      (is_named and ' ' .. it.extends or '')
  end

  function shares.tell_holders(room)
    local list, from = {}, #lock.head.lapsed
    for at, it in ipairs(room > 0 and shares.between(from, from + room - 1) or {}) do
      list[at] = described(it)
    end
    lock.tell('holders', list)
  end

  -- As lock.answer(), but about the caller's share, or else about the one that ends first.
  function shares.answer(verdict, ...)
    local head, share = lock.head, lock.share
    local named = head and head.count > 0 and (share or read_share(shares.ranked(#head.lapsed)))
    local most = named and shares.longest()
    if named then
      local numbers = {head.count, shares.smallest(), digits(most), digits(head.cuts)}
      lock.tell('group', table.concat(numbers, ' '))
      lock.tell('share', described(named))
    end
    local reply = lock.answer(verdict, ...)
    if named then
      reply[AT_LEFT] = share and shares.left_until(share.ends) or most
    elseif head and head.count == 0 then -- the marker outlasts the shares
      reply[AT_LEFT], reply[AT_VALUE] = -2, ''
    end
    return reply
  end

  if lock.is_marked(GROUP) then
    lock.head, lock.ours = read_head(), false
    local it = shares.find(token)
    if it then shares.own(it) end
  end
  return shares
end
