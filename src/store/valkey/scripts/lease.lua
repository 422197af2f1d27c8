-- The caller's lease on the plain lock. group.lua has a table with the same functions for a share,
-- so a script does to a share what it does to a plain lock. -1 ms stands for no expiry. The second
-- argument of set() is true if the holder only keeps its lease alive.
local function plain_lease(lock)
  local write = lock.keys.write
  local lease = {left = lock.left, set = lock.set_left, extends = lock.extends}

  function lease.note_extends(ids)
    write(call, 'HSET', 'extend', ids)
    write(call, 'PEXPIRE', lock.keys.kept)
  end

  -- Turns a claim into a lease.
  function lease.confirm()
    if lock.claim then write(try, 'HDEL', 'claim') end
  end

  return lease
end
