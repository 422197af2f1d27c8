-- The table `lock`, which all parts share: the record of state.lua, with the functions that change
-- the lock's key and that describe it in a reply. The usual case of a script does without it.

-- Returns the name of the user whose acquire has this id, or nil.
local function user_of(keys, request_id)
  return string.match(try('HGET', keys.fences, user_field(request_id)) or '', '^%S+$')
end

-- Returns a line about a holder or waiter, with '@USER ' before it if its user is known.
local function with_user(keys, request_id, line)
  local user = user_of(keys, request_id)
  return user and '@' .. user .. ' ' .. line or line
end

-- Stores the name of the caller's user. Returns true if it was not there.
local function note_user(lock)
  local field, name = own_user(lock)
  return field and lock.keys.write(try, 'HSET', field, name) == 1
end

-- Returns the token and the time for a new pause over the one beneath a run. The later end wins.
-- But the token of a --match gives way, because the end of a window must not end a failure's
-- pause, and a hold is carried over. store/pause_mark.h has the form of these marks.
local function merge_pauses(under, pause, ms)
  local left = under.ends - now()
  local matched, hold = string.match(under.token, '^vl1:........9a05ed000(%d)(%x+):')
  if not pause or left >= ms and matched ~= '1' then return under.token, left end
  ms, hold = math.max(ms, left), tonumber(hold or '0', 16)
  if hold == 0 then return pause, ms end
  return string.format('%s9a05ed0000%014x%s', string.sub(pause, 1, 12), hold + ms - left,
                       string.sub(pause, 37)), ms
end

