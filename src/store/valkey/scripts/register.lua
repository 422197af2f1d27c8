-- The register of a lock at a member of a quorum. The fence hash:
--       promise   'VERSION SEAT MS': nothing older is accepted. MS is when it was promised, 0 once
--                 a value has followed. A ! behind it says that a lease depends on it
--       register  '1 UNTIL VERSION ID FENCE LEASE FIELDS': the value. UNTIL is when its lease ends.
--                 ID is - if the grant has ended
-- A version is 41 digits: 16 of a time, 15 of a client, and 10 of a step. The first 31 are its
-- ballot. So versions compare as texts.
--
-- Exclusion rests on three rules:
--   - Nothing older than the promise is promised or accepted. So each promise renews the hash.
--   - An accept never shortens the lease that it repeats, and with the condition `held` it does not
--     bring back a lease that has ended.
--   - A register that cannot be read is never taken for free: the member abstains.
local FRESH_MS, CLOCK_US = 1000, 1000000

local function register_of(lock, request)
  local keys, version = lock.keys, request.version
  local now_ms, now_us = now()
  local NONE = string.rep('0', 41)
  local promise, seat, promised_ms, urgent =
    string.match(lock.promise or NONE .. ' 0 0', '^(%d+) (%d) (%d+)(!?)$')
  local ends_ms, text = string.match(lock.register or '1 0 ' .. NONE .. ' - 0 0 ', '^1 (%d+) (.*)$')
  local stored, its_id, its_fence, its_lease = string.match(text or '', '^(%d+) (%S+) (%d+) (%d+) ')
  local last, adopted = lock.last or '0', lock.adopted or '0'
  if not promise or not stored or #promise ~= 41 or #stored ~= 41 or
    not string.find(last .. ' ' .. adopted, '^%d+ %d+$') or tonumber(adopted) > tonumber(last) then
    raise('ERR the register in ' .. keys.fences .. ' cannot be read')
  end

  -- The register's own key has the id of its grant beside it. Two clients may share a token.
  local runs = lock.held and lock.is_fenced(lock.held) and lock.grant == its_id
  local foreign = foreign_of(lock, runs, its_id, its_fence, now_ms < tonumber(ends_ms))

  -- text   'VERSION ID FENCE LEASE FIELDS'
  -- rival  another client has just had the promise, and has not written yet
  local register = {promise = promise, version = stored, text = text, foreign = foreign,
                    is_urgent = urgent == '!',
                    rival = now_ms > 0 and now_ms < promised_ms + FRESH_MS and
                      string.sub(promise, 17, 31) ~= string.sub(version, 17, 31)}

  function register.is_taken() return runs or foreign.has_key end

  -- Returns true if the lease has run out. Not so if its key was deleted before its time.
  function register.has_expired()
    return its_id ~= '-' and not runs and now_ms >= tonumber(ends_ms)
  end

  -- Returns the seat under which this ballot has come before, if that is another one. One server
  -- under two names must not vote twice.
  function register.other_seat()
    local same_ballot = string.sub(version, 1, 31) == string.sub(promise, 1, 31)
    return same_ballot and request.seat ~= seat and seat
  end

  -- Never shortens the time for which the hash is kept. `left` is what it had before this script.
  function register.keep(left)
    keys.write(call, 'PEXPIRE',
               digits(math.max(left or call('PTTL', keys.fences), KEPT + request.keep)))
  end

  -- ---- prepare ----

  -- Returns true if a promise would only disturb others. A refusal is always safe.
  local function should_refuse(has_earlier_waiter)
    local condition = request.condition
    if request.guesses and now_us > 0 and
      math.abs(string.sub(version, 1, 16) - now_us) > CLOCK_US then
      return true -- the client's clock is wrong
    end
    if condition == 'free' and (register.is_taken() or has_earlier_waiter) then return true end
    if condition == 'held' and not (runs and lock.held == token) then return true end
    return register.rival and (condition ~= 'always' or register.is_urgent and not request.urgent)
  end

  function register.prepare(has_earlier_waiter)
    if version < promise or should_refuse(has_earlier_waiter) then return false end
    register.promise = version
    keys.write(call, 'HSET', 'promise', version .. ' ' .. request.seat .. ' ' .. digits(now_ms) ..
                 (request.urgent and '!' or ''))
    register.keep()
    return true
  end

  -- ---- accept ----

  -- Overwrites the lock. accept() has checked the version, and that the key is no foreign one.
  -- The fields of the scripts for one server are written, too, so that those know the holder.
  local function write_grant(grants, new_id, fence, lease)
    local same = runs and new_id == its_id and fence == its_fence and lease == its_lease
    local left = same and math.max(lock.left(), request.ms) or request.ms
    lock.last, lock.holder = fence, redis.sha1hex(token)
    keys.write(call, 'HSET', 'promise', version .. ' ' .. request.seat .. ' 0',
               'register', '1 ' .. digits(now_ms + left) .. ' ' .. register.text,
               'grant', new_id, 'holder', lock.holder, 'fence', fence, 'grants', grants)
    if lock.claim or lock.turn then keys.write(try, 'HDEL', 'claim', 'turn') end
    if left == request.ms then lock.put(token, left) end
    runs, foreign.has_key = true, false
  end

  -- Deletes the lock. accept() has checked the version. A foreign key and its fields stay.
  local function write_free(grants, fence)
    local fields = {'promise', version .. ' ' .. request.seat .. ' 0',
                    'register', '1 0 ' .. register.text}
    if not foreign.has_key and tonumber(fence) >= tonumber(last) then
      lock.last = fence
      fields[5], fields[6], fields[7], fields[8] = 'fence', fence, 'grants', grants
    end
    if lock.grant and not foreign.has_key then keys.write(call, 'HDEL', 'grant', 'claim') end
    keys.write(call, 'HSET', unpack(fields))
    if lock.held and not foreign.has_key then lock.put(false) end
    runs = false
  end

  function register.accept()
    local grants, value, new_id, fence, lease =
      string.match(request.value, '^(%d+) ((%S+) (%d+) (%d+) .*)$')
    if version < promise then return false end
    if request.condition == 'held' and not (runs and fence == its_fence) then return false end
    if not foreign.allows(new_id, fence) then return false end
    register.promise, register.text, foreign.has_ended = version, version .. ' ' .. value, false
    if new_id == '-' then
      write_free(grants, fence)
    else
      write_grant(grants, new_id, fence, lease)
    end
    its_id = new_id
    register.keep()
    return true
  end

  return register
end
