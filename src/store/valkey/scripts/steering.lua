-- What `vlock queue` has done to waiters (steer.lua).
--
-- Reads and writes these fields of the fence hash, each with the newest entry first:
--       removed   'ID ID =NAME ' for each removal: the waiters' request ids, and the operator
--       promoted  'ID TICKET ' for each promotion: the ticket with which the waiter had arrived
-- Relies on: an acquire that waits to call tell_if_removed() before it changes anything. A waiter
-- that is merely missing from the queue joins it again.

local REMOVED_BYTES, PROMOTED_BYTES = 8192, 4096 -- how much of the earlier entries a new one keeps

local function steering_of(lock)
  local keys, steering, promoted = lock.keys, {}, nil

  function steering.note_removed(request_ids, operator)
    local earlier = string.sub(call('HGET', keys.fences, 'removed') or '', 1, REMOVED_BYTES)
    keys.write(call, 'HSET', 'removed',
               table.concat(request_ids, ' ') .. ' =' .. operator .. ' ' .. earlier)
    keys.write(call, 'PEXPIRE', keys.kept)
  end

  -- Returns true, and names the operator in the reply, if the caller's acquire was removed.
  function steering.tell_if_removed()
    local removed = try('HGET', keys.fences, 'removed')
    local at = removed and string.find(removed, id .. ' ', 1, true)
    if at then tell('removed', string.match(removed, '=(%S+) ', at) or '-') end
    return at and true
  end

  -- Returns when the waiter that now has `ticket` arrived, in microseconds.
  function steering.arrival(request_id, ticket)
    promoted = promoted or try('HGET', keys.fences, 'promoted') or ''
    local _, at = string.find(promoted, request_id .. ' ', 1, true)
    return tonumber(at and string.match(promoted, '^(%d+) ', at + 1) or ticket)
  end

  function steering.note_promoted(request_id, ticket)
    local entry = request_id .. ' ' .. digits(steering.arrival(request_id, ticket)) .. ' '
    keys.write(call, 'HSET', 'promoted', entry .. string.sub(promoted, 1, PROMOTED_BYTES))
    keys.write(call, 'PEXPIRE', keys.kept)
  end

  return steering
end
