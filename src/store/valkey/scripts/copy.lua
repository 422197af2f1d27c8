-- An accept for `vlock repair`, whose value is another client's. store/quorum/copy.h says why it is
-- safe. KEEP is all the time for which the hash is kept. The value has five numbers before it:
--       SINCE     the lease ARG_MS counts from this instant of the member's clock. 0: no lease
--       MARGIN    so many of its last ms may be too much
--       SKIPS SKIPPED RESTED   these fields of the hash are raised to so much
-- Returns true if the member has stored the value.
local function accept_copy(lock, request, register)
  local keys, version, promise = lock.keys, request.version, register.promise
  local since, margin, skips, skipped, held_back, value, its_id =
    string.match(request.value, '^(%d+) (%d+) (%d+) (%d+) (%d+) (%d+ (%S+) .*)$')
  local is_over = its_id ~= '-' and since == '0'

  if since ~= '0' then
    request.ms = request.ms - (now() - since)
    if now() < tonumber(since) or request.ms <= tonumber(margin) then return false end
  elseif is_over then
    if lock.held then return false end
    request.ms = 1
  end
  request.value, request.keep = value, request.keep - KEPT
  if not register.accept() then return false end
  if is_over then lock.put(false) end

  -- The ballot's client may know this member under another seat. If the member has not seen that
  -- ballot, it promises the next one, which is nobody's.
  local seat = string.sub(promise, 1, 31) == string.sub(version, 1, 31) and
    string.match(lock.promise, ' (%d) ')
  local next_ballot = string.format('%s%015.0f0000000000', string.sub(version, 1, 16),
                                    math.min(string.sub(version, 17, 31) + 1, 1e15 - 1))
  keys.write(call, 'HSET', 'promise', seat and version .. ' ' .. seat .. ' 0' or
               next_ballot .. ' 0 0')

  local function raise_to(field, own, least)
    if tonumber(least) > (tonumber(own) or 0) then keys.write(try, 'HSET', field, least) end
  end
  raise_to('skips', lock.skips, skips)
  raise_to('skipped', lock.skipped, skipped)
  raise_to('rested', lock.held_back, held_back)
  return true
end
