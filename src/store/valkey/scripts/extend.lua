-- #!lua flags=allow-oom
-- keys 2, with state
-- Adds ms to what is left, only once, however often the request arrives.
if not ours then return answer(NO) end
local left = time_left()
if left == -1 then return answer(ENDLESS) end
if not string.find(extended or '', id, 1, true) then
  if left + ms > 9007199254740992 then return answer(TOO_LONG) end
  note_extends(string.sub(id .. (extended or ''), 1, 512))
  set_left(left + ms)
end
return answer(YES)
