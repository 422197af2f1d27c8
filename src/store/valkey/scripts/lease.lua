-- Reads and changes the lease (the TTL) of an exclusive lock.
--
-- Reads and writes: the TTL of the lock's key, and `extend` and `claim` in the fence hash.
-- Relies on: the calling code to check that this client holds the lock.

-- Returns the lease of an exclusive lock. group.lease() returns the same interface for a holder of
-- a shared lock, so a script can treat both alike. A TTL of -1 means no expiry.
--       left()                   returns the TTL in ms
--       set(ttl_ms, is_renewal)  sets the TTL; `is_renewal` only matters for a shared lock
--       extends                  the request ids of the latest extend requests
local function plain_lease(lock)
  local write = lock.keys.write
  local lease = {left = lock.left, set = lock.set_left, extends = lock.extends}

  -- Stores the ids of the latest extend requests, so that a retried request is not applied twice.
  function lease.note_extends(request_ids)
    write(call, 'HSET', 'extend', request_ids)
    write(call, 'PEXPIRE', lock.keys.kept)
  end

  -- Records that the waiter to which the lock was handed off has confirmed that it holds the lock.
  function lease.confirm()
    if lock.claim then write(try, 'HDEL', 'claim') end
  end

  return lease
end
