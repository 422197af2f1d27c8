-- The grace period: a time in which the lock is not granted, because the server may have lost the
-- key of a holder that is still running. It ends early once those holders have reclaimed the lock.
--
-- Reads and writes these fields of the fence hash:
--       pause    until when the lock is not granted, for whatever reason
--       grace    the same time, if the reason is a grace period
--       awaited  'FENCE SHARES': the highest fencing token that a waiter has seen, and how many
--                holders then shared the lock (0: it was exclusive, or the number is unknown)
--       back     'FENCE SHARES RUN': the highest reclaimed fencing token, the number of reclaimed
--                shares (0: an exclusive lock), and the server's run id at that time
-- Relies on: all other queue pauses lasting at most BACK_MS. So a grace period that is stored
-- without the field `grace`, as in data of 1.0.0, is recognized by its length.
local function grace_of(lock)
  local keys, grace_period = lock.keys, {}

  -- Returns the remaining time of the grace period in ms, or nil if there is none.
  function grace_period.left()
    local ends_ms = tonumber(lock.pause or '')
    local left_ms = ends_ms and now() > 0 and ends_ms - now() or 0
    local is_marked_as_grace =
      left_ms > 0 and (tonumber(try('HGET', keys.fences, 'grace') or '') or 0) > now()
    return (is_marked_as_grace or left_ms > BACK_MS) and left_ms or nil
  end

  -- Adds the remaining time and the end time of the grace period to the reply, if there is one.
  function grace_period.tell()
    local left_ms = grace_period.left()
    if left_ms then tell('grace', digits(left_ms) .. ' ' .. digits(now() + left_ms)) end
  end

  -- Ends the grace period for an operator, unless it now ends later than the operator was shown.
  -- Returns true on success. Keeps the field `boot`, which stops waiters from starting a new period
  -- for the same server restart.
  function grace_period.stop(expected_end_ms)
    if not grace_period.left() or tonumber(lock.pause) > tonumber(expected_end_ms) then
      return false
    end
    keys.write(call, 'HDEL', 'pause', 'grace')
    lock.pause = nil
    return true
  end

  -- Parses a fencing token, a number of holders and an optional run id. The numbers default to 0.
  local function parse_fence_and_count(text)
    local fence, share_count, run_id = string.match(text or '', '^(%d+) (%d+) ?(%x*)$')
    return tonumber(fence or 0), tonumber(share_count or 0), run_id
  end
  local function read_expected_holders()
    return parse_fence_and_count(try('HGET', keys.fences, 'awaited'))
  end
  function grace_period.read_reclaimed_holders()
    return parse_fence_and_count(try('HGET', keys.fences, 'back'))
  end

  -- Returns true if all holders that the server had lost have reclaimed the lock. One exclusive
  -- holder is enough, because all earlier holders must have ended. Shared holders are counted, as
  -- each reclaims only once per restart. The count proves nothing if one is newer than expected.
  local function have_all_holders_reclaimed()
    local expected_fence, expected_count = read_expected_holders()
    local reclaimed_fence, reclaimed_count, run_id = grace_period.read_reclaimed_holders()
    if expected_fence == 0 or run_id ~= server_run() then return false end
    if reclaimed_count == 0 then return reclaimed_fence >= expected_fence end
    return expected_count > 0 and reclaimed_count >= expected_count and
      reclaimed_fence <= expected_fence
  end

  -- Shortens the grace period once all holders have reclaimed the lock. It still covers the
  -- server's restart grace, and at least LOST_MS for waiters to reconnect. Returns the new
  -- remaining time in ms, or nil if nothing has changed.
  local function shorten_if_all_reclaimed()
    local restart_grace_ms = young_for(lock.terms) or 0
    local left_ms = math.max(restart_grace_ms, LOST_MS)
    if (grace_period.left() or 0) <= left_ms or not have_all_holders_reclaimed() then return nil end
    lock.pause = digits(now() + left_ms)
    keys.write(try, 'HSET', 'pause', lock.pause, 'grace', digits(now() + restart_grace_ms))
    return left_ms
  end

  -- Records which holders the grace period waits for, unless newer ones are already recorded.
  function grace_period.await(fence, share_count)
    if not grace_period.left() then return end
    local stored_fence, stored_count = read_expected_holders()
    if fence > stored_fence or fence == stored_fence and share_count > stored_count then
      keys.write(try, 'HSET', 'awaited', digits(fence) .. ' ' .. digits(share_count))
    end
    shorten_if_all_reclaimed()
  end

  -- Records that the holder with this fencing token has reclaimed the lock. If that shortens the
  -- grace period, returns the new remaining time in ms.
  function grace_period.record_reclaim(fence, is_shared)
    local highest_fence, reclaimed_count, run_id = grace_period.read_reclaimed_holders()
    if run_id ~= server_run() then highest_fence, reclaimed_count = 0, 0 end
    local field_value = string.format('%.0f %.0f %s', math.max(highest_fence, fence),
                                      is_shared and reclaimed_count + 1 or 0, server_run())
    keys.write(try, 'HSET', 'back', field_value)
    return shorten_if_all_reclaimed()
  end

  return grace_period
end
