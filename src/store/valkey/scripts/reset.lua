-- #!lua flags=allow-oom
-- keys 2, with state lease names grants deaths once result plain
-- twin with free waiters queue handoff shares group
-- Sets what is left to ARG_MS.
-- Terms: pause=TOKEN  also put this token in place of the caller's; and see result.lua
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local answer = group and group.update_and_answer or lock.answer
local pause = lock.terms.pause

if pause and lock.held == pause then return answer(YES) end -- the request was sent again
if not lock.ours then return answer(NO) end
if pause and not lock.share then
  if lock.terms.result then results_of(lock, group).note_own() end
  if lock.is_fenced(token) and lock.keys.write(try, 'HSET', 'holder', redis.sha1hex(pause)) then
    lock.holder = redis.sha1hex(pause)
    deaths_of(lock).note_group(nil)
    lock.keys.write(try, 'PEXPIRE', digits(lock.keys.kept + ARGV[ARG_MS]))
  end
  lock.put(pause, tonumber(ARGV[ARG_MS]))
  return answer(YES)
end
local lease = group and group.lease() or plain_lease(lock)
if lease.left() == -1 then return answer(ENDLESS) end
lease.set(tonumber(ARGV[ARG_MS]))
if lock.terms.result then results_of(lock, group).note_own() end
return answer(YES)
