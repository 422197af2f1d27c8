-- Reports or deletes a lock's job history: the last result and success, skipped jobs, dead holders
-- and the event log.
--
-- Reads: the fields of the fence hash that result.lua, once.lua, skips.lua, latest.lua, deaths.lua
-- and events.lua describe.
-- Writes: only in forget(), which deletes the history and resets the counter `settled`.
-- Relies on: `grants` counting all acquisitions, and `settled` those that need no further result.
local function history_of(lock)
  local keys, long_strings, history = lock.keys, texts_of(lock.keys), {}

  -- Returns the number of current holders that have not recorded a job result yet.
  local function count_unfinished_holders()
    if lock.head then return lock.head.count - lock.head.finished_count end
    if lock.has_lapsed then return 0 end
    local is_job_running = lock.held and lock.is_fenced(lock.held) and
      lock.settled ~= lock.grants and long_strings.read('who') ~= tostring(lock.grants) .. ' NOBODY'
    return (is_job_running or grants_of(lock).has_unconfirmed_handoff()) and 1 or 0
  end

  -- Adds a name-value pair to the reply, unless the value is missing or empty.
  local function tell_text(name, value)
    if value and value ~= '' then tell(name, value) end
  end

  -- Tells 'STATUS IS_OVER FENCE WHO': see struct failed_step in store.h.
  local function tell_failed_step()
    local grant_count, name, fence, status =
      string.match(long_strings.read('steps'), '^(%d+) (%S+) (%d+):(%d+)')
    if not grant_count then return end
    local later, unfinished = (tonumber(lock.grants) or 0) - grant_count, count_unfinished_holders()
    if later < 0 or later > unfinished then return end
    local is_over = unfinished == 0 or later > 0 and not lock.head
    tell('step', table.concat({status, is_over and 1 or 0, fence, name}, ' '))
  end

  -- For a scan, which asks every lock for its last failure or for how its last grant has ended.
  -- Tells only that event (see events.lua), and returns true, unless the others may matter: a later
  -- event may disprove a death, and an operator's action may follow the last grant.
  local function tell_one_event(need, counters)
    local count, failure, accounted = string.match(counters or '', '^(%d+) (%d+) (%d+)$')
    if need ~= 'failure' and need ~= 'end' or not count then return false end
    local number = tonumber(need == 'end' and count or failure)
    if number == 0 then return true end
    local line = long_strings.read(number > count - RING and field_for_event(number) or 'U')
    if not (string.find(line, '^run ') or string.find(line, '^acquire ')) then return false end
    local unseen = (tonumber(lock.grants) or 0) - count_unfinished_holders() - accounted
    tell('events', {digits(math.max(unseen, 0)) .. ' 0', line})
    return true
  end

  -- Adds the job history to the reply, and also the event log if the request asks for it.
  function history.tell()
    local last_success_ms, skip_count, last_skip_ms, last_once_skip_ms, once_success_ms,
      until_field, max_serial, has_superseded_job, schedule, has_failed_step,
      counters, preempted, unreleased = unpack(try(
      'HMGET', keys.fences, 'success', 'skips', 'skipped', 'rested', 'once', 'until', 'serial',
      'outrun1', 'plan', 'steps1', 'events', 'preempted', 'unreleased') or {})
    -- The last result is outdated if a later holder has ended without recording one.
    local is_result_stale =
      (tonumber(lock.grants) or 0) - (tonumber(lock.settled) or 0) > count_unfinished_holders()
    local skip_from_ms, skip_until_ms = string.match(until_field or '', '^(%d+) (%d+)$')
    local skip_number, blocking_holder =
      string.match(skip_count and long_strings.read('behind') or '', '^(%d+) (%S+)$')
    tell('history', table.concat({
      is_result_stale and 1 or 0, last_success_ms or 0, skip_count or 0, last_skip_ms or 0,
      last_once_skip_ms or 0, skip_from_ms == once_success_ms and skip_until_ms or 0}, ' '))
    if schedule then once_of(lock).tell() end
    if has_failed_step then tell_failed_step() end
    local result = lock.settled and long_strings.read('result') or ''
    tell_text('result', result)
    tell_text('behind', skip_number == skip_count and blocking_holder)
    tell_text('outrun', has_superseded_job and long_strings.read('outrun'))
    tell_text('granted', max_serial)
    local dead_holders, expired_count = {}, 0
    if lock.grant or lock.head then
      dead_holders, expired_count = deaths_of(lock).list_unrecorded()
    end
    tell_text('died', dead_holders[#dead_holders] or lock.died and long_strings.read('died'))
    local need = lock.terms.events
    if need == 'end' and not is_result_stale then return end
    -- Only its event says whether a run that has lost its lock was superseded, and that event may
    -- be about to turn into a death.
    local needs_all = expired_count > 0 or string.find(result, ' - lost ', 1, true) or
      unreleased and unreleased == preempted
    if need and (needs_all or not tell_one_event(need, counters)) then
      events_of(lock).add_to_reply(count_unfinished_holders() + expired_count, dead_holders)
    end
  end

  -- Deletes the job history and the event log. Current holders can still record their results.
  function history.forget()
    -- Touch the key of a held lock, so that its steps notice that the serial is gone (watch.c).
    local left_ms = keys.has_serial and try('PTTL', keys.lock)
    if left_ms and left_ms > 0 then try('PEXPIRE', keys.lock, digits(left_ms)) end
    keys.write(call, 'HDEL', 'success', 'once', 'until', 'period', 'plan', 'rested', 'serial',
               'skips', 'skipped')
    if keys.has_serial then -- the hash expires again, but outlasts a pause
      keys.has_serial = nil
      keys.kept = digits(KEPT + math.min(math.max(left_ms or 0, 0), LONGEST_MS))
      keys.write(try, 'PEXPIRE', keys.kept)
    end
    for _, field in ipairs({'result', 'behind', 'newest', 'outrun', 'died', 'when', 'steps'}) do
      long_strings.delete(field)
    end
    events_of(lock).delete_all(count_unfinished_holders())
    local grant_count = tonumber(lock.grants)
    if grant_count then
      keys.write(call, 'HSET', 'settled', digits(grant_count - count_unfinished_holders()))
    end
  end

  return history
end
