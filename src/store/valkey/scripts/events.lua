-- The last events of a lock: see store/events.h. No write in here is needed for the lock itself, so
-- each may fail. The fence hash:
--       events   'COUNT FAILURE SEEN': how many there have been, the number of the last failure,
--                and how many of `grants` have an event, were unused, or are told as unseen
--       A to T   a text for each event, in a ring; U has a last failure that the ring has dropped
-- Terms: user=USER        write events
--        deed='KIND WHO'  the event of the request itself
local RING = 20

local function events_of(lock)
  local keys, texts, user, events = lock.keys, texts_of(lock.keys), lock.terms.user, {}
  local count, failure, seen =
    string.match(try('HGET', keys.fences, 'events') or '', '^(%d+) (%d+) (%d+)$')
  local is_kept = count and #count + #failure + #seen < 36 and #count < 16
  count, failure, seen = is_kept and tonumber(count) or 0, is_kept and tonumber(failure) or 0,
    is_kept and tonumber(seen) or 0

  local function field(number) return string.char(65 + number % RING) end
  local function state() return string.format('%.0f %.0f %.0f', count, failure, seen) end
  local grants = tonumber(lock.grants) or 0
  local sharers = lock.head and lock.head.count - lock.head.finished -- without an event so far

  -- `ending` is 'STATUS OUTCOME'. After this event, `open` grants are still to have theirs.
  local function add(kind, by, fence, ending, who, open, ended)
    if not (user or is_kept) or now() == 0 then return end
    local unseen = math.max(grants - open - ended - seen, 0)
    count, seen = count + 1, math.max(grants - open, 0)
    if kind == 'died' or ending ~= '0 done' and ending ~= '- -' then failure = count end
    if failure > 0 and failure == count - RING then texts.write('U', texts.read(field(count))) end
    local line = string.format('%s %.0f %s %s %.0f %s %s', kind, unseen, by or '-', fence or 0,
                               (now()), ending, who)
    texts.write(field(count), line, 'events', state())
  end

  -- For a grant that has its result, or has lapsed. `is_its`: the caller has had it. `more` shares
  -- have lapsed, too.
  function events.note(kind, is_its, fence, ending, who, more)
    add(kind, is_its and user, fence, ending, who, (sharers or 0) + (more or 0), 1)
  end

  -- Call it before the caller gives up its grant without a result.
  function events.note_release()
    local share = lock.share
    if share and share.state ~= 'r' or
      not share and lock.is_fenced(token) and lock.settled ~= lock.grants and seen < grants then
      add('acquire', user, share and share.fence or lock.last,
          lock.terms.pause and '- failed' or '- -', name_of(token), (sharers or 1) - 1, 1)
    end
  end

  -- Call it before the lock is passed on. The break of a foreign key may have made the hash.
  function events.note_deed()
    local kind, who = string.match(lock.terms.deed or '', '^(%l+) (%S+)$')
    if not kind then return end
    local has_grant = lock.held and lock.is_fenced(lock.held)
    add(kind, user, lock.share and lock.share.fence or has_grant and lock.last, '- -', who,
        sharers or lock.terms.spares and has_grant and 1 or 0, 0)
    if try('PTTL', keys.fences) == -1 then keys.write(try, 'PEXPIRE', keys.kept) end
  end

  function events.note_unused()
    seen = math.min(seen + 1, grants)
    if lock.grants and (user or is_kept) then keys.write(try, 'HSET', 'events', state()) end
  end

  -- Whoever has ended the caller's grant did not know its user.
  function events.sign()
    for number = count, math.max(count - 3, 1), -1 do
      local line = texts.read(field(number))
      local before, after, who = string.match(line, '^(%l+ %d+ )%-( .* (%S+))$')
      if who == name_of(token) and who ~= '-' then
        texts.write(field(number), before .. user .. after)
      end
    end
  end

  -- Tells 'UNSEEN DROPPED UNNOTED' and then the events, the newest first. The first UNNOTED are
  -- made from `dead`, which is that of deaths.unnoted().
  function events.tell(open, dead)
    local is_apart, unnoted = failure > 0 and failure <= count - RING, math.min(#dead, RING)
    local list = {string.format('%.0f %.0f %d', math.max(grants - open - seen, 0),
                                is_apart and count - RING - failure or 0, unnoted)}
    for at = #dead, #dead - unnoted + 1, -1 do
      list[#list + 1] = 'died 0 - ' .. string.gsub(dead[at], ' ', ' ' .. digits((now())) .. ' - - ')
    end
    for number = count, math.max(count - RING + 1, 1), -1 do
      list[#list + 1] = texts.read(field(number))
    end
    if is_apart then list[#list + 1] = texts.read('U') end
    lock.tell('events', list)
  end

  function events.forget(open)
    for number = 0, RING do texts.erase(string.char(65 + number)) end
    count, failure, seen = 0, 0, math.max(grants - open, 0)
    if is_kept or lock.grants then keys.write(try, 'HSET', 'events', state()) end
  end

  return events
end
