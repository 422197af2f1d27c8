-- #!lua flags=allow-oom
-- keys 5, with state waiters queue names skips foreign register turns copy
-- Serves one call at a member of a quorum. store/quorum/member.h has the terms.
--
-- The client decides who gets the lock. The member decides only whether it may promise or accept:
--       register.lua  by the order of versions, on which exclusion rests, and by the running lease
--       foreign.lua   by what vlock 0.2.0 and other programs have done to the lock
--       turns.lua     by its queue, which gives order but no safety
--       copy.lua      by its clock, if `vlock repair` sends it a lease
--
-- ARG_WORDS   'KIND CONDITION SIGNS VERSION KEEP TICKET SKIPPED', and for an accept
--             'GRANTS ID FENCE LEASE FIELDS'
-- ARG_CALLER  'SEAT BELL'. SEAT is the number by which the client knows this member
-- Adds to the answer what acquire does, and the fact `told`. Only an accept is answered YES.

local function read_request()
  local kind, condition, signs, version, keep, ticket, skipped, value =
    string.match(ARGV[ARG_WORDS], '^(%a+) (%a+) (%S+) (%d+) (%d+) (%d+) (%d+) (.*)$')
  local seat, bell = string.match(ARGV[ARG_CALLER], '^(%d) (%S+)$')
  local function has(sign) return string.find(signs, sign, 1, true) end
  return {kind = kind, condition = condition, version = version, keep = keep, ticket = ticket,
          skipped = skipped, value = value, seat = seat, bell = bell, ms = tonumber(ARGV[ARG_MS]),
          guesses = has('g'), urgent = has('u'), leaves = has('l'), skips = has('s'),
          notes_held_back = has('r'), asks_expiry = has('k')}
end

-- As read_record(), with the fields that a member needs.
local function read_member(keys)
  local field = call('HMGET', keys.fences, 'fence', 'grant', 'holder', 'freed', 'claim', 'promise',
                     'register', 'turn', 'adopted', 'grants', 'skips', 'skipped', 'rested')
  return {keys = keys, terms = {run = ARGV[ARG_CALLER + 1]}, held = call('GET', keys.lock),
          last = field[1], grant = field[2], holder = field[3], freed_ids = field[4],
          claim = field[5], promise = field[6], register = field[7], turn = field[8],
          adopted = field[9], grants = field[10], skips = field[11], skipped = field[12],
          held_back = field[13]}
end

local function count(text) return text and string.match(text, '^%d+$') or '0' end

local request, keys = read_request(), open_keys()
local kind, lock = request.kind, lock_of(read_member(keys))
local is_blank = not lock.promise and not lock.last and try('DBSIZE') == 0

-- Without TIME, and without a key that tells the time, the mark does so for a moment.
if now() == 0 and kind ~= 'read' and call('SET', keys.mark, '0', 'NX', 'PX', MARK_MS) then
  now()
  call('DEL', keys.mark)
end

local register = register_of(lock, request)
local foreign = register.foreign
local turns = (request.ticket ~= '0' or (try('ZRANGE', keys.queue, '0', '0') or {})[1]) and
  turns_of(lock, request, register.is_taken)

-- A member that has missed skips first catches up.
local function count_skip()
  local left = call('PTTL', keys.fences)
  if tonumber(request.skipped) > tonumber(count(lock.skips)) then
    keys.write(try, 'HSET', 'skips', request.skipped)
  end
  skips_of(lock).note(kind == 'read' and token or lock.held)
  register.keep(left)
end

-- ---- the steps ----

local other_seat = kind ~= 'read' and kind ~= 'copy' and register.other_seat()
local is_repeated = request.version == register.version -- this accept was served before
local yes = false
if not other_seat and kind == 'prepare' then
  yes = register.prepare(turns and turns.look_ahead())
elseif not other_seat and kind == 'accept' then
  yes = is_repeated or register.accept()
elseif kind == 'copy' then
  yes = accept_copy(lock, request, register)
end
local is_free = not register.is_taken()
if turns and (yes or kind ~= 'accept') then
  turns.tell_next(yes and kind ~= 'prepare' and not is_repeated and is_free)
end
if request.skips then count_skip() end
if request.notes_held_back and lock.last then keys.write(try, 'HSET', 'rested', digits((now()))) end

-- ---- the answer ----

local function signs()
  local rival = not yes and register.rival
  return '-' .. (is_blank and 'b' or '') .. (other_seat or '') .. (yes and 'y' or '') ..
    (rival and 'v' or '') .. (rival and register.is_urgent and 'u' or '') ..
    (register.has_expired() and 'x' or '') .. foreign.signs()
end

local behind = kind == 'read' and lock.skips and
  string.match(texts_of(keys).read('behind'), '^' .. count(lock.skips) .. ' (%S+)$')
local queued, last_ticket = 0, 0
if turns and (kind == 'accept' and is_free or kind ~= 'accept' and not yes) then
  queued, last_ticket = turns.tail()
end
local kept = request.asks_expiry and math.max(call('PTTL', keys.fences), 0) or 0
lock.tell('told', string.format('%s %.0f %.0f %s %s %s %s %s %s %.0f %.0f %s %s %s', signs(), kept,
                                select(2, now()), string.sub(register.promise, 1, 16),
                                count(lock.adopted), count(lock.grants), count(lock.skips),
                                count(lock.skipped), count(lock.held_back), last_ticket,
                                turns and turns.left or 0, turns and turns.first_id() or '-',
                                behind or '-', register.text))
if is_free then lock.held = false end
return lock.answer(yes and kind == 'accept' and YES or NO, '', turns and turns.place or -1, '',
                   queued)
