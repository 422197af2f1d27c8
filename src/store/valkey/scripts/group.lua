-- Changes a group: see shares.lua. Only a twin that may write has this part. Such a twin calls
-- group_of(), which drops the shares that have lapsed, and ends with update_and_answer(). The table
-- is whole after each function, because an error may end the script between two of them.
local function group_of(lock)
  local keys, shares, group = lock.keys, shares_of(lock), {}
  local ends, rows, head = shares.ends, shares.rows, lock.head
  -- What update() has to do: write the marker of a new group; take a fence that is no share's; tell
  -- the first waiter; have all who track the lock look at it; hand off a lock that has expired.
  local is_new, has_granted, has_moved, must_touch, has_expired
  local has_turned -- a share has another state
  group.find, group.own = shares.find, shares.own
  local returns, misses -- see note_return()

  local function save_head()
    local limits = {}
    for limit, count in pairs(head.limits) do limits[#limits + 1] = limit .. ':' .. count end
    table.sort(limits)
    call('HSET', rows, 'group', head.marker, 'count', head.count, 'limits',
         table.concat(limits, ' '), 'slots', head.slots, 'finished', head.finished,
         'cuts', digits(head.cuts))
  end

  local function save_row(it)
    call('HSET', rows, '@' .. it.token,
         table.concat({it.id, it.limit, it.fence, it.slot, it.state, it.extends}, ' '))
  end

  local function save_end(it, left)
    local now_ms = now()
    if now_ms == 0 then call('TIME') end -- the server says why there is no clock
    it.ends = left < 0 and math.huge or now_ms + left
    call('ZADD', ends, left < 0 and '+inf' or digits(it.ends), it.token)
  end

  local function remove(it)
    call('ZREM', ends, it.token)
    call('HDEL', rows, '@' .. it.token)
    has_moved = true
  end

  local function persist()
    call('PERSIST', rows)
    call('PERSIST', ends)
    lock.set_left(-1)
  end

  local function remove_table()
    try('DEL', rows)
    try('DEL', ends)
    head, lock.head = nil, nil
  end

  -- The holder of a share may not know what has happened to it. So all sharers look.
  local function cut()
    head.cuts, must_touch = head.cuts + 1, true
    save_head()
  end

  -- Leaves what the expiry of the marker would leave.
  local function expire()
    remove_table()
    lock.put(false)
    deaths_of(lock).note_group({}) -- those that have died are noted
    has_expired = true
  end

  local function drop_lapsed()
    local unconfirmed, was_held = false, false
    for _, it in ipairs(head.lapsed) do
      remove(it)
      unconfirmed, was_held = unconfirmed or it.state == 'c', was_held or it.state == 'h'
    end
    head.lapsed = {}
    -- If the server's clock has stepped forward, a holder still believes in its lease.
    if was_held then
      cut()
      head.lapse_cuts = head.cuts
      call('HSET', rows, 'lapsed', digits(head.cuts))
    else
      save_head()
    end
    if unconfirmed and lock.last then
      lock.claim = digits((tonumber(lock.claim) or 0) + 1)
      keys.write(try, 'HSET', 'claim', lock.claim)
    end
  end

  -- Gives a share under the last fence to the acquire `of`.
  local function admit(of, to, limit, left, state)
    local slot = limit == 0 and 0 or string.find(head.slots, '.', 1, true) or #head.slots + 1
    local it = {id = of, token = to, limit = limit, fence = lock.last, slot = slot, state = state,
                extends = ''}
    save_end(it, left)
    save_row(it)
    shares.tally(head, it, 1)
    save_head()
    has_granted, has_moved = true, true
    if to == token then shares.own(it) end
  end

  local function pause_left() return lock.pause and queue_of(lock).pause_left() end

  local function has_room(limit)
    local least = shares.smallest()
    return (limit == 0 or head.count < limit) and (least == 0 or head.count < least)
  end

  local function fits(limit, to)
    return has_room(limit) and not pause_left() and not try('HGET', rows, '@' .. to)
  end

  -- Returns in how many ms there is room for a client with this limit if no share is renewed. The
  -- holders keep their own limits, so for these it is enough that one of them leaves.
  local function room_after(limit)
    local leaving = limit == 0 and 1 or math.max(1, head.count + 1 - limit)
    return shares.left_until(select(2, shares.ranked(leaving - 1)))
  end

  -- The same, but a pause counts, too.
  function group.fits_after(limit)
    local pause = pause_left()
    if not pause then return room_after(limit) end
    local left = has_room(limit) and 0 or room_after(limit)
    return left < 0 and left or math.max(left, pause)
  end

  -- Waiters that connect anew come back in any order, and look dead until then. If the caller is
  -- one of them (`returns`) and others were dropped, or if its own place is gone (`misses`), an
  -- earlier waiter may be about to come back. The group then lets nobody in for BACK_MS.
  function group.note_return(...) returns, misses = ... end
  local function lets_pass()
    return not ((misses or returns and lock.queue.dropped) and lock.queue.pause(BACK_MS))
  end

  -- Notes the server's run for a caller that waits, if it has asked for the run or none is noted.
  function group.note_run(run)
    if run == '' and head.run then return end
    head.run = run ~= '' and run or server_run()
    try('HSET', rows, 'run', head.run)
  end

  -- The caller knows from the server's last run that it does not fit for `promised` ms. If the
  -- table says less, it may lack a renewal or an extend, and nobody knows of which share. So all
  -- shares get that time; a release still ends one. If a share has lapsed since the caller saw
  -- `cuts`, it may have been that one, and the group pauses. After a reclaim, even the `longest`
  -- that the caller has seen may be missing.
  function group.restore(limit, promised, cuts, longest)
    local left = has_room(limit) and 0 or room_after(limit)
    -- The caller's figure is uncertain by the way of its request, and the clocks of two servers.
    if left < 0 or left + LOST_MS >= promised then return end
    if (head.lapse_cuts or 0) > cuts then
      queue_of(lock).grace(math.max(promised, head.lapse_cuts == tonumber(GONE) and longest or 0))
      return
    end
    for _ = 1, head.count do
      local of, end_ms = shares.ranked(0)
      if end_ms >= now() + promised then break end
      save_end({token = of}, promised)
    end
  end

  -- Gives a share as a claim to each first waiter that fits. Returns the waiter that is first then.
  function group.let_in()
    while keys.queue do
      local queue = queue_of(lock)
      local it = queue.first()
      -- A waiter that has come in another run of the server is not dead just because it is not
      -- connected yet. So whoever drops it pauses the group, also a newcomer or a holder.
      if queue.dropped and head.run and not pause_left() and head.run ~= server_run() then
        queue.pause(BACK_MS)
      end
      local grants = it and it.kind and fits(it.limit, it.token) and grants_of(lock)
      local fence = grants and grants.next_fence()
      if not (fence and lets_pass()) then return it end
      if it.kind == 'b' and it.id ~= id and not queue.ring(it, 'granted', '') then
        must_touch = true -- the user may not tell the waiter, which will see it by itself
        return it
      end
      queue.forget(it.id)
      grants.note(fence, it.id, it.token)
      admit(it.id, it.token, it.limit, handoff_of(lock).claim_ms(it), 'c')
    end
  end

  -- Gives the caller a share if it is its turn, and it fits.
  function group.enter(limit, ms)
    if group.let_in() or not fits(limit, token) or not lets_pass() then return end
    local grants = grants_of(lock)
    grants.note(grants.next_fence(), id, token)
    admit(id, token, limit, ms, 'h')
  end

  local function make_table(seed)
    call('DEL', ends, rows)
    head = {marker = GROUP .. string.sub(redis.sha1hex(id .. seed), 1, 32), count = 0,
            limits = {}, slots = '', finished = 0, cuts = 0, lapsed = {}}
    lock.head, is_new = head, true
  end

  -- Turns the last grant, which is the caller's, into the first share of a new group.
  function group.begin(limit, ms)
    make_table(lock.last)
    if lock.claim then keys.write(try, 'HDEL', 'claim') end
    lock.claim = nil
    admit(id, token, limit, ms, 'h')
  end

  local function holder_of(slot)
    for at = 1, slot > 0 and string.sub(head.slots, slot, slot) == 'x' and head.count or 0 do
      local it = shares.at(at - 1)
      if it.slot == slot then return it end
    end
  end

  -- Returns how many shares have a greater fence, and the smallest limit among them.
  local function count_after(fence)
    local count, least = 0, math.huge
    for at = 1, head.count do
      local it = shares.at(at - 1)
      if tonumber(it.fence) > fence then
        count, least = count + 1, it.limit > 0 and math.min(least, it.limit) or least
      end
    end
    return count, least
  end

  -- Returns true if all shares were granted before this fence.
  function group.precedes(fence) return count_after(fence) == 0 end

  -- The record ends before the share `it`, which had room when it was granted. So enough of the
  -- recorded shares have ended. Without a common slot nothing tells which, so they stay until they
  -- lapse, and only those that were reclaimed count.
  local function had_room(it)
    local last = tonumber(lock.last) or 0
    if last >= tonumber(it.fence) then return false end
    local count, least = count_after(last)
    return count < least and (it.limit == 0 or count < it.limit)
  end

  -- Gives the caller its lost share `it` back: see reclaim.lua. Returns false if there is no room.
  -- `may_evict`: a holder of its slot with a lower fence has ended.
  function group.readmit(it, ms, may_evict)
    if not head then make_table(server_run()) end
    local earlier = holder_of(it.slot)
    if earlier and not (may_evict and tonumber(earlier.fence) < tonumber(it.fence)) then
      return false
    end
    if not (earlier or has_room(it.limit) or may_evict and had_room(it)) then return false end
    it.id, it.token, it.state, it.extends = id, token, 'h', ''
    call('HSET', rows, 'lapsed', GONE) -- other shares may be missing: see restore()
    save_end(it, ms)
    save_row(it)
    if earlier then
      remove(earlier)
      shares.tally(head, earlier, -1)
    end
    head.slots, has_moved = head.slots .. string.rep('.', it.slot - #head.slots), true
    shares.tally(head, it, 1)
    if earlier then cut() else save_head() end
    shares.own(it)
    return true
  end

  -- Returns true if a share that has lapsed may still be reclaimed: see reclaim.lua.
  local function misses_sharers()
    return head.lapse_cuts and (tonumber(lock.last) or 0) < (server_began() or 0) * 1000
  end

  -- The field `broken` of the fence hash has the ids of the last shares that were broken. Nothing
  -- else would tell them from shares that the server has lost: see reclaim.lua.
  local function note_broken(it)
    local earlier = try('HGET', keys.fences, 'broken') or ''
    keys.write(try, 'HSET', 'broken', string.sub(it.id .. earlier, 1, 512))
  end

  -- Ends the caller's share, or the whole group if the token is its marker. Returns false if what
  -- is left is a plain lock, which the script must release.
  function group.leave(by_another)
    if not lock.is_marked(GROUP) then return false end
    if lock.share and lock.terms.by then note_broken(lock.share) end
    if lock.share and head.count > 1 then
      remove(lock.share)
      shares.tally(head, lock.share, -1)
      if by_another then cut() else save_head() end
    elseif pause_left() or lock.share and misses_sharers() then
      expire()
    else
      remove_table()
    end
    lock.share = nil
    return head ~= nil or not lock.held
  end

  -- Returns the token of the share that ends first.
  function group.oldest() return (shares.ranked(0)) end

  -- Gives the caller's share the marker of a stop as its token. Its holder has then lost it.
  -- The old token goes last: a sorted set that became empty would be deleted with its expiry, and
  -- could not be created again while the slot moves.
  function group.rename(marker)
    local share, old = lock.share, {token = lock.share.token}
    share.token, share.extends = marker, name_of(share.token)
    save_end(share, shares.left_until(share.ends))
    save_row(share)
    remove(old)
    cut()
  end

  -- Returns what is left of the caller's share if that was stopped.
  function group.find_stopped()
    local share = shares.find(STOP .. redis.sha1hex(token))
    return share and (id == '' or share.id == id) and share
  end

  -- Gives up that place, as the caller's work has ended.
  function group.end_stop()
    local share, own = group.find_stopped(), lock.share
    if not share then return end
    lock.share = share
    if not group.leave() then handoff_of(lock).let_go() end
    lock.share = own
  end

  -- If the marker was deleted, nothing else would remove a table that does not expire.
  function group.sweep()
    if not lock.is_marked(GROUP) then remove_table() end
  end

  -- Notes that the caller's share has a result. Returns how many shares have none.
  function group.finish()
    lock.share.state, head.finished, has_turned = 'r', head.finished + 1, true
    save_row(lock.share)
    save_head()
    return head.count - head.finished
  end

  -- Returns the lease of the caller's share, with the functions of lease.lua; nil if it has none.
  function group.lease()
    local share = lock.share
    if not share then return nil end
    local lease = {extends = share.extends}

    function lease.left() return shares.left_until(share.ends) end

    function lease.set(left, is_routine)
      if left < 0 then -- first, as the user may lack the permission
        persist()
        must_touch = true
      elseif now() + left < share.ends then
        cut()
      elseif head.run and not is_routine then -- a waiter must know the new end: see restore()
        must_touch = true
      end
      save_end(share, left)
    end

    function lease.note_extends(ids)
      share.extends = ids
      save_row(share)
    end

    function lease.confirm()
      if share.state ~= 'c' then return end
      if lock.claim then keys.write(try, 'HDEL', 'claim') end
      share.state, has_turned = 'h', true
      save_row(share)
    end

    return lease
  end

  -- The marker lasts at least as long as every share. Its expiry has slack, because each write to
  -- the lock makes every sharer look. Returns true if it has written the lock.
  local function fit_marker()
    local needs, has = shares.longest(), lock.left()
    local misfits = has >= 0
    if needs > 0 then misfits = is_new or has < needs or has > needs * 1.5 + 1 end
    if misfits and needs < 0 then
      persist()
    elseif misfits then
      local left = needs + math.ceil(needs / 3)
      call('PEXPIRE', rows, digits(left))
      call('PEXPIRE', ends, digits(left))
      lock.put(head.marker, left)
    elseif must_touch then
      lock.put(head.marker)
    end
    return misfits or must_touch
  end

  -- Returns up to RING shares that have no result, in the order of their ends. Many finished shares
  -- may outlast them (--hold-for), so those that are not among the last are sought from the front.
  local function find_open()
    local open, wanted = {}, math.min(head.count - head.finished, RING)
    for _, it in ipairs(wanted > 0 and shares.between(-RING, -1) or {}) do
      if it.state ~= 'r' then open[#open + 1] = it end
    end
    local late = #open
    for at = 1, head.count - RING do
      if #open >= wanted then break end
      local it = shares.at(at - 1)
      if it and it.state ~= 'r' then table.insert(open, #open - late + 1, it) end
    end
    return open
  end

  local function update()
    local it = group.let_in()
    if has_moved or has_turned then deaths_of(lock).note_group(find_open()) end
    if has_granted then -- so no version recovers a share
      lock.last = digits(lock.last + 1)
      keys.write(call, 'HSET', 'fence', lock.last)
      if lock.handing then keys.write(try, 'PEXPIRE', keys.kept) end
    end
    if fit_marker() then lock.set_bit(BIT_WROTE) end
    if lock.queue and lock.queue.lost then lock.queue.call_all() end
    if has_moved and it and it.kind == 'b' and it.id ~= id then
      lock.queue.ring(it, 'first', string.format(' %.0f', math.max(0, group.fits_after(it.limit))))
    end
  end

  -- Lets in the waiters that fit now, brings the marker up to date, and answers as shares.lua does.
  function group.update_and_answer(...)
    if head then
      update()
    elseif has_expired then
      if not lock.held then handoff_of(lock).to_first() end
      lock.set_bit(BIT_WROTE)
    end
    return shares.answer(...)
  end

  if head and head.lapsed[1] then
    deaths_of(lock).note()
    if head.count == 0 then expire() else drop_lapsed() end
  end
  return group
end
