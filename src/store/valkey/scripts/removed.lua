-- Lets a waiter find out that `vlock queue` has removed it. Each request of a waiter needs this,
-- and few need the rest of steering.lua.
--
-- Reads: the field `removed` (steering.lua).

-- Returns true, and names the operator in the reply, if the caller's acquire was removed.
local function tell_if_removed(keys)
  local removed = try('HGET', keys.fences, 'removed')
  local at = removed and string.find(removed, id .. ' ', 1, true)
  if at then tell('removed', string.match(removed, '=(%S+) ', at) or '-') end
  return at and true
end
