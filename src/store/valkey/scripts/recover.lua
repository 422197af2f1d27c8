-- #!lua flags=allow-oom
-- keys 2, with state
-- As reset. But if the lock has expired, acquires it again under its old fence (ARGV 4), provided
-- that this is still the last fence and the lock was not released: no vlock has held it in between.
if ours then
  if time_left() == -1 then return answer(ENDLESS) end
  set_left(ms)
  return answer(YES)
end
if held or not grant_id or last ~= ARGV[4] then return answer(NO) end
call('SET', lock, token, 'PX', ARGV[3])
return answer(YES)
