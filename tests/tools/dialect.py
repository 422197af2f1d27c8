#!/usr/bin/env python3
"""dialect.py DIR DIALECT PORT: a proxy that makes the real server at PORT imitate the restrictions of another product
(see DIALECTS). It listens on a free loopback port, which it writes to DIR/port. DIR/log gets the name of each command,
and `connection` for each connection.

A forbidden command is replaced by one that the real server rejects, so replies and pushes keep their order. Each script
gets a wrapper for the table `redis`, which rejects the commands that are forbidden in scripts. Dragonfly has Lua 5.4,
so for it each script runs a second time in replay.lua, which gives the reply."""
import contextlib
import hashlib
import os
import socket
import subprocess
import sys
import threading

import resp

NOT_IN_SCRIPTS = "ERR This Redis command is not allowed from script"
DIALECTS = {
    # Dragonfly, according to its source. A script may SELECT only the database that the connection already uses.
    "dragonfly": {"dragonfly": True, "no_run_id": True,
                  "in_scripts": {"SELECT other": "ERR SELECT is not allowed in regular EXEC/EVAL",
                                 "PUBSUB SHARDNUMSUB": "ERR PUBSUB SHARDNUMSUB is not supported in non cluster mode"}},
    "old-dragonfly": {"dragonfly": True, "no_run_id": True, "in_scripts": {"SELECT": NOT_IN_SCRIPTS},
                      "commands": ["SSUBSCRIBE", "CLIENT"]},
    # ElastiCache Serverless: its manual's list of commands, and users' reports. INFO is a guess.
    "serverless": {"in_scripts": {"TIME": NOT_IN_SCRIPTS, "INFO": NOT_IN_SCRIPTS},
                   "commands": ["CLIENT", "KEYS", "WAIT"]},
    # Redis Enterprise before 7.4, from its manual.
    "enterprise": {"in_scripts": {"INFO": NOT_IN_SCRIPTS, "SELECT": "ERR DB index is out of range"},
                   "commands": ["CLIENT", "SELECT"]},
    "no-hello": {"commands": ["HELLO"]},
    "redict": {"info": "redict_version:7.3.6"},
    "no-info": {"commands": ["INFO"]},
    "no-wait": {"commands": ["WAIT"]},
    "hangs-up-at-wait": {"hangs_up_at": "WAIT"},
    # The lines about replicas in INFO. In those of Kvrocks, `lag` counts writes.
    "kvrocks-replicas": {"replica_line": "offset=%1,lag=100"},
    "dragonfly-replicas": {"replica_line": "state=online,lag=0"},
    "no-uptime": {"no_uptime": True},
    # A server whose INFO always shows zeros for run_id and uptime.
    "zeros": {"zeros": True},
}

