-- The grace period: a pause that protects a holder whose grant the server may have lost. Other
-- pauses only keep the order of the waiters or give foreign clients a chance, and last BACK_MS at
-- most. queue.grace() sets the field `grace` to the end of the pause. vlock 1.0.0 does not, so only
-- its length tells one of its grace periods from the other pauses.
local function grace_of(lock)
  local keys, grace = lock.keys, {}

  -- Returns for how many ms the grace period still lasts, or nil.
  function grace.left()
    local ends = tonumber(lock.pause or '')
    local left = ends and now() > 0 and ends - now() or 0
    local is_marked = left > 0 and (tonumber(try('HGET', keys.fences, 'grace') or '') or 0) > now()
    return (is_marked or left > BACK_MS) and left or nil
  end

  function grace.tell()
    local left = grace.left()
    if left then lock.tell('grace', digits(left) .. ' ' .. digits(now() + left)) end
  end

  -- Ends the grace period unless it lasts longer than until `shown`, which an operator was told.
  -- `boot` stays, so that the waiters that are back do not begin it again.
  function grace.stop(shown)
    if not grace.left() or tonumber(lock.pause) > tonumber(shown) then return false end
    keys.write(call, 'HDEL', 'pause', 'grace')
    lock.pause = nil
    return true
  end

  return grace
end
