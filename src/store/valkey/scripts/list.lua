--@script keys=2 no #!lua
--@parts state lock
-- Names some of the locks, by the keys beside them: a server has no other list of them. The fence
-- is there if a vlock has held the lock, the queue if one waits for it. KEYS 1 and 2 only tell a
-- proxy or a cluster which of its servers is to run the script, and may be left out.
-- ARG_CURSOR   where SCAN goes on
-- ARG_COUNT    how many keys it looks at
-- ARG_BEGINS   what the names begin with
-- ARG_PATTERN  if it is there: name instead the strings that match this pattern
-- Adds to the answer: where the next step goes on, the names, how many keys the server has; and
-- if the cursor is 0, a text that tells this server from others, and bits: 1 if its cluster may
-- have other shards, 2 if it moves a slot to a node that has none yet, which CLUSTER SLOTS leaves
-- out.
local lock = lock_of(read_record(open_keys()))
local cursor, count = ARGV[ARG_CURSOR], ARGV[ARG_COUNT]
local begins, pattern = ARGV[ARG_BEGINS], ARGV[ARG_PATTERN]

local server, shard = '', 0
if cursor == '0' then
  local info = try_info('server')
  -- Without a run the address of a function serves: Linux places each process's memory at random.
  -- That of a table would not, as Dragonfly has many interpreters.
  server = redis.sha1hex(string.match(info or '', 'run_id:(%x+)') or
    tostring(string.find) .. (string.match(info or '', 'process_id:%d+') or ''))
  local clustered = string.find(info or '', '_mode:cluster', 1, true)
  if clustered or not info then
    local size = string.match(try('CLUSTER', 'INFO') or '', 'cluster_size:(%d+)')
    if (clustered or size) and size ~= '1' then shard = 1 end
    -- The line of a node without slots ends with the state of its link.
    local nodes = '\n' .. ((clustered or size) and try('CLUSTER', 'NODES') or '')
    for to in string.gmatch(nodes, '%->%-(%x+)%]') do
      if string.find(nodes, '\n' .. to .. ' [^\n]*connected\n') then shard = shard % 2 + 2 end
    end
  end
end
local names = {}
local function add(name)
  if name and #name <= 1024 and string.sub(name, 1, #begins) == begins then
    names[#names + 1] = name
  end
end

local step
if pattern then
  step = call('SCAN', cursor, 'MATCH', pattern, 'COUNT', count, 'TYPE', 'string')
  for _, key in ipairs(step[2]) do
    local ours = string.find(key, ':vlock%d?:.*gone:%x+$')
    if #key <= 1024 and not ours then names[#names + 1] = key end
  end
else
  step = call('SCAN', cursor, 'MATCH', '*:vlock*:[fq]*e', 'COUNT', count)
  for _, key in ipairs(step[2]) do
    local of = string.match(key, '^(.*):fence$') or string.match(key, '^(.*):queue$') or ''
    add(string.match(of, '^{%d+}:vlock3:(.*}.*)$') or string.match(of, '^{(.*)}:vlock$'))
    -- A key may have this form as well. Then one of the two names has no lock.
    add(string.match(of, '^(.*):vlock2$'))
  end
end
return lock.answer(YES, step[1], names, try('DBSIZE') or 0, server, shard)