# Lua code that is put before each script. The proxy appends the connection's database as the last argument.
SCRIPT_PROLOGUE = """
local real, selected, declared = redis, table.remove(ARGV), {}
for _, key in ipairs(KEYS) do declared[key] = true end
local keyless = {SELECT = 1, TIME = 1, INFO = 1, PUBSUB = 1, PUBLISH = 1, SPUBLISH = 1, SCAN = 1, DBSIZE = 1,
                 CLUSTER = 1}
local function try(command, ...)
  local name, first = string.upper(command), tostring((...))
  local refusal = refused[name] or refused[name .. ' ' .. first] or first ~= selected and refused[name .. ' other']
  if dragonfly and not keyless[name] and not declared[first] then
    refusal = 'ERR script tried accessing undeclared key, key: ' .. first
  end
  if refusal then return {err = (dragonfly and '-' or '') .. refusal} end
  if dragonfly and name == 'PUBSUB' then -- both kinds of channel are one there
    local sharded = real.call(name, 'SHARDNUMSUB', select(2, ...))
    return sharded[2] > 0 and sharded or real.call(name, ...)
  end
  local reply = real.pcall(command, ...)
  if type(reply) == 'table' and reply.err then return {err = (dragonfly and '-' or '') .. reply.err} end
  if no_run_id and name == 'INFO' then return (string.gsub(reply, 'run_id:%x+', '')) end
  if no_uptime and name == 'INFO' then return (string.gsub(reply, 'uptime_in_seconds:%d+', '')) end
  if replica_line and name == 'INFO' then return (string.gsub(reply, REPLICA_LINE, replica_line)) end
  if zeros and name == 'INFO' then return 'run_id:0000000000000 uptime_in_seconds:0' end
  if dragonfly and name == 'TIME' then return {tonumber(reply[1]), reply[2] - reply[2] % 1000} end
  if dragonfly and (name == 'ZRANGE' and select(4, ...) or name == 'ZPOPMIN') then
    for at = 2, #reply, 2 do reply[at] = tonumber(reply[at]) end
  end
  return reply
end
local calls = {}
local function literal(value)
  if type(value) == 'string' then return string.format('%q', value) end
  if type(value) == 'number' then return string.format(value % 1 == 0 and '%.0f' or '%.17g', value) end
  if type(value) ~= 'table' then return tostring(value) end
  local fields = {}
  for key, one in pairs(value) do fields[#fields + 1] = '[' .. literal(key) .. ']=' .. literal(one) end
  return '{' .. table.concat(fields, ',') .. '}'
end
local function try_and_note(...)
  local words, reply = {...}, try(...)
  for at = 1, select('#', ...) do
    words[at] = type(words[at]) == 'number' and string.format('%.17g', words[at]) or tostring(words[at])
  end
  calls[#calls + 1] = {table.concat(words, ' '), reply}
  return reply
end
local redis = {pcall = dragonfly and try_and_note or try, sha1hex = real.sha1hex, error_reply = real.error_reply,
               REDIS_VERSION_NUM = not dragonfly and real.REDIS_VERSION_NUM or nil}
function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply, 0) end
  return reply
end
local function script()
"""
SCRIPT_EPILOGUE = """
end
if not dragonfly then return script() end
local fine = pcall(script)
return {'to be replayed', sha, literal({keys = KEYS, arguments = ARGV, calls = calls, fine = fine}), false}
"""

REPLICA_LINE = "state=online,offset=(%d+),lag=%d+"  # a pattern of Lua

DIR, DIALECT, PORT = sys.argv[1], DIALECTS[sys.argv[2]], int(sys.argv[3])
WRAPPED_SHA_BY_SHA = {}  # maps the hash of a client's script to the hash of its wrapped form on the server
SCRIPT_BY_SHA = {}  # the original text of each client script
LUA_MUTEX = threading.Lock()


def command_failing_with(text):
    return [b"EVAL", b"return {err = ARGV[1]}", b"0", text.encode()]


def wrap_script(text):
    first, rest = text.split(b"\n", 1) if text.startswith(b"#!") else (b"", text)
    refused = ", ".join(f"[{name!r}] = {error!r}" for name, error in DIALECT.get("in_scripts", {}).items())
    names = ("dragonfly", "no_run_id", "no_uptime", "zeros")
    traits = ", ".join(str(DIALECT.get(name, False)).lower() for name in names)
    sha = hashlib.sha1(text).hexdigest()
    wrapped_script = first + f"\nlocal sha, refused, {', '.join(names)} = '{sha}', {{{refused}}}, {traits}".encode()
    if "replica_line" in DIALECT:
        wrapped_script += f"\nlocal REPLICA_LINE, replica_line = '{REPLICA_LINE}', '{DIALECT['replica_line']}'".encode()
    else:
        wrapped_script += b"\nlocal REPLICA_LINE, replica_line"
    wrapped_script += SCRIPT_PROLOGUE.encode() + rest + SCRIPT_EPILOGUE.encode()
    SCRIPT_BY_SHA[sha.encode()] = text
    WRAPPED_SHA_BY_SHA[sha.encode()] = hashlib.sha1(wrapped_script).hexdigest().encode()
    return wrapped_script


