-- #!lua flags=allow-oom
-- keys 2, with state lease names grants deaths once result plain
-- twin with free waiters queue handoff shares group
-- Sets what is left to ARG_MS.
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local answer = group and group.update_and_answer or lock.answer

if not lock.ours then return answer(NO) end
local lease = group and group.lease() or plain_lease(lock)
if lease.left() == -1 then return answer(ENDLESS) end
lease.set(tonumber(ARGV[ARG_MS]))
if lock.terms.result then results_of(lock, group).note_own() end
return answer(YES)
