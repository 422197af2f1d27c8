-- #!lua flags=allow-oom
-- keys 5, with state queue result
-- Releases the lock for an operator that does not hold it, but only if the lock still holds the
-- token that the operator was shown and, unless ARGV 4 is empty, is still under that fence.
if not ours and held ~= token then return answer(NO) end
if ARGV[4] ~= '' and ARGV[4] ~= (share and share.fence or last) then return answer(NO) end
if terms.by and not is_marker(token, STOP) then note_result('- lost', token, terms.by) end
if not (groups and groups.leave(true)) then let_go() end
return answer(YES)
