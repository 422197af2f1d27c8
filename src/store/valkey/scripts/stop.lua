-- #!lua flags=allow-oom
-- keys 2, with state result
-- As break, but the lock stays held under a marker, until the holder has stopped its work or its
-- lease ends. A group is not stopped.
if is_marker(held, GROUP) or (ARGV[4] ~= '' and ARGV[4] ~= last) then return answer(NO) end
if ours and not is_marker(held, STOP) then stop_holder(terms.by) end
return answer((held == token or held == STOP .. redis.sha1hex(token)) and YES or NO)
