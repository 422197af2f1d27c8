-- Records the result of the job that holds the lock.
--
-- Reads these named arguments, and those of once.lua:
--       result='STATUS OUTCOME'  the job's exit status, and a word for how it has ended
--       success   the job has succeeded
--       delay=MS  the job counts as started this long after it got the lock
--       unused    the job has not started, because another of its locks was busy
--       step      this is the end of a step, which only changes `steps` and `failed`
-- Writes an event (events.lua), the counter `settled` (state.lua), and in the fence hash:
--       result   a long string (names.lua), 'FENCE ENDED STATUS OUTCOME WHO BY'. WHO is the name of
--                the holder, and BY the name of the client that has broken or stopped its lock
--       success  the start time of the last successful job
--       steps    a long string, 'GRANTS WHO FENCE:STATUS ...': the last failed step of each grant,
--                the newest first. GRANTS is the lock's count, and WHO the holder, at the newest
--       failed   the fence of a grant with --pause-unless-done whose last step has failed
-- Relies on: being called before the lock is released. Mutual exclusion does not depend on these
-- fields, so the script continues if they cannot be written.

-- Returns the functions that record job results. `group` is needed only if the lock is shared.
local function results_of(lock, group)
  local keys, terms, results = lock.keys, lock.terms, {}

  -- Returns the field-value pairs that record a successful job. Returns nothing if another holder
  -- of a shared lock started later and has already recorded its success.
  local function success_fields(started_ms)
    local last_success_ms = lock.share and tonumber(try('HGET', keys.fences, 'success') or '')
    if last_success_ms and last_success_ms > tonumber(started_ms) then return end
    if terms.once then
      return 'success', started_ms, once_of(lock).prepare_success_fields(started_ms)
    end
    return 'success', started_ms
  end

  -- Records `result` ('STATUS OUTCOME') for the holder, unless it already has a result. Pass
  -- `operator_token` if another client is breaking or stopping the lock. Returns false on failure.
  function results.note(result, holder_token, operator_token, is_success)
    local share, grant_count = lock.share, lock.grants
    if not share and not (lock.grant and lock.is_fenced(holder_token)) then return false end
    if share and share.state == 'r' or
      not share and grant_count and lock.settled == grant_count then
      return true
    end
    local now_ms = now()
    local fence, unfinished_count =
      share and share.fence or lock.last, share and group.mark_share_finished() or 0
    -- A fencing token is also the time at which the lock was acquired, in microseconds.
    local acquired_ms = math.floor((tonumber(fence) or 0) / 1000)
    local started_ms = digits(math.min(acquired_ms + (tonumber(terms.delay or '') or 0), now_ms))
    local result_line = table.concat({
      fence or 0, digits(now_ms), result, name_from_token(holder_token),
      name_from_token(operator_token)}, ' ')
    local finished_count = digits((tonumber(grant_count) or 0) - unfinished_count)
    local extra_fields = is_success and {success_fields(started_ms)} or {}
    if now_ms == 0 then return false end
    if not texts_of(keys).write('result', result_line, 'settled', finished_count,
                                unpack(extra_fields)) then
      return false
    end
    lock.settled = finished_count
    events_of(lock).record_grant_end('run', not operator_token, fence, result,
                                     name_from_token(holder_token))
    if lock.died then deaths_of(lock).forget() end
    if is_success then keys.write(try, 'PEXPIRE', keys.kept) end
    return true
  end

  -- The list keeps the entries of other holders only while the lock is shared.
  local function note_failed_step(status)
    local MOST_ENTRIES = 50
    local long_strings, fence = texts_of(keys), lock.share and lock.share.fence or lock.last
    if not (lock.share or lock.is_fenced(token)) or not (fence and lock.grants) then return end
    local list = {lock.grants, name_from_token(token), fence .. ':' .. status}
    local earlier = lock.share and string.match(long_strings.read('steps'), '^%d+ %S+( .*)') or ''
    for entry, its_fence in string.gmatch(earlier, ' ((%d+):%d+)') do
      if its_fence ~= fence and #list < MOST_ENTRIES + 2 then list[#list + 1] = entry end
    end
    long_strings.write('steps', table.concat(list, ' '))
  end

  -- Records the result that this client has sent, and sets BIT_UNRECORDED in the reply on failure.
  -- If the job has never started (the argument `unused`), keeps the previous result instead.
  function results.note_own()
    if terms.step then
      local status = string.match(terms.result, '^[1-9]%d*')
      if status then note_failed_step(status) end
      if terms.success then return keys.write(try, 'HDEL', 'failed') end
      return lock.armed and keys.write(try, 'HSET', 'failed', lock.last)
    end
    if terms.unused then
      events_of(lock).count_unused_grant()
      return grants_of(lock).count_unused_grant()
    end
    if results.note(terms.result, token, nil, terms.success) then return end
    lock.set_bit(BIT_UNRECORDED)
  end

  return results
end
