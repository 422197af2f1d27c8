-- #!lua flags=allow-oom
-- keys 5, with state names grants deaths once result free waiters queue handoff plain
-- twin with shares group
-- Releases the lock for an operator that does not hold it, but only if the lock still holds the
-- token that the operator was shown and, unless ARG_FENCE is empty, is still under that fence.
-- Terms: by=TOKEN  names who does it
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local answer = group and group.update_and_answer or lock.answer

local fence, by = ARGV[ARG_FENCE], lock.terms.by
local own_fence = lock.share and lock.share.fence or lock.last
if not lock.ours and lock.held ~= token then return answer(NO) end
if fence ~= '' and fence ~= own_fence then return answer(NO) end
if by and string.sub(token, 1, #STOP) ~= STOP then
  results_of(lock, group).note('- lost', token, by)
end
if not (group and group.leave(true)) then handoff_of(lock).let_go() end
return answer(YES)
