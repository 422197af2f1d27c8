-- #!lua flags=allow-oom
-- keys 5, with state queue
-- For a client that has the lock on enough other servers. If the lock is free or the token's, holds
-- it under this id for at least ms, past all waiters, and raises the last fence to ARGV 4. A caller
-- that is not the holder itself has no id. It records none, so that the holder can still renew.
-- Terms: outranks  a majority has the caller's fence. So a grant under a smaller one is a leftover,
--                  if its holder has adopted it: until then, the fence may still be raised.
if call('GET', mark) == GONE then return answer(WITHDRAWN) end
if held and (not ours or id ~= '' and grant_id and grant_id ~= id) then
  if not (terms.outranks and tonumber(last) and tonumber(last) < tonumber(ARGV[4]) and
    redis.sha1hex(held) == holder and try('HGET', fences, 'adopted') == last) then
    return answer(NO)
  end
  call('DEL', lock)
  ours = false
end
if not record then call('HMGET', fences, 'fence') end -- the server says what is wrong
check_known()
if (tonumber(last) or 0) < (tonumber(ARGV[4]) or 0) then last = ARGV[4] end
holder, grants = redis.sha1hex(token), digits((tonumber(grants) or 0) + (ours and 0 or 1))
call('HSET', fences, 'fence', last or '0', 'holder', holder, 'grants', grants)
if id ~= '' then
  call('HSET', fences, 'grant', id, 'adopted', last or '0')
elseif not ours then
  call('HDEL', fences, 'grant', 'adopted')
end
call('PEXPIRE', fences, MONTH)
if claim or pause then try('HDEL', fences, 'claim', 'pause') end
local place = try('ZRANK', queue, id)
if place then forget(id) end
if time_left() < ms then call('SET', lock, token, 'PX', ARGV[3]) end
if place == 0 then ring_first(ms) end
return answer(YES)
