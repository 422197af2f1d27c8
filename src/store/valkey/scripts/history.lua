-- Tells a peek how the runs of a lock have gone, and forgets that.
local function history_of(lock)
  local keys, texts, history = lock.keys, texts_of(lock.keys), {}

  -- Returns how many grants are under way without a result.
  local function count_open()
    if lock.head then return lock.head.count - lock.head.finished end
    if lock.has_lapsed then return 0 end
    local is_open = lock.held and lock.is_fenced(lock.held) and lock.settled ~= lock.grants and
      texts.read('who') ~= tostring(lock.grants) .. ' NOBODY'
    return (is_open or grants_of(lock).is_unconfirmed()) and 1 or 0
  end

  local function tell_text(fact, text)
    if text and text ~= '' then lock.tell(fact, text) end
  end

  -- Each grant that is neither settled nor still under way has ended without a result.
  function history.tell()
    local success, skips, skipped, rested, once, lasts, serial, outrun, plan = unpack(try(
      'HMGET', keys.fences, 'success', 'skips', 'skipped', 'rested', 'once', 'until', 'serial',
      'outrun1', 'plan') or {})
    local stale = (tonumber(lock.grants) or 0) - (tonumber(lock.settled) or 0) > count_open()
    local of, until_ms = string.match(lasts or '', '^(%d+) (%d+)$')
    local count, behind = string.match(skips and texts.read('behind') or '', '^(%d+) (%S+)$')
    lock.tell('history', table.concat({stale and 1 or 0, success or 0, skips or 0, skipped or 0,
                                       rested or 0, of == once and until_ms or 0}, ' '))
    if plan then once_of(lock).tell() end
    tell_text('result', lock.settled and texts.read('result'))
    tell_text('behind', count == skips and behind)
    tell_text('outrun', outrun and texts.read('outrun'))
    tell_text('granted', serial)
    local dead, lapsed = deaths_of(lock).unnoted()
    tell_text('died', dead[#dead] or lock.died and texts.read('died'))
    if lock.terms.events then events_of(lock).tell(count_open() + lapsed, dead) end
  end

  function history.forget()
    keys.write(call, 'HDEL', 'success', 'once', 'until', 'period', 'plan', 'rested', 'serial',
               'skips', 'skipped')
    for _, field in ipairs({'result', 'behind', 'newest', 'outrun', 'died', 'when'}) do
      texts.erase(field)
    end
    events_of(lock).forget(count_open())
    local grants = tonumber(lock.grants)
    if grants then keys.write(call, 'HSET', 'settled', digits(grants - count_open())) end
  end

  return history
end
