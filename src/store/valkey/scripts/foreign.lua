-- Detects what foreign clients have done to a lock on a quorum member. A client is foreign if it
-- bypasses Paxos: another program, or vlock 0.2.0, which runs single-server scripts on each member.
--
-- Reads: the lock's key and fence hash, as member.lua has loaded them. The field `adopted` is the
-- last fencing token that vlock 0.2.0 has recorded for the whole quorum.
-- Writes: nothing.
-- Relies on: the single-server scripts to change the field `grant` whenever the holder changes.

-- Compares the lock's key with the holder that Paxos has stored (`stored_id`, `stored_fence`).
-- `is_held_by_paxos`: the key belongs to that holder. `has_time_left`: its lease has not expired.
local function detect_foreign_writes(lock, is_held_by_paxos, stored_id, stored_fence, has_time_left)
  local grant_id, holder_has_fence = lock.grant, lock.held and lock.is_fenced(lock.held)
  local is_same_fence = lock.last == stored_fence

  -- A single-server script may have handed the lock off to this client. No other client relies on
  -- that key, so this client may overwrite it.
  local is_unconfirmed_handoff = holder_has_fence and lock.claim
  local is_handoff_to_client = is_unconfirmed_handoff and grant_id == id
  -- When vlock 0.2.0 extends a lease, it copies the key to members that lack it, without the id.
  local was_copied_by_extend = holder_has_fence and not grant_id
  -- A different request id means that a single-server script has released or broken the lock, or
  -- has acquired it after the lease expired. Only an acquire also changes the fencing token.
  local was_holder_replaced =
    stored_id ~= '-' and grant_id ~= stored_id and not (holder_has_fence and is_same_fence)

  -- owns_key         the lock's key exists, and was not written through Paxos
  -- has_ended_grant  the lock of the stored holder was released or broken outside of Paxos. This is
  --                  possible after the stored expiry time too, which a foreign extend leaves as is
  local foreign_client = {
    owns_key = lock.held and not is_held_by_paxos and not is_handoff_to_client,
    has_ended_grant = was_holder_replaced and (has_time_left or not grant_id and is_same_fence)}

  -- Returns true if storing this holder does not conflict with what a foreign client has done.
  -- A `new_grant_id` of '-' means a release, which is always allowed.
  function foreign_client.allows_write(new_grant_id, fence)
    if was_copied_by_extend and lock.held == token and lock.last == fence then
      foreign_client.owns_key = false
    end
    if new_grant_id == '-' then return true end
    if foreign_client.has_ended_grant and new_grant_id == stored_id and fence == stored_fence then
      return false
    end
    return not foreign_client.owns_key and tonumber(lock.legacy_fence or 0) < tonumber(fence)
  end

  -- Returns the flag letters for the reply:
  --       s  a foreign client has set the lock's key (sc: by an extend, sh: by a hand-off)
  --       e  a foreign client has ended the stored holder's lease (er: by a release)
  function foreign_client.reply_flags()
    local was_released = lock.released_ids and string.find(lock.released_ids, stored_id, 1, true)
    return (foreign_client.owns_key and
      (was_copied_by_extend and 'sc' or is_unconfirmed_handoff and 'sh' or 's') or '') ..
      (foreign_client.has_ended_grant and (was_released and 'er' or 'e') or '')
  end

  return foreign_client
end
