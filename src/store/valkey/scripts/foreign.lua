-- What clients that know no register have done to a lock at a member of a quorum: vlock 0.2.0,
-- which runs the scripts for one server on each member, and other programs. The fence hash:
--       adopted   the last fence that a client of 0.2.0 has recorded in its second round
--
-- `runs`: the key is the register's own. `its_id`, `its_fence`: the register's grant. `in_lease`:
-- the lease that the register has written has not ended yet.
local function foreign_of(lock, runs, its_id, its_fence, in_lease)
  local grant, fenced = lock.grant, lock.held and lock.is_fenced(lock.held)
  local same_fence = lock.last == its_fence

  -- A script for one server may have handed the lock off to the caller. Nobody else relies on that.
  local is_claim = fenced and lock.claim
  local is_callers_claim = is_claim and grant == id
  -- An extend by 0.2.0 copies a grant to a member that lacks it, but without its id.
  local is_copy = fenced and not grant
  -- A release or a break by such a script changes `grant`. So does an acquire once the lease has
  -- ended, but that also changes the fence. An extend by such a script does not move UNTIL.
  local was_replaced = its_id ~= '-' and grant ~= its_id and not (fenced and same_fence)

  -- has_key    the key is there, and the register has not written it
  -- has_ended  such a client has ended the register's grant
  local foreign = {has_key = lock.held and not runs and not is_callers_claim,
                   has_ended = was_replaced and (in_lease or not grant and same_fence)}

  -- Returns true if the register may write this grant, or a free lock if `new_id` is -.
  function foreign.allows(new_id, fence)
    if is_copy and lock.held == token and lock.last == fence then foreign.has_key = false end
    if new_id == '-' then return true end
    if foreign.has_ended and new_id == its_id and fence == its_fence then return false end
    return not foreign.has_key and tonumber(lock.adopted or 0) < tonumber(fence)
  end

  function foreign.signs()
    local released = lock.freed_ids and string.find(lock.freed_ids, its_id, 1, true)
    return (foreign.has_key and (is_copy and 'sc' or is_claim and 'sh' or 's') or '') ..
      (foreign.has_ended and (released and 'er' or 'e') or '')
  end

  return foreign
end
