-- Counts the jobs that were skipped because the lock was busy.
--
-- Reads and writes these fields of the fence hash:
--       skips     the number of skipped jobs
--       skipped   the time of the last skip
--       skippers  prefixes of the request ids of recent skips, so that a retry is not counted again
--       behind    a long string (names.lua), 'SKIPS NAME': the count and the name of a holder at
--                 the last skip. It is outdated if its count is not `skips`
-- Relies on: no duplicate of a request arriving more than MARK_MS late.
local function skips_of(lock)
  local keys, skipped_jobs = lock.keys, {}

  -- Returns the holder's name for a value of the lock's key. The key of a shared lock names no
  -- holder, so in that case the name comes from the hash field `who`.
  local function find_holder_name(lock_value)
    if not lock_value or string.sub(lock_value, 1, #GROUP) ~= GROUP then
      return name_from_token(lock_value)
    end
    return string.match(texts_of(keys).read('who'), '^%d+ (%d%S+)') or '-'
  end

  -- Counts this client's job as skipped, and records which holder has blocked it. A request that is
  -- sent again with the same id is counted only once.
  function skipped_jobs.note(holder_token)
    local hash_values = try('HMGET', keys.fences, 'skips', 'skipped', 'skippers')
    local now_ms = now()
    if not hash_values or now_ms == 0 then return end
    local id_prefix = string.sub(id, 1, 8)
    local recent_ids = now_ms - (tonumber(hash_values[2]) or 0) < MARK_MS and hash_values[3] or ''
    if string.find(recent_ids, id_prefix .. ' ', 1, true) then return end
    local skip_count = digits((tonumber(hash_values[1]) or 0) + 1)
    texts_of(keys).write('behind', skip_count .. ' ' .. find_holder_name(holder_token),
                         'skips', skip_count, 'skipped', digits(now_ms),
                         'skippers', string.sub(id_prefix .. ' ' .. recent_ids, 1, 900))
    keys.write(try, 'PEXPIRE', keys.kept)
  end

  return skipped_jobs
end
