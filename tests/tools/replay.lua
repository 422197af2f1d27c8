-- replay.lua - runs vlock's scripts in Lua 5.4, as Dragonfly does. dialect.py uses it to imitate that server.
--
-- Only a real server can run a script atomically. So the server first runs the script in its Lua 5.1, and records each
-- command with its reply. This program runs the script again with the recorded replies, and the client gets the result.
-- If the replay sends other commands, or fails where the server did not, Dragonfly would have stored other data. This
-- script and all later ones then fail with that mismatch, because a client may ignore a single error.
--
-- Reads: strings from stdin, each after a line with its length. A request has four: the script, its SHA1, the RESP
-- encoding of nil on the client's connection, and the recording.
-- Writes: RESP arrays to stdout. `reply BYTES` is the result, and `sha1 TEXT` asks dialect.py for the hash of TEXT.
-- Relies on: the recording being a Lua table with `keys`, `arguments`, `calls` and `fine` (the script has succeeded).

local function read_string()
  local length = io.read('l') or os.exit()
  return io.read(tonumber(length))
end

local function bulk_string(text) return '$' .. #text .. '\r\n' .. text .. '\r\n' end
local function send_message(kind, text) io.write('*2\r\n', bulk_string(kind), bulk_string(text)):flush() end

-- Encodes a Lua value in RESP as Dragonfly does. Unlike Redis, it does not convert a float to an integer, and does not
-- truncate an array at its first nil.
local function encode_resp(value, null_reply)
  if value == true then return ':1\r\n' end
  if not value then return null_reply end
  if type(value) == 'string' then return bulk_string(value) end
  if math.type(value) == 'integer' then return ':' .. value .. '\r\n' end
  if math.type(value) == 'float' then
    local text = string.format('%.17g', value)
    return null_reply == '_\r\n' and ',' .. text .. '\r\n' or bulk_string(text)
  end
  if value.err then return '-' .. value.err:gsub('^%-', ''):gsub('[\r\n]', '') .. '\r\n' end
  if value.ok then return '+' .. value.ok .. '\r\n' end
  local elements = {}
  for index = 1, #value do elements[index] = encode_resp(value[index], null_reply) end
  return '*' .. #elements .. '\r\n' .. table.concat(elements)
end

-- `recording` and `command_count` are reset for each script. `first_mismatch` is kept, so that later scripts fail too.
local recording, command_count, first_mismatch

local function report_mismatch(description)
  if first_mismatch then return end
  first_mismatch = 'Lua 5.4 differs from 5.1: ' .. description
  io.stderr:write(first_mismatch, '\n')
end

local redis = {}

function redis.pcall(...)
  local arguments = table.pack(...)
  for index = 1, arguments.n do
    arguments[index] = math.type(arguments[index]) and string.format('%.17g', arguments[index]) or
      tostring(arguments[index])
  end
  command_count = command_count + 1
  local command, recorded_call = table.concat(arguments, ' '), recording.calls[command_count] or {'nothing'}
  if command == recorded_call[1] then return recorded_call[2] end
  report_mismatch('it runs ' .. command .. ' instead of ' .. recorded_call[1])
  error(first_mismatch, 0)
end

function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply.err, 0) end
  return reply
end

function redis.sha1hex(text)
  send_message('sha1', tostring(text))
  return read_string()
end

function redis.error_reply(text) return {err = text} end

-- Give scripts the globals of Dragonfly's Lua: add `unpack`, and remove the deprecated `math` functions that Debian's
-- Lua 5.4 still has.
local globals = {redis = redis, unpack = table.unpack}
for name in ('assert error ipairs math next pairs pcall select string table tonumber tostring type'):gmatch('%S+') do
  globals[name] = _G[name]
end
for name in ('atan2 cosh frexp ldexp log10 pow sinh tanh'):gmatch('%S+') do rawset(math, name, nil) end
setmetatable(globals, {
  __index = function(_, name) error("Script attempted to access nonexistent global variable '" .. name .. "'", 2) end,
  __newindex = function(_, name) error("Script attempted to create global variable '" .. name .. "'", 2) end})

local compiled_by_sha = {}

local function run_script(text, sha)
  compiled_by_sha[sha] = compiled_by_sha[sha] or assert(load('\n' .. text, '@user_script', 't', globals))
  rawset(globals, 'KEYS', recording.keys)
  rawset(globals, 'ARGV', recording.arguments)
  return compiled_by_sha[sha]()
end

while true do
  local text, sha, null_reply = read_string(), read_string(), read_string()
  recording, command_count = assert(load('return ' .. read_string(), 'notes', 't', {inf = math.huge}))(), 0
  local succeeded, reply = pcall(run_script, text, sha)
  if not succeeded and (recording.fine or recording.calls[command_count + 1]) then
    report_mismatch(tostring(reply))
  end
  if recording.calls[command_count + 1] then
    report_mismatch('it does not run ' .. recording.calls[command_count + 1][1])
  end
  if first_mismatch or not succeeded then
    reply = {err = 'ERR Error running script (call to ' .. sha .. '): @user_script:2: ' ..
      (first_mismatch or reply)}
  end
  send_message('reply', encode_resp(reply, null_reply))
end
