-- Detects and records dead holders: those whose lease has expired without a release.
--
-- Reads and writes these long strings (names.lua) in the fence hash, and logs events (events.lua):
--       who   'GRANTS NAME': the lock's grant count and the name of its last holder. In old data
--             the count may have grown without `who`, so a different count invalidates it.
--             For a shared lock, whose list of holders expires with it, `who` is
--             'GRANTS NAME FENCE' of one holder that would then count as dead.
--             'GRANTS NOBODY' means that no holder would; a paused lock has that value, too
--       died  'FENCE NAME' of the last dead holder, until the next job result, or the next
--             release of a grant that was used
-- A shared lock may store a list of its unfinished holders in the pieces that follow `who`. Each
-- entry is 'FENCE NAME', or UNCONFIRMED_ENTRY for a hand-off that the waiter has not confirmed.
--
-- Relies on: every release, break and stop to delete the field `grant`. Also on every write of
-- `who` to delete the list, so that it never has a holder that has left.
local function deaths_of(lock)
  local UNCONFIRMED_ENTRY = '0 CLAIM'
  local long_strings, dead_holders = texts_of(lock.keys), {}

  -- Returns 'FENCE NAME' for each holder of a shared lock that is still working (state h), and
  -- UNCONFIRMED_ENTRY for each unconfirmed hand-off (state c). Omits finished and stopped holders.
  local function format_holder_entries(shares)
    local entries = {}
    for _, share in ipairs(shares) do
      if share.state == 'c' then
        entries[#entries + 1] = UNCONFIRMED_ENTRY
      elseif share.state == 'h' and string.sub(share.token, 1, #STOP) ~= STOP then
        entries[#entries + 1] = share.fence .. ' ' .. name_from_token(share.token)
      end
    end
    return entries
  end

  -- Returns a list of the holders whose lease has expired and who are not yet recorded as dead. If
  -- the list was read from the hash, also returns how many pieces of the field `who` precede it.
  local function find_expired_holders()
    if lock.head then return format_holder_entries(lock.head.expired_shares) end
    local is_held = lock.held and not lock.has_lapsed
    if is_held or not lock.grant or not lock.grants or lock.settled == lock.grants then
      return {}
    end
    local last_holder, entries = long_strings.read('who'), {}
    local grant_count, name, fence = string.match(last_holder, '^(%d+) (%S+) ?(%d*)$')
    if grant_count ~= lock.grants then name, fence = '-', '' end
    if name == 'NOBODY' or fence ~= '' then
      for entry in string.gmatch(long_strings.read('who', count_pieces(last_holder)), '%d+ %S+') do
        entries[#entries + 1] = entry
      end
    end
    if entries[1] then return entries, count_pieces(last_holder) end
    if name == 'NOBODY' or lock.claim and fence == '' then return {} end
    local entry = (fence ~= '' and fence or lock.last or 0) .. ' ' .. name
    return lock.died and long_strings.read('died') == entry and {} or {entry}
  end

  local function filter_confirmed(entries)
    local confirmed_entries = {}
    for _, entry in ipairs(entries) do
      if entry ~= UNCONFIRMED_ENTRY then confirmed_entries[#confirmed_entries + 1] = entry end
    end
    return confirmed_entries
  end

  -- Returns the dead holders that are not recorded yet, without writing anything. Also returns the
  -- number of expired leases, which includes hand-offs that were never confirmed.
  function dead_holders.list_unrecorded()
    local entries = find_expired_holders()
    return filter_confirmed(entries), #entries
  end

  -- Adds the name of the holder that is being stopped to the reply, if it is known. The client
  -- cannot get the name from the lock's key, where a stop marker has replaced the holder's token.
  function dead_holders.tell_stopped()
    local grant_count, name = string.match(long_strings.read('who'), '^(%d+) (%S+)$')
    if grant_count and grant_count == lock.grants and lock.is_fenced(lock.held) then
      tell('whose', name)
    end
  end

  -- Records each holder whose lease has expired as dead, in the field `died` and in the event log.
  function dead_holders.note()
    local entries, pieces_before_list = find_expired_holders()
    for index, entry in ipairs(entries) do
      local fence, name = string.match(entry, '^(%S+) (%S+)$')
      if entry == UNCONFIRMED_ENTRY then
        events_of(lock).count_unused_grant()
      elseif long_strings.write('died', entry) then
        lock.died = entry
        events_of(lock).record_grant_end('died', false, fence, '- -', name or '-', #entries - index)
      end
    end
    if pieces_before_list then long_strings.delete('who', pieces_before_list) end
  end

  -- Deletes the record of the last dead holder.
  function dead_holders.forget()
    long_strings.delete('died')
    lock.died = false
  end

  -- Saves the names of the current holders, so that they can be reported as dead if the lock
  -- expires. With an empty list, the expiry of the lock will not be reported as a death.
  function dead_holders.save_current_holders(shares)
    local entries = format_holder_entries(shares)
    local confirmed_entries = filter_confirmed(entries)
    local fence, name = string.match(confirmed_entries[#confirmed_entries] or '', '^(%S+) (%S+)$')
    local last_holder = (lock.grants or 0) .. ' ' .. (name and name .. ' ' .. fence or 'NOBODY')
    if #entries == (name and 1 or 0) then return long_strings.write('who', last_holder) end
    long_strings.write_with_list('who', last_holder, table.concat(entries, ' '))
  end

  return dead_holders
end
