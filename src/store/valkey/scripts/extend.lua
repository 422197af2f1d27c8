--@script keys=2 #!lua flags=allow-oom
--@parts state lock lease plain
--@group-variant names grants events deaths free waiters queue pauses handoff shares group
-- Adds ARG_MS to what is left, only once, however often the request arrives.
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local answer = group and group.update_and_answer or lock.answer

if not lock.ours then return answer(NO) end
local lease = group and group.lease() or plain_lease(lock)
local left, ms, earlier = lease.left(), tonumber(ARGV[ARG_MS]), lease.extends or ''
if left == -1 then return answer(ENDLESS) end
if not string.find(earlier, id, 1, true) then
  if left + ms > 9007199254740992 then return answer(TOO_LONG) end
  lease.note_extends(string.sub(id .. earlier, 1, 512))
  lease.set(left + ms)
end
return answer(YES)
