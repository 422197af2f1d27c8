-- The successes of runs with the term `once`. The rules are those of store/job.c.
-- Terms: once=MS
--        period='DATE BEGINS ENDS UNIT'  of the caller. UNIT is d if the date counts, else h
--        scheduled  the period is a schedule's
--        when=TEXT  as the user has typed it
--        past       an acquire without `once` wants the fact `past`, too
-- The fence hash:
--       once    when the last such success began
--       until   'ONCE UNTIL': until when that success holds back a run like itself
--       period  'ONCE DATE BEGINS': the latest date and beginning of a period with a success
--       plan    'ONCE DUE FROM': when the next success is due, and when the period of the last one
--               began. Each may be 0
--       when    a text: the WHEN of that success. It counts only with `plan`
-- 0.2.0 writes only `once`, and 0.3.0 no `plan`. ONCE tells whether a field is about that success.
local AHEAD_MS = 172800000

local function once_of(lock)
  local keys, terms, once = lock.keys, lock.terms, {}
  local date, begins, ends, unit = string.match(terms.period or '', '^(%S+) (%S+) (%S+) (%l)$')
  date, begins = tonumber(date or ''), tonumber(begins or '')

  -- What lies too far ahead was recorded while the server's own clock was wrong. It must not make
  -- the job wait until that day.
  local function last_period(now_ms)
    local of, its_date, its_begins =
      string.match(try('HGET', keys.fences, 'period') or '', '^(%d+) (%-?%d+) (%-?%d+)$')
    if not of or its_begins - AHEAD_MS > now_ms then return nil end
    return of, tonumber(its_date), tonumber(its_begins)
  end

  local function holds_back(last)
    local began = tonumber(last or '')
    if not unit then return began and math.abs(now() - began) < tonumber(terms.once) end
    local of, its_date, its_begins = last_period(now())
    if of and (unit == 'h' and its_begins >= begins or unit ~= 'h' and its_date >= date) then
      return true
    end
    return began and of ~= last and began >= begins and began - AHEAD_MS <= now()
  end

  -- Returns DUE and FROM for the success that began at `last`; nothing if there is no such plan.
  local function plan_of(last)
    local of, due, from =
      string.match(try('HGET', keys.fences, 'plan') or '', '^(%d+) (%d+) (%d+)$')
    if of == (last or '0') then return due, from end
  end

  -- Tells what is known of the last success, and when a run was last turned away.
  function once.tell()
    local last, lasts, period, rested, skipped =
      unpack(try('HMGET', keys.fences, 'once', 'until', 'period', 'rested', 'skipped') or {})
    local of, until_ms = string.match(lasts or '', '^(%d+) (%d+)$')
    local dated, latest = string.match(period or '', '^(%d+) %S+ (%d+)$')
    local due, from = plan_of(last)
    local is_finished = lock.grants and lock.settled == lock.grants and not lock.head
    lock.tell('past', table.concat({
      digits((now())), digits(math.max(tonumber(rested) or 0, tonumber(skipped) or 0)),
      is_finished and 1 or 0, last or 0, of == last and until_ms or 0,
      dated == last and latest or 0, due or 0, from or 0}, ' '))
    if due and last then lock.tell('when', texts_of(keys).read('when')) end
  end

  -- The caller has the lock. A success is due from the beginning of its period at the latest.
  function once.expect()
    local last = terms.scheduled and try('HGET', keys.fences, 'once')
    if not terms.scheduled or begins <= 0 or begins - AHEAD_MS > now() then return end
    local due, from = plan_of(last)
    if due and due ~= '0' and tonumber(due) <= begins then return end
    if not due then texts_of(keys).erase('when') end
    keys.write(try, 'HSET', 'plan', table.concat({last or 0, digits(begins), from or 0}, ' '))
  end

  -- Returns true if the caller is not to run, and notes that for `status`.
  function once.is_done()
    local last = call('HGET', keys.fences, 'once')
    if not holds_back(last) then return false end
    local began = tonumber(last or '') or 0
    lock.tell('since', digits(began))
    if not unit then lock.tell('rests', digits(began + terms.once - now())) end
    keys.write(try, 'HSET', 'rested', digits((now())))
    return true
  end

  -- Returns the fields and values that record a success which began at this time.
  function once.fields(began)
    local lasts = began .. ' ' .. (ends or digits(began + terms.once))
    local due = terms.scheduled and ends or '0'
    local plan = table.concat({began, due, digits(math.max(begins or 0, 0))}, ' ')
    texts_of(keys).write('when', terms.when or '')
    keep_past_due(keys, due)
    if not unit then return 'once', began, 'until', lasts, 'plan', plan end
    local _, its_date, its_begins = last_period(tonumber(began))
    local period = {began, digits(math.max(date, its_date or date)),
                    digits(math.max(begins, its_begins or begins))}
    return 'once', began, 'until', lasts, 'plan', plan, 'period', table.concat(period, ' ')
  end

  return once
end
