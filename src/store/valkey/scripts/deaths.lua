-- Remembers the holders whose leases have ended without a release. The fence hash:
--       who   a text, 'GRANTS NAME' of the last grant. An older vlock writes none, but raises
--             `grants`. A group expires with its table, so it has 'GRANTS NAME FENCE' of a share
--             that would then count, or 'GRANTS NOBODY', which `vlock pause` writes, too
--       died  a text, 'FENCE NAME' of such a holder, until the next result or release
--
-- A roster is a list of the grants that have no event yet: 'FENCE NAME', or CLAIM. That of a group
-- is a second text in the pieces behind `who`. An older vlock does not read so far, and removes
-- them when it changes the group. So the roster never names a sharer that has left.
local function deaths_of(lock)
  local CLAIM = '0 CLAIM'
  local texts, deaths = texts_of(lock.keys), {}

  local function roster_of(shares)
    local roster = {}
    for _, it in ipairs(shares) do
      if it.state == 'c' then
        roster[#roster + 1] = CLAIM
      elseif it.state == 'h' and string.sub(it.token, 1, #STOP) ~= STOP then
        roster[#roster + 1] = it.fence .. ' ' .. name_of(it.token)
      end
    end
    return roster
  end

  -- Returns the roster of the leases that have ended by themselves and are not noted yet. If that
  -- was stored, also returns how many pieces stand before it. A release, a break and a stop remove
  -- `grant`.
  local function find_lapsed()
    if lock.head then return roster_of(lock.head.lapsed) end
    local is_held = lock.held and not lock.has_lapsed
    if is_held or not lock.grant or not lock.grants or lock.settled == lock.grants then
      return {}
    end
    local who, roster = texts.read('who'), {}
    local count, name, fence = string.match(who, '^(%d+) (%S+) ?(%d*)$')
    if count ~= lock.grants then name, fence = '-', '' end
    if name == 'NOBODY' or fence ~= '' then
      for text in string.gmatch(texts.read('who', count_pieces(who)), '%d+ %S+') do
        roster[#roster + 1] = text
      end
    end
    if roster[1] then return roster, count_pieces(who) end
    if name == 'NOBODY' or lock.claim and fence == '' then return {} end
    local text = (fence ~= '' and fence or lock.last or 0) .. ' ' .. name
    return lock.died and texts.read('died') == text and {} or {text}
  end

  local function without_claims(roster)
    local held = {}
    for _, text in ipairs(roster) do
      if text ~= CLAIM then held[#held + 1] = text end
    end
    return held
  end

  -- Returns the deaths that note() would record, and how many grants it would account for.
  function deaths.unnoted()
    local roster = find_lapsed()
    return without_claims(roster), #roster
  end

  -- Tells whose token the marker of a stop has replaced, if that was the last grant's.
  function deaths.tell_stopped()
    local count, name = string.match(texts.read('who'), '^(%d+) (%S+)$')
    if count and count == lock.grants and lock.is_fenced(lock.held) then
      lock.tell('whose', name)
    end
  end

  function deaths.note()
    local roster, before = find_lapsed()
    for at, text in ipairs(roster) do
      local fence, name = string.match(text, '^(%S+) (%S+)$')
      if text == CLAIM then
        events_of(lock).note_unused()
      elseif texts.write('died', text) then
        lock.died = text
        events_of(lock).note('died', false, fence, '- -', name or '-', #roster - at)
      end
    end
    if before then texts.erase('who', before) end
  end

  function deaths.forget()
    texts.erase('died')
    lock.died = false
  end

  -- Notes the shares that would die if the lock expired now. Without any, its end is no death.
  function deaths.note_group(shares)
    local roster = roster_of(shares)
    local held = without_claims(roster)
    local fence, name = string.match(held[#held] or '', '^(%S+) (%S+)$')
    local who = (lock.grants or 0) .. ' ' .. (name and name .. ' ' .. fence or 'NOBODY')
    if #roster == (name and 1 or 0) then return texts.write('who', who) end
    local all, kept = table.concat(roster, ' '), count_pieces(who)
    if lock.keys.write(try, 'HSET', pieces('who', who, 1, pieces('who', all, kept + 1))) then
      texts.erase('who', kept + count_pieces(all))
    end
  end

  return deaths
end
