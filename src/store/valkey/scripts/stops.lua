-- Tells a holder to stop (`vlock stop`, --preempt), and reports to a client why it lost the lock.
--
-- Reads: the fields `stopped`, `result` and `died` of the fence hash.
-- Writes: a stop marker (STOP and the token's SHA1) in place of the holder's token, the result
-- 'lost', an event, and `stopped`: 'ID FENCE' of the last holder that was stopped.
-- Relies on: the calling code to check that this request may stop the holder, and to pass `group`
-- (group.lua) if the lock is shared.
local function stops_of(lock, group)
  local keys, stops = lock.keys, {}

  -- Replaces the token of an exclusive holder with a stop marker. Keeps the key's TTL, because the
  -- holder may go on working until its lease expires.
  function stops.stop_holder(operator_token)
    local holder_token = lock.held
    lock.put(STOP .. redis.sha1hex(holder_token))
    lock.set_bit(BIT_WROTE)
    if lock.grant and lock.is_fenced(holder_token) then
      if operator_token then results_of(lock).note('- lost', holder_token, operator_token) end
      keys.write(try, 'HSET', 'stopped', lock.grant .. ' ' .. (lock.last or 0))
      keys.write(try, 'HDEL', 'grant') -- so that recover.lua does not give the lock back
    end
    events_of(lock).note_deed()
  end

  -- Stops the holder of a shared lock that has the request's token. Other holders are not affected.
  function stops.stop_share(operator_token)
    if operator_token then results_of(lock, group).note('- lost', token, operator_token) end
    events_of(lock).note_deed()
    keys.write(try, 'HSET', 'stopped', lock.share.id .. ' ' .. lock.share.fence)
    group.mark_share_stopped(STOP .. redis.sha1hex(token))
  end

  -- Returns true if the lock's key expired, or was evicted or deleted, without a release. Then the
  -- field `grant` is still set, or the next holder has already recorded this client as dead.
  local function has_key_vanished()
    if not lock.held then return lock.grant end
    local dead_holder_name = lock.died and string.match(texts_of(keys).read('died'), ' (%S+)$')
    return dead_holder_name ~= '-' and dead_holder_name == name_from_token(token)
  end

  -- Adds to the reply why this client no longer holds the lock, if the reason is known: it was
  -- stopped (and by whom), or its key has vanished.
  function stops.tell()
    if lock.terms.user then events_of(lock).fill_in_user_name() end
    local stopped_share = lock.head and group.find_own_stopped_share()
    local stopped_id, stopped_fence = lock.last_stop()
    if stopped_share then stopped_id, stopped_fence = id, stopped_share.fence end
    if stopped_id ~= id and not lock.is_stopped(true) then
      return has_key_vanished() and tell('vanished', '1')
    end
    local result_fence, stopped_by = string.match(texts_of(keys).read('result'), '^(%d+) .* (%S+)$')
    lock.set_bit(BIT_STOPPED)
    tell('name', result_fence and result_fence == stopped_fence and
      (stopped_id == id or stopped_fence == lock.last) and stopped_by or '-')
  end

  return stops
end
