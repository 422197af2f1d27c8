-- Undoes the acquire that has this request's id, whether it is queued, granted or still in transit.
--
-- Reads: the queue, and who holds the lock.
-- Writes: a tombstone key for the id, and the queue. Releases the lock if the acquire has got it.
-- Relies on: the client not having started its job, and on the calling code to pass `group`
-- (group.lua) if the lock is shared.
local function undo_of(lock, group)
  local keys, undo = lock.keys, {}

  -- Writes a tombstone key, which makes acquire.lua refuse the request if it arrives later. Ignores
  -- an error, so that the lock can be released even if the server is out of memory.
  function undo.mark() try('SET', keys.mark, GONE, 'PX', MARK_MS) end

  -- Removes this client from the queue, and releases the lock if the client has already got it. If
  -- the client was told to stop, releases the lock too, because there is no job to wait for.
  function undo.back_out()
    local queue_position = try('ZRANK', keys.queue, id)
    local holds_lock = lock.ours and lock.grant == id
    if queue_position then queue_of(lock).forget(id) end
    -- Count the acquisition as unused, unless a job result is already recorded for it (state r).
    if holds_lock and not (lock.share and lock.share.state == 'r') then
      grants_of(lock).count_unused_grant()
      events_of(lock).count_unused_grant()
    end
    if lock.head then group.end_stop() end
    if holds_lock or lock.is_stopped() then
      lock.claim = nil
      if not (group and group.leave()) then handoff_of(lock).let_go() end
    elseif queue_position == 0 then
      queue_of(lock).ring_first(math.max(lock.left(), 0))
    end
  end

  return undo
end