def translate_command(words, database):
    name = words[0].upper().decode()
    if name == "INFO" and "info" in DIALECT:
        script = f"return '{DIALECT['info']}\\r\\n' .. redis.call('INFO', unpack(ARGV))"
        return [b"EVAL", script.encode(), b"0", *words[1:]]
    if name == "INFO" and "replica_line" in DIALECT:
        script = "return (string.gsub(redis.call('INFO', unpack(ARGV, 3)), ARGV[1], ARGV[2]))"
        return [b"EVAL", script.encode(), b"0", REPLICA_LINE.encode(), DIALECT["replica_line"].encode(), *words[1:]]
    if name in DIALECT.get("commands", ()):
        return [b"SELECT", b"-1"] if name == "SELECT" else [words[0] + b"?"]
    if name == "EVAL" and DIALECT.get("dragonfly") and words[1].startswith(b"#!"):
        return command_failing_with("ERR user_script:2: unexpected symbol near '#'")
    if name == "EVAL":
        return [words[0], wrap_script(words[1]), *words[2:], database]
    if name == "EVALSHA":
        return [words[0], WRAPPED_SHA_BY_SHA.get(words[1], b"0" * 40), *words[2:], database]
    return words


def replay_if_needed(lua, reply):
    """Returns the bytes to send to the client. If the reply holds a script's recorded calls, replay.lua computes
    them."""
    if reply.kind != b"*" or not reply.value or reply.value[0] != b"to be replayed":
        return reply.raw
    _, sha, recorded_calls, _ = reply.value
    texts = [SCRIPT_BY_SHA[sha], sha, b"_\r\n" if reply.raw.endswith(b"_\r\n") else b"$-1\r\n", recorded_calls]
    with LUA_MUTEX:
        while True:
            lua.stdin.write(b"".join(b"%d\n%s" % (len(text), text) for text in texts))
            lua.stdin.flush()
            kind, text = resp.read(lua.stdout).value
            if kind == b"reply":
                return text
            texts = [hashlib.sha1(text).hexdigest().encode()]


def forward_replies(server, client, lua):
    """Forwards the server's replies. Continues after the client has gone, so that its last scripts are replayed too."""
    with server.makefile("rb") as stream, contextlib.suppress(EOFError, OSError):
        while data := replay_if_needed(lua, resp.read(stream)) if lua else stream.read1():
            with contextlib.suppress(OSError):
                client.sendall(data)
    with contextlib.suppress(OSError):
        client.shutdown(socket.SHUT_RDWR)


def serve_client(client, log, lua):
    with client, socket.create_connection(("127.0.0.1", PORT)) as server, client.makefile("rb") as stream:
        for link in client, server:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        replies = threading.Thread(target=forward_replies, args=(server, client, lua), daemon=True)
        replies.start()
        database = b"0"
        try:
            while words := resp.read(stream).value:
                log.write(words[0].upper() + b"\n")
                if words[0].upper().decode() == DIALECT.get("hangs_up_at"):
                    break
                words = translate_command(words, database)
                if words[0].upper() == b"SELECT" and 0 <= int(words[1]) < 16:
                    database = words[1]
                server.sendall(resp.encode(words))
        except (EOFError, OSError, ValueError):
            pass
        try:
            server.shutdown(socket.SHUT_WR)
        except OSError:
            pass
        replies.join()


def main():
    lua = None
    if DIALECT.get("dragonfly"):  # the Lua process exits when its stdin is closed
        lua = subprocess.Popen(["lua5.4", os.path.join(os.path.dirname(__file__), "replay.lua")],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    listener = socket.create_server(("127.0.0.1", 0), backlog=128)
    port = os.path.join(DIR, "port")
    with open(port + ".new", "w", encoding="ascii") as file:
        file.write(str(listener.getsockname()[1]))
    with open(os.path.join(DIR, "log"), "ab", buffering=0) as log:
        os.rename(port + ".new", port)
        while True:
            client, _ = listener.accept()
            log.write(b"connection\n")
            threading.Thread(target=serve_client, args=(client, log, lua), daemon=True).start()


main()
