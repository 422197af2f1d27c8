-- Stores a lock's state that `vlock repair` copies to this quorum member from the other members.
--
-- Reads: the member's clock, and the Paxos state that register.lua has parsed.
-- Writes: the lock's key, the Paxos value and promise, and the statistics of skipped jobs.
-- Relies on: register.accept() to refuse an outdated version. store/quorum/copy.h explains why
-- copying is safe.
--
-- In the request, five numbers precede the value:
--       SINCE    the time, by this member's clock, from which the TTL counts; 0: there is no lease
--       MARGIN   the copy is refused if at most this many ms of the TTL are left
--       SKIPS SKIPPED RESTED   minimum values for the hash fields of these names
-- The request's KEEP is the whole TTL of the hash. Other requests add the default, KEPT, to it.

-- Handles a copy request like a Paxos accept. Returns true if the member has stored the value.
local function accept_copy(lock, request, register)
  local keys, version, old_promise = lock.keys, request.version, register.promise
  local lease_start_ms, margin_ms, skip_count, last_skip_ms, last_once_skip_ms, value, grant_id =
    string.match(request.value, '^(%d+) (%d+) (%d+) (%d+) (%d+) (%d+ (%S+) .*)$')
  local is_lease_expired = grant_id ~= '-' and lease_start_ms == '0'

  if lease_start_ms ~= '0' then
    request.ttl_ms = request.ttl_ms - (now() - lease_start_ms)
    if now() < tonumber(lease_start_ms) or request.ttl_ms <= tonumber(margin_ms) then
      return false
    end
  elseif is_lease_expired then
    if lock.held then return false end
    request.ttl_ms = 1
  end
  request.value, request.retention_ms = value, request.retention_ms - KEPT
  if not register.accept() then return false end
  if is_lease_expired then lock.put(false) end

  -- A promise stores this member's index in the client's server list. The value's original writer
  -- may use another index than `vlock repair`, and would take a mismatch for a server that is
  -- listed twice. So keep the stored index if this ballot was already promised. Otherwise promise
  -- the next higher ballot, which no client uses.
  local member_index = string.sub(old_promise, 1, 31) == string.sub(version, 1, 31) and
    string.match(lock.promise, ' (%d) ')
  local next_ballot = string.format('%s%015.0f0000000000', string.sub(version, 1, 16),
                                    math.min(string.sub(version, 17, 31) + 1, 1e15 - 1))
  keys.write(call, 'HSET', 'promise', member_index and version .. ' ' .. member_index .. ' 0' or
               next_ballot .. ' 0 0')

  local function set_if_greater(field, old_value, new_value)
    if tonumber(new_value) > (tonumber(old_value) or 0) then
      keys.write(try, 'HSET', field, new_value)
    end
  end
  set_if_greater('skips', lock.skip_count, skip_count)
  set_if_greater('skipped', lock.last_skip_ms, last_skip_ms)
  set_if_greater('rested', lock.last_once_skip_ms, last_once_skip_ms)
  return true
end
