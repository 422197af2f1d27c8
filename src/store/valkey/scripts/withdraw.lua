--@script keys=5 #!lua flags=allow-oom
--@parts state lock names grants events deaths pauses skips free waiters queue handoff undo removed plain
--@group-variant shares group
-- Undoes the acquire with this id. Leaves a mark that refuses the acquire if it is still on its
-- way, gives up its place in the queue, and releases the lock if the acquire has got it.
-- Terms: skip  count a skip
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local answer = group and group.update_and_answer or lock.answer

local undo = undo_of(lock, group)
undo.mark()
-- A run that has several requests must learn of a removal, or it would go on with the others.
if not tell_if_removed(lock.keys) and lock.terms.skip then
  skips_of(lock).note(lock.head and group.oldest() or lock.held)
end
undo.back_out()
return answer(YES)
