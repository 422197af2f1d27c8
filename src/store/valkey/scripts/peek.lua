-- no #!lua
-- keys 2, with state queue result
-- Answers which token holds the lock, and for how long; with a token, whether it is the holder's.
-- ARGV 6 is how many waiters to list, or absent. If it is there, the answer has three more parts:
-- the number of waiters, 'TICKET TOKEN' of the first of them, and how often the lock was granted.
-- The script finds waiters only if all five keys are declared.
--
-- This script also runs on a server that refuses writes, so it cannot know whether that server is
-- the primary. The caller asks for the server's role.
local verdict = (token == '' or ours) and YES or NO
local count, room, alive = 0, tonumber(ARGV[6] or ''), {}
if terms.history then tell_history() end
if terms.holders and group then groups.tell_holders(tonumber(terms.holders)) end
if not room then return answer(verdict) end
check_known()
local function look_into(ids, lines, read)
  local all, before = read('ZRANGE', ids, '0', '-1', 'WITHSCORES') or {}, count
  if all[1] then read('HGET', lines, all[1]) end
  for at = 1, #all, 2 do
    local it = waiter(all[at], lines)
    if it and not it.kind then check_known(it) end
    if it and lives(it) then
      count, it.ticket = count + 1, tonumber(all[at + 1])
      if count - before <= room then alive[#alive + 1] = it end
    end
  end
end
-- A queue that may not be read is an error, not an empty queue.
if queue then look_into(queue, waiters, call) end
if former then
  look_into(former .. 'queue', former .. 'waiters', try)
  table.sort(alive, function(a, b) return a.ticket < b.ticket end)
end
local list, limits, shares_wanted = {}, {}, false
for at = 1, math.min(#alive, room) do
  list[at] = string.format('%.0f', alive[at].ticket) .. ' ' .. alive[at].token
  limits[at] = alive[at].limit or 1
  shares_wanted = shares_wanted or limits[at] ~= 1
end
if shares_wanted then tell('limits', table.concat(limits, ' ')) end
return answer(verdict, count, list, tonumber(grants) or 0)
