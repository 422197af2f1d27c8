-- #!lua flags=allow-oom
-- keys 2, with state result
-- Sets what is left to ms.
if not ours then return answer(NO) end
if time_left() == -1 then return answer(ENDLESS) end
set_left(ms)
note_own_result()
return answer(YES)
