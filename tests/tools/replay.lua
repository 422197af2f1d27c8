-- replay.lua - runs scripts in Lua 5.4, as Dragonfly does, for dialect.py.
--
-- Only the server can run a script atomically. So its Lua 5.1 has run the script first, and has noted each
-- command with its reply. Here the script runs again and gets these replies, and the client gets this run's
-- answer. If this run sends other commands, or fails where the first did not, the server's keys are not
-- those that Dragonfly would have. Then this script and every later one fails with that difference, because
-- a client may not read the answer, or may only warn of it.
--
-- Reads texts, each after a line with its length. For a run these are the script, its SHA1, the
-- connection's nil, and the notes. Writes RESP arrays: `reply BYTES`, or `sha1 TEXT`, which asks for a text.

local function receive()
  local length = io.read('l') or os.exit()
  return io.read(tonumber(length))
end

local function bulk(text) return '$' .. #text .. '\r\n' .. text .. '\r\n' end
local function send(kind, text) io.write('*2\r\n', bulk(kind), bulk(text)):flush() end

-- A float stays one, also if it is whole. A list has the length that # tells, also if it has a nil.
local function encoded(value, null)
  if value == true then return ':1\r\n' end
  if not value then return null end
  if type(value) == 'string' then return bulk(value) end
  if math.type(value) == 'integer' then return ':' .. value .. '\r\n' end
  if math.type(value) == 'float' then
    local text = string.format('%.17g', value)
    return null == '_\r\n' and ',' .. text .. '\r\n' or bulk(text)
  end
  if value.err then return '-' .. value.err:gsub('^%-', ''):gsub('[\r\n]', '') .. '\r\n' end
  if value.ok then return '+' .. value.ok .. '\r\n' end
  local parts = {}
  for at = 1, #value do parts[at] = encoded(value[at], null) end
  return '*' .. #parts .. '\r\n' .. table.concat(parts)
end

local notes, sent, difference -- of this run: the notes, and how many commands it has sent

local function differs(what)
  if difference then return end
  difference = 'Lua 5.4 differs from 5.1: ' .. what
  io.stderr:write(difference, '\n')
end

local redis = {}

function redis.pcall(...)
  local words = table.pack(...)
  for at = 1, words.n do
    words[at] = math.type(words[at]) and string.format('%.17g', words[at]) or tostring(words[at])
  end
  sent = sent + 1
  local command, noted = table.concat(words, ' '), notes.calls[sent] or {'nothing'}
  if command == noted[1] then return noted[2] end
  differs('it runs ' .. command .. ' instead of ' .. noted[1])
  error(difference, 0)
end

function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply.err, 0) end
  return reply
end

function redis.sha1hex(text)
  send('sha1', tostring(text))
  return receive()
end

function redis.error_reply(text) return {err = text} end

-- Dragonfly has kept `unpack`. Debian's build has functions of 5.1 in `math` that Dragonfly's lacks.
local globals = {redis = redis, unpack = table.unpack}
for name in ('assert error ipairs math next pairs pcall select string table tonumber tostring type'):gmatch('%S+') do
  globals[name] = _G[name]
end
for name in ('atan2 cosh frexp ldexp log10 pow sinh tanh'):gmatch('%S+') do rawset(math, name, nil) end
setmetatable(globals, {
  __index = function(_, name) error("Script attempted to access nonexistent global variable '" .. name .. "'", 2) end,
  __newindex = function(_, name) error("Script attempted to create global variable '" .. name .. "'", 2) end})

local compiled = {}

local function run(text, sha)
  compiled[sha] = compiled[sha] or assert(load('\n' .. text, '@user_script', 't', globals))
  rawset(globals, 'KEYS', notes.keys)
  rawset(globals, 'ARGV', notes.arguments)
  return compiled[sha]()
end

while true do
  local text, sha, null = receive(), receive(), receive()
  notes, sent = assert(load('return ' .. receive(), 'notes', 't', {inf = math.huge}))(), 0
  local fine, reply = pcall(run, text, sha)
  if not fine and (notes.fine or notes.calls[sent + 1]) then differs(tostring(reply)) end
  if notes.calls[sent + 1] then differs('it does not run ' .. notes.calls[sent + 1][1]) end
  if difference or not fine then
    reply = {err = 'ERR Error running script (call to ' .. sha .. '): @user_script:2: ' .. (difference or reply)}
  end
  send('reply', encoded(reply, null))
end
