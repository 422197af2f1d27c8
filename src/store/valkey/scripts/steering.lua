-- What `vlock queue` has done to waiters (steer.lua).
--
-- Reads and writes these fields of the fence hash, each with the newest entry first:
--       removed   'ID ID =NAME ' for each removal: the waiters' request ids, and the operator
--       promoted  'ID TICKET ' for each promotion: the ticket with which the waiter had arrived
-- Relies on: an acquire that waits to call tell_if_removed() before it changes anything. A waiter
-- that is merely missing from the queue joins it again.
local function steering_of(lock)
  local keys, steering, promoted = lock.keys, {}, nil

  -- Keeps the whole new entry, and `kept_bytes` of the earlier ones.
  local function prepend(field, entry, kept_bytes)
    local earlier = call('HGET', keys.fences, field) or ''
    keys.write(call, 'HSET', field, entry .. string.sub(earlier, 1, kept_bytes))
    keys.write(call, 'PEXPIRE', keys.kept)
  end

  function steering.note_removed(request_ids, operator)
    prepend('removed', table.concat(request_ids, ' ') .. ' =' .. operator .. ' ', 8192)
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
    prepend('promoted', request_id .. ' ' .. digits(steering.arrival(request_id, ticket)) .. ' ',
            4096)
  end

  return steering
end
