-- What `vlock queue` has done to waiters (steer.lua).
--
-- Reads and writes these fields of the fence hash, each with the newest entry first:
--       removed   'ID ID =NAME ' for each removal: the waiters' request ids, and the operator
--       promoted  'ID TICKET =NEW ' for each waiter that was moved ahead: the ticket with which it
--                 had arrived, and its new one. 4.1.0 writes no '=NEW '
-- Relies on: an acquire that waits to ask removed.lua before it changes anything. A waiter that
-- is merely missing from the queue joins it again.

local REMOVED_BYTES, PROMOTED_BYTES = 8192, 4096 -- how much of the earlier entries a new one keeps

local function steering_of(lock)
  local keys, steering, promoted = lock.keys, {}, nil

  function steering.note_removed(request_ids, operator)
    local earlier = string.sub(call('HGET', keys.fences, 'removed') or '', 1, REMOVED_BYTES)
    keys.write(call, 'HSET', 'removed',
               table.concat(request_ids, ' ') .. ' =' .. operator .. ' ' .. earlier)
    keys.write(call, 'PEXPIRE', keys.kept)
  end

  local function read_promoted()
    promoted = promoted or try('HGET', keys.fences, 'promoted') or ''
    return promoted
  end

  local function match_promotion(request_id, pattern)
    local _, at = string.find(read_promoted(), request_id .. ' ', 1, true)
    return at and string.match(promoted, pattern, at + 1)
  end

  -- Returns when the waiter that now has `ticket` arrived, in microseconds.
  function steering.arrival(request_id, ticket)
    return tonumber(match_promotion(request_id, '^(%d+) ') or ticket)
  end

  -- Returns the ticket of a caller that comes back with `ticket`. It may have been dropped from the
  -- queue before it has heard of its promotion.
  function steering.newest_ticket(ticket)
    local new = match_promotion(id, '^%d+ =(%d+) ')
    return new and tonumber(new) < tonumber(ticket) and new or ticket
  end

  -- Returns the least of `ticket` and those of all promotions. Whoever goes to the front needs a
  -- ticket below that, because a promoted waiter that is missing from the queue may come back.
  function steering.front(ticket)
    for new in string.gmatch(read_promoted(), ' =(%d+) ') do
      ticket = math.min(ticket, tonumber(new))
    end
    return ticket
  end

  -- `run` is call or try.
  function steering.note_promoted(run, request_id, ticket, new_ticket)
    local arrival = digits(steering.arrival(request_id, ticket))
    promoted = request_id .. ' ' .. arrival .. ' =' .. digits(new_ticket) .. ' ' ..
      string.sub(promoted, 1, PROMOTED_BYTES)
    keys.write(run, 'HSET', 'promoted', promoted)
    keys.write(run, 'PEXPIRE', keys.kept)
  end

  -- Returns the ticket for a caller that goes before all waiters: `usual`, or an earlier one.
  function steering.pass_promoted(usual)
    local ticket = steering.front(usual + 1) - 1
    if ticket < usual then steering.note_promoted(try, id, usual, ticket) end
    return digits(ticket)
  end

  return steering
end
