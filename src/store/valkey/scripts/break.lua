--@script keys=5 #!lua flags=allow-oom
--@parts state lock names grants events deaths pauses once result free waiters queue handoff grace plain
--@group-variant shares group
-- Releases the lock for an operator that does not hold it, but only if the lock still holds the
-- token that the operator was shown and, unless ARG_FENCE is empty, is still under that fence.
-- Terms: by=TOKEN   names who does it
--        grace=END  also end the grace period, unless it lasts longer than until END
--        spares     end nothing but that
local lock = lock_of(read_record(open_keys()))
local group = group_of and group_of(lock)
local grace = grace_of(lock)
local function answer(verdict)
  grace.tell()
  return (group and group.update_and_answer or lock.answer)(verdict)
end

pauses_of(lock).settle()
if lock.terms.spares then
  if lock.is_marked(GROUP) and not group then return answer(NO) end -- the twin lets sharers in
  if grace.stop(lock.terms.grace) then
    events_of(lock).note_deed()
    if not lock.held then handoff_of(lock).let_go() end
  end
  return answer(grace.left() and NO or YES)
end

local fence, by = ARGV[ARG_FENCE], lock.terms.by
local own_fence = lock.share and lock.share.fence or lock.last
if not lock.ours and lock.held ~= token then return answer(NO) end
if fence ~= '' and fence ~= own_fence then return answer(NO) end
if by and string.sub(token, 1, #STOP) ~= STOP then
  results_of(lock, group).note('- lost', token, by)
end
events_of(lock).note_deed()
if lock.terms.grace then grace.stop(lock.terms.grace) end
-- A waiter that has not heard of the end of a pause would put it back after a crash.
local first = pauses_of(lock).is_on() and queue_of(lock).first()
if first and first.kind == 'b' and not string.find(first.bell or '{', '{', 1, true) then
  queue_of(lock).call_all() -- not in a cluster, whose bells have a tag
end
if not (group and group.leave(true)) then handoff_of(lock).let_go() end
return answer(YES)
