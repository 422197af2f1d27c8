-- Replaces shares.lua and group.lua in the variant of a script that handles only exclusive locks.
-- Reads and writes nothing. Relies on each script to test these two names before it calls them.
local shares_of, group_of = false, false
