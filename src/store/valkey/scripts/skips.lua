-- Counts the runs that have given up on a busy lock. The fence hash:
--       skips     their number
--       skipped   when the last one gave up
--       skippers  the beginnings of the last ids
--       behind    a text, 'SKIPS NAME' of a holder at the last skip. An older vlock writes none
local function skips_of(lock)
  local keys, skips = lock.keys, {}

  -- A script without the table of a group has only the name that deaths.lua keeps.
  local function name_behind(holder)
    if not holder or string.sub(holder, 1, #GROUP) ~= GROUP then return name_of(holder) end
    return string.match(texts_of(keys).read('who'), '^%d+ (%d%S+)') or '-'
  end

  -- Counts a skip, behind the token `holder`, once for each id. No copy of a request comes later
  -- than MARK_MS.
  function skips.note(holder)
    local found = try('HMGET', keys.fences, 'skips', 'skipped', 'skippers')
    local now_ms = now()
    if not found or now_ms == 0 then return end
    local own = string.sub(id, 1, 8)
    local recent = now_ms - (tonumber(found[2]) or 0) < MARK_MS and found[3] or ''
    if string.find(recent, own .. ' ', 1, true) then return end
    local count = digits((tonumber(found[1]) or 0) + 1)
    texts_of(keys).write('behind', count .. ' ' .. name_behind(holder), 'skips', count, 'skipped',
                         digits(now_ms), 'skippers', string.sub(own .. ' ' .. recent, 1, 900))
    keys.write(try, 'PEXPIRE', keys.kept)
  end

  return skips
end
