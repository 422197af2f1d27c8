-- Undoes the acquire with this id. `group` is that of group.lua, if the script has one.
local function undo_of(lock, group)
  local keys, undo = lock.keys, {}

  -- Leaves a mark that refuses the acquire if it is still on its way. Without memory for that, the
  -- lock can still be freed.
  function undo.mark() try('SET', keys.mark, GONE, 'PX', MARK_MS) end

  -- Takes the acquire out of the queue, and gives up what it has got. Its caller has not worked
  -- under that grant, so the grant needs no result, and a stop has nothing to wait for.
  function undo.back_out()
    local place = try('ZRANK', keys.queue, id)
    local has_grant = lock.ours and lock.grant == id
    if place then queue_of(lock).forget(id) end
    if has_grant and not (lock.share and lock.share.state == 'r') then -- else it has its event
      grants_of(lock).note_unused()
      events_of(lock).note_unused()
    end
    if lock.head then group.end_stop() end
    if has_grant or lock.is_stopped() then
      lock.claim = nil
      if not (group and group.leave()) then handoff_of(lock).let_go() end
    elseif place == 0 then
      queue_of(lock).ring_first(math.max(lock.left(), 0))
    end
  end

  return undo
end
