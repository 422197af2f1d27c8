-- The queue of waiters on a quorum member. One member cannot hand the lock off by itself. Instead
-- it notifies the first waiter, which then has a limited time (its turn) to acquire the lock.
--
-- Reads and writes the queue (waiters.lua), and this field of the fence hash:
--       turn   'ID MS': the request id of the first waiter, and when its turn began
-- Relies on: the client to choose its ticket (its sort key), so that all members have the same
-- order. Mutual exclusion does not depend on the queue.

local TURN_MS = 2000 -- the first waiter is dropped if it leaves the lock free for this long

local function open_wait_queue(lock, request, is_lock_held)
  local keys, queue, now_ms, first_waiter = lock.keys, queue_of(lock), now(), nil
  local wants_to_wait = request.ticket ~= '0'
  -- own_position  the number of waiters ahead of this client, or -1 if it is not in the queue
  -- turn_left_ms  how long the first waiter still has to acquire the free lock
  local wait_queue = {own_position = -1, turn_left_ms = 0}

  local function update_own_position()
    wait_queue.own_position = wants_to_wait and try('ZRANK', keys.queue, id) or -1
  end

  -- Starts the time in which the waiter `it` may acquire the lock, and notifies it unless it polls.
  local function start_turn(it)
    lock.turn = it.id .. ' ' .. digits(now_ms)
    keys.write(try, 'HSET', 'turn', lock.turn)
    if it.kind == 'b' then queue.ring(it, 'granted', '') end
  end

  local function join_queue()
    local waiter_entry = string.format(
      '%s %.0f %s %s 1 %s', request.channel_id == '-' and 'p' or 'b', now_ms, ARGV[ARG_MS],
      request.channel_id, token)
    if try('HSET', keys.waiters, id, waiter_entry) and
      not try('ZADD', keys.queue, 'NX', request.ticket, id) then
      try('HDEL', keys.waiters, id)
    end
    queue.note_user()
    try('PEXPIRE', keys.waiters, QUEUE_MS)
    try('PEXPIRE', keys.queue, QUEUE_MS)
    update_own_position()
  end

  -- Adds this client to the queue if it wants to wait, and drops a first waiter that has left the
  -- lock free for too long. Returns true if another waiter is ahead of this client.
  function wait_queue.join_and_check_if_behind()
    first_waiter = queue.first()
    if first_waiter and first_waiter.id == id and not is_lock_held() and
      first_waiter.kind == 'b' then
      -- This client is first and is about to get the lock, so its entry need not be refreshed.
      wait_queue.own_position = wants_to_wait and 0 or -1
    elseif wants_to_wait then
      join_queue()
    end
    while first_waiter and first_waiter.id ~= id and wait_queue.own_position ~= 0 do
      if is_lock_held() then return true end
      if string.match(lock.turn or '', '^%S+') ~= first_waiter.id then start_turn(first_waiter) end
      local turn_left_ms = (string.match(lock.turn, '%d+$') or 0) + TURN_MS - now_ms
      if turn_left_ms > 0 then
        wait_queue.turn_left_ms = math.min(turn_left_ms, TURN_MS)
        return true
      end
      first_waiter = queue.forget(first_waiter.id) and queue.first()
      update_own_position()
    end
    first_waiter = nil
    return false
  end

  -- Returns the request id of the first waiter if it was found to be ahead of this client, or nil.
  function wait_queue.first_waiter_id()
    return first_waiter and string.match(first_waiter.id, '^%x+$')
  end

  -- Removes this client from the queue if the request asks for that. Then notifies the first
  -- waiter, if it has just become first or this request has released the lock.
  function wait_queue.leave_and_notify_next(has_released_lock)
    local old_position = request.leaves_queue and try('ZRANK', keys.queue, id)
    if old_position then queue.forget(id) end
    if not has_released_lock and old_position ~= 0 then return end
    if is_lock_held() then return queue.ring_first(math.max(lock.left(), 0)) end
    local next_waiter = queue.first()
    if next_waiter then start_turn(next_waiter) end
  end

  -- Returns the number of waiters, and the ticket (the score in the sorted set) of the last one.
  function wait_queue.length_and_last_ticket()
    local last_entry = queue.tail()
    if not last_entry or not last_entry[1] then return 0, 0 end
    return (try('ZRANK', keys.queue, last_entry[1]) or 0) + 1, last_entry[2]
  end

  return wait_queue
end
