-- #!lua flags=allow-oom
-- keys 5, with state queue result
-- Undoes the acquire with this id. Leaves a mark that refuses the acquire if it is still on its
-- way, gives up its place in the queue, and releases the lock if the acquire has got it.
try('SET', mark, GONE, 'PX', MARK_MS) -- without memory the lock can still be freed
if terms.skip then
  if now_ms == 0 then read_clock() end
  note_skip()
end
back_out()
return answer(YES)