-- Adds to a record the functions that change the lock's key, and those that answer. Every change
-- goes through them or free.lua, so that `held` stays true and the answer need not read the key
-- again.
local function lock_of(lock)
  local name, left, bits = lock.keys.lock, nil, 0
  local fence_of_grant = lock.last -- a hand-off changes `last`, but not `grant`
  -- The term beyond=MS stands in for the fence hash of an armed grant while a slot moves.
  local beyond = tonumber(lock.terms.beyond or 0)

  -- Returns the ms left; -1: no expiry; -2: the lock is free.
  function lock.left()
    local over = lock.armed or lock.under
    if over then return math.floor(over.lease - now()) end
    left = lock.held and (left or call('PTTL', name))
    return left and beyond > 0 and math.max(left - beyond, 1) or left or -2
  end

  -- Call it before the key is replaced or deleted. A marker that ends in this way has not expired,
  -- so its run has not died: see find_dead_superseded_run() in events.lua.
  function lock.note_end_of_stop()
    if lock.is_marked(STOP) then lock.keys.write(try, 'HDEL', 'unreleased') end
  end

  -- Without `ms`, the expiry stays. Without a value, the lock is free.
  function lock.put(value, ms)
    lock.note_end_of_stop()
    if not value then
      call('DEL', name)
    elseif ms then
      call('SET', name, value, 'PX', digits(ms))
    else
      call('SET', name, value, 'KEEPTTL')
    end
    lock.held, left = value, ms or value and left
    if ms or not value then lock.armed, beyond = nil, 0 end
  end

  -- Records the lease of a run during a pause.
  function lock.note_lease(ms)
    local under = lock.under
    under.lease = now() + ms
    lock.keys.write(call, 'HSET', 'during', string.format('%s %.0f %.0f %s', lock.last, under.lease,
                                                          under.ends, under.token))
  end

  -- -1 takes the expiry away.
  function lock.set_left(ms)
    local armed = lock.armed
    if armed then
      armed.lease = now() + ms
      lock.keys.write(call, 'HSET', 'unless', text_of_armed(armed, lock.last, lock.holder))
    end
    ms = ms + (armed and armed.ms or beyond)
    -- The lease in `during` includes the pause of an armed grant.
    if lock.under then
      lock.note_lease(ms)
      ms = math.max(ms, lock.under.ends - now())
    end
    if ms < 0 then call('PERSIST', name) else call('PEXPIRE', name, digits(ms)) end
    left = ms
  end

  -- Drops the pause that the grant would leave. The caller must then set the expiry of the key.
  function lock.disarm()
    if lock.unless then lock.keys.write(try, 'HDEL', 'unless') end
    lock.armed, lock.unless = nil, nil
  end

  -- Returns true if the lock has a marker of this kind.
  function lock.is_marked(kind) return lock.held and string.sub(lock.held, 1, #kind) == kind end

  -- Returns true if the last fence belongs to this value of the lock.
  function lock.is_fenced(value)
    return lock.holder and (redis.sha1hex(value) == lock.holder or value == STOP .. lock.holder)
  end

  -- Returns the id and the fence of the last grant that was stopped.
  function lock.last_stop()
    return string.match(try('HGET', lock.keys.fences, 'stopped') or '', '^(%S+) (%d+)$')
  end

  -- Returns true if the lock has the marker of the stop of the caller's grant. If the hash was lost
  -- before the stop, only the token tells. That is enough for a caller that `has_held` the lock.
  function lock.is_stopped(has_held)
    if not lock.is_marked(STOP) or lock.held ~= STOP .. redis.sha1hex(token) then return false end
    local its, fence = lock.last_stop()
    return id == '' or its == id or has_held and (not its or fence ~= lock.last)
  end

  -- Sets one of the bits of the reply.
  function lock.set_bit(one)
    if bits % (2 * one) < one then bits = bits + one end
  end
  function lock.bits() return bits end

  -- Returns a reply that describes the lock as it is now. Further arguments are further elements.
  function lock.answer(verdict, ...)
    local value, freed, left_ms = lock.held, lock.freed, lock.left()
    if value and lock.is_fenced(value) then lock.set_bit(BIT_FENCED) end
    if freed and id ~= '' and string.find(freed, id, 1, true) then lock.set_bit(BIT_RELEASED) end
    if lock.under then
      tell('under', digits(lock.under.ends - now()) .. ' ' .. lock.under.token)
    end
    if lock.armed then tell('unless', digits(lock.armed.ms) .. ' ' .. lock.armed.token) end
    -- The id has the grant's TTL. A step reclaims the grant under it, on which a keeper relies.
    if id == '' and token ~= '' and lock.grant and not lock.under and (value or verdict == NO) and
      (lock.share or lock.is_fenced(token)) then
      tell('grant', lock.grant)
      local serial = try('HGET', lock.keys.fences, 'serial')
      if serial then tell('highest', serial) end
    end
    -- A caller that holds the lock does not need its own name.
    if (verdict == NO or token == '') and value and lock.is_readable and lock.is_fenced(value) then
      local grant_id, fence = lock.grant, fence_of_grant
      if lock.is_marked(STOP) then grant_id, fence = lock.last_stop() end -- a stop closes the grant
      local user = fence == lock.last and user_of(lock.keys, grant_id)
      if user then tell('user', user) end
    end
    if lock.terms.run then tell('run', server_run()) end
    if lock.terms.boot then
      local young = young_for(lock.terms)
      tell_server()
      if young then tell('young', digits(young) .. ' ' .. digits(now() + young)) end
    end
    return make_reply(verdict, lock.last, left_ms, string.sub(value or '', 1, 512), bits, ...)
  end

  -- Sets `under` if a run during a pause has the lock, and `armed` if the grant leaves a pause: see
  -- pauses.lua. If the lease is over, sets `has_lapsed` instead, and the pause that follows counts
  -- as the value of the lock.
  local function read_pauses()
    local fence, lease, ends, pause = string.match(lock.during or '', '^(%d+) (%d+) (%d+) (%S+)$')
    local under = pause and fence == lock.last and tonumber(ends) > now() and
      {token = pause, ends = tonumber(ends), lease = tonumber(lease)} or nil
    local armed = armed_of(lock.unless, lock.last, lock.holder)
    if not ((armed or under) and lock.held and lock.is_fenced(lock.held)) then return end
    local armed_left = armed and armed.lease + armed.ms - now() or 0
    local under_left = under and under.ends - now() or 0
    lock.keys.kept = digits(lock.keys.kept + math.max(under_left, armed_left))
    if (armed or under).lease >= now() then
      lock.under, lock.armed = under, armed
      return
    end
    pause = under and merge_pauses(under, armed_left > 0 and armed.token, armed_left) or armed.token
    lock.held, lock.holder = pause, redis.sha1hex(pause)
    lock.ours, lock.has_lapsed = pause == token, true
  end

  if lock.during or lock.unless then read_pauses() end
  return lock
end
