--@script keys=2 #!lua flags=allow-oom
--@parts state lock names grants events deaths once history plain
--@group-variant free waiters queue pauses handoff shares group
-- Deletes the lock's job history. Holders, waiters and the last fencing token are kept.
--
-- Reads: the lock's key and its fence hash.
-- Writes: deletes the history fields of that hash (see history.lua).
-- Relies on: the client to send the group variant of this script if the lock is shared.
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)

-- If the hash could not be read, repeat the read so that the script fails with the server's error.
if not lock.is_readable then call('HMGET', lock.keys.fences, 'fence') end
-- Leave a shared lock unchanged unless group.lua is loaded, which is needed to count its holders.
if group or not lock.is_marked(GROUP) then history_of(lock).forget() end
return (group and group.update_and_answer or lock.answer)(YES)
