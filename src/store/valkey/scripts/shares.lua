-- Reads the holders of a shared lock or semaphore. Each holder has a share, with its own token,
-- lease and fencing token. All shares form a group, and the lock's key holds the group's marker
-- instead of a token. Only the group variant of a script includes this part.
--
-- Reads the script's last two keys:
--       shares   a sorted set of the holders' tokens, scored by expiry time (ms, or +inf)
--       sharers  a hash with these header fields:
--           group     the marker of the group that these keys belong to
--           count     the number of shares
--           limits    'LIMIT:COUNT ...': how many holders have each holder limit; 0 is unlimited
--           slots     one character for each semaphore slot: x if it is in use, else a dot
--           finished  the number of shares that have a job result
--           cuts      the number of revocations: times that a share expired, was shortened, or was
--                     ended by a process other than its holder
--           lapsed    optional: the value of `cuts` after the last expiry of a held share, or GONE
--                     after a share was reclaimed
--           run       optional: the server's run id when a client last joined the queue
--       and with one row for each share:
--           @TOKEN    'ID LIMIT FENCE SLOT STATE EXTENDS'. STATE is c (handed off, not confirmed),
--                     h (held) or r (has a result). EXTENDS has the ids of the last extends. While
--                     a holder is being stopped, TOKEN is the stop marker and EXTENDS is its name
-- Writes: nothing on the server. Sets `lock.head` to the header, whose counts exclude expired
-- shares, and `lock.share` to the share of this client's token.
-- Relies on: both keys agreeing with each other and with the marker. Otherwise `lock.head` is nil,
-- and the lock counts as held by an unknown client.
local function shares_of(lock)
  -- `rows` is the key of the hash that has one field for each holder.
  local expiries_key, rows = KEYS[#KEYS - 1], KEYS[#KEYS]
  local shares = {expiries_key = expiries_key, rows_key = rows}
  if #KEYS < KEY_WAITERS + 2 then
    lock.keys.mark, lock.keys.queue, lock.keys.waiters = nil, nil, nil
  end

  -- Returns the token and the expiry time of the holder at `rank`. Rank 0 expires first.
  function shares.token_at_rank(rank)
    local token_and_score = try('ZRANGE', expiries_key, rank, rank, 'WITHSCORES') or {}
    return token_and_score[1], tonumber(token_and_score[2]) or math.huge
  end

  -- Converts an expiry time to a TTL in ms. As with PTTL, -1 means no expiry.
  function shares.ttl_until(expiry_ms) return expiry_ms == math.huge and -1 or expiry_ms - now() end
  function shares.longest_ttl() return shares.ttl_until(select(2, shares.token_at_rank(-1))) end

  local function read_share(holder_token, expiry_ms)
    local request_id, limit, fence, slot, state, extend_ids = string.match(
      holder_token and try('HGET', rows, '@' .. holder_token) or '',
      '^(%S+) (%d+) (%d+) (%d+) (%l) (%S*)$')
    return request_id and {
      token = holder_token, expiry_ms = expiry_ms, id = request_id, limit = tonumber(limit),
      fence = fence, slot = tonumber(slot), state = state, extend_ids = extend_ids}
  end

  -- Updates the counters and the slot map in `header` for a holder that is added (`delta` is 1) or
  -- removed (-1). Writes nothing to the server.
  function shares.adjust_counts(header, share, delta)
    local count_with_limit = (header.count_by_limit[share.limit] or 0) + delta
    header.count, header.count_by_limit[share.limit] =
      header.count + delta, count_with_limit > 0 and count_with_limit or nil
    if share.state == 'r' then header.finished_count = header.finished_count + delta end
    if share.slot == 0 then return end
    header.slot_map = string.sub(header.slot_map, 1, share.slot - 1) ..
      (delta > 0 and 'x' or '.') .. string.sub(header.slot_map, share.slot + 1)
  end

  -- Reads the counters of the shared lock. Expired holders are subtracted from them, and listed in
  -- `expired_shares`. Returns nil if the stored data is missing or inconsistent.
  local function read_header()
    local values = try('HMGET', rows, 'group', 'count', 'limits', 'slots', 'finished', 'cuts',
                       'lapsed', 'run') or {}
    local last_token, total_count = shares.token_at_rank(-1), 0
    local header = {
      marker = values[1], count = tonumber(values[2]), count_by_limit = {}, slot_map = values[4],
      finished_count = tonumber(values[5]), revocations = tonumber(values[6]),
      revocations_at_last_expiry = tonumber(values[7]), run_id = values[8], expired_shares = {}}
    for limit, count in string.gmatch(values[3] or '', '(%d+):(%d+)') do
      header.count_by_limit[tonumber(limit)], total_count =
        tonumber(count), total_count + tonumber(count)
    end
    if header.marker ~= lock.held or
      not (last_token and header.slot_map and header.finished_count and header.revocations) or
      header.count ~= total_count or header.count ~= call('ZRANK', expiries_key, last_token) + 1 or
      #string.gsub(header.slot_map, '%.', '') ~= total_count - (header.count_by_limit[0] or 0) then
      return nil
    end
    while header.count > 0 do
      local share = read_share(shares.token_at_rank(#header.expired_shares))
      if not share then return nil end
      if share.expiry_ms > now() then break end
      header.expired_shares[#header.expired_shares + 1] = share
      shares.adjust_counts(header, share, -1)
    end
    return header
  end

  function shares.read_at_rank(rank) return read_share(shares.token_at_rank(rank)) end

  -- Returns the shares in an inclusive range of ranks, ordered by expiry time.
  function shares.read_range(first_rank, last_rank)
    local share_list, reply = {}, call('ZRANGE', expiries_key, first_rank, last_rank, 'WITHSCORES')
    for index = 1, #reply, 2 do
      share_list[#share_list + 1] =
        read_share(reply[index], tonumber(reply[index + 1]) or math.huge)
    end
    return share_list
  end

  -- Returns the share that `holder_token` holds, or a false value if it has none or it has expired.
  function shares.find_by_token(holder_token)
    local rank = lock.head and try('ZRANK', expiries_key, holder_token)
    return rank and rank >= #lock.head.expired_shares and shares.read_at_rank(rank)
  end

  -- Makes the rest of the script treat `share` as held by the requesting client.
  function shares.set_own_share(share) lock.share, lock.ours, lock.grant = share, true, share.id end

  -- Returns the strictest limit on the number of holders that any holder has set; 0 if none has.
  function shares.smallest_limit()
    local min_limit = 0
    for limit in pairs(lock.head.count_by_limit) do
      if min_limit == 0 or (limit ~= 0 and limit < min_limit) then min_limit = limit end
    end
    return min_limit
  end

  -- Returns 'FENCE TTL LIMIT SLOT TOKEN', followed by the holder's name if it is being stopped.
  local function format_share(share)
    local ttl_ms = digits(shares.ttl_until(share.expiry_ms))
    -- Stopping a holder stores its name in `extend_ids`, but old data may still have the request
    -- ids there. Only a name contains a colon.
    local has_holder_name =
      string.sub(share.token, 1, #STOP) == STOP and string.find(share.extend_ids, ':')
    return table.concat({share.fence, ttl_ms, share.limit, share.slot, share.token}, ' ') ..
      (has_holder_name and ' ' .. share.extend_ids or '')
  end

  -- Adds a list of up to `max_holders` current holders to the reply.
  function shares.tell_holders(max_holders)
    local lines, first_rank = {}, #lock.head.expired_shares
    for index, share in ipairs(
      max_holders > 0 and shares.read_range(first_rank, first_rank + max_holders - 1) or {}) do
      lines[index] = with_user(lock.keys, share.id, format_share(share))
    end
    tell('holders', lines)
  end

  -- Builds the script's reply. For a shared lock it describes one holder: this client if it is a
  -- holder, and otherwise the holder whose lease expires first.
  function shares.answer(verdict, ...)
    local header, own_share = lock.head, lock.share
    local reported_share = header and header.count > 0 and
      (own_share or read_share(shares.token_at_rank(#header.expired_shares)))
    local longest_ttl_ms = reported_share and shares.longest_ttl()
    if reported_share then
      local group_summary =
        {header.count, shares.smallest_limit(), digits(longest_ttl_ms), digits(header.revocations)}
      tell('group', table.concat(group_summary, ' '))
      local line = format_share(reported_share)
      tell('share', own_share and verdict == YES and line or
                    with_user(lock.keys, reported_share.id, line))
    end
    local reply = lock.answer(verdict, ...)
    if reported_share then
      reply[AT_LEFT] = own_share and shares.ttl_until(own_share.expiry_ms) or longest_ttl_ms
    elseif header and header.count == 0 then
      -- All holders have expired, so report the lock as free although its key still exists.
      reply[AT_LEFT], reply[AT_VALUE] = -2, ''
    end
    return reply
  end

  if lock.is_marked(GROUP) then
    lock.head, lock.ours = read_header(), false
    local own_share = shares.find_by_token(token)
    if own_share then shares.set_own_share(own_share) end
  end
  return shares
end
