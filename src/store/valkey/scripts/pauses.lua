-- The pause of an operator or a failure (lock/pause.h), and a run during it.
--
-- Such a run has the lock's key, which expires with the later of its lease and the pause. So every
-- client stays out even if the run dies, and an older `resume` finds no pause. The fence hash:
--       during   'FENCE LEASE ENDS TOKEN': the run's fence, when its lease and the pause end, and
--                the pause's token. read_during() in state.lua reads it
--       paused   the last fence under which this record is known to have had a pause
local function pauses_of(lock)
  local keys, pauses = lock.keys, {}

  function pauses.is_on()
    local pid = string.match(lock.held or '', '^vl1:%x+:%d+:(%d+):[^:]*:paused%%20by%%20')
    return pid == '2147483647' or pid == '2147483646'
  end

  -- Returns true if a waiter has put this pause back: see restore.lua.
  function pauses.is_restored()
    return pauses.is_on() and try('HGET', keys.fences, 'restored') == redis.sha1hex(lock.held)
  end

  -- Returns the token and the time for a new pause over the one beneath a run. The later end wins.
  -- But the token of a --match gives way, because the end of a window must not end a failure's
  -- pause, and a hold is carried over. store/pause_mark.h has the form of these marks.
  local function merge(under, pause, ms)
    local left = under.ends - now()
    local matched, hold = string.match(under.token, '^vl1:........9a05ed000(%d)(%x+):')
    if not pause or left >= ms and matched ~= '1' then return under.token, left end
    ms, hold = math.max(ms, left), tonumber(hold or '0', 16)
    if hold == 0 then return pause, ms end
    return string.format('%s9a05ed0000%014x%s', string.sub(pause, 1, 12), hold + ms - left,
                         string.sub(pause, 37)), ms
  end

  -- Turns the grant that has the key into the pause with the token `pause`, for `ms`. Returns false
  -- if the pause beneath that grant goes on instead.
  function pauses.begin(pause, ms)
    local under = lock.under
    if under then pause, ms = merge(under, pause, ms) end
    if lock.is_fenced(lock.held) and
      keys.write(try, 'HSET', 'holder', redis.sha1hex(pause), 'paused', lock.last or 0) then
      lock.holder = redis.sha1hex(pause)
      deaths_of(lock).note_group({})
      keys.write(try, 'PEXPIRE', digits(keys.kept + ms))
    end
    lock.under, lock.has_lapsed = nil, false
    lock.put(pause, ms)
    keys.write(try, 'HDEL', 'during', 'preempts')
    return not under or pause ~= under.token
  end

  -- Call it before an answer that may show a pause, which an older vlock may have made.
  function pauses.note_shown()
    local is_paused = lock.last and (lock.under or pauses.is_on())
    if is_paused and try('HGET', keys.fences, 'paused') ~= lock.last then
      keys.write(try, 'HSET', 'paused', lock.last)
    end
  end

  -- Tells if a crash would lose a pause. With a replica, that depends on whether it takes over.
  function pauses.tell_risk()
    if string.find(try_info('persistence') or '', 'aof_enabled:0', 1, true) and
      string.find(try_info('replication') or '', 'connected_slaves:0', 1, true) then
      lock.tell('fragile', '1')
    end
  end

  -- Ends the run during a pause, and puts that pause back.
  function pauses.go_on() pauses.begin(nil, 0) end

  -- Writes what read_during() has concluded, so that older versions see it, too.
  function pauses.settle()
    if not lock.has_lapsed then return end
    deaths_of(lock).note()
    pauses.begin(lock.held, math.max(lock.left(), 1))
  end

  -- Gives the key to the caller, whose grant is the last one, for `ms`. The pause lasts for `left`.
  function pauses.cover(pause, left, ms)
    lock.under = {token = pause, ends = now() + left}
    lock.note_lease(ms)
    keys.write(try, 'PEXPIRE', digits(keys.kept + left))
    lock.put(token, math.max(left, ms))
  end

  return pauses
end
