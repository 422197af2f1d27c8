-- What the fence hash keeps of past runs: their names, and texts that have such names in them.
--
-- A text is cut into the fields TEXT1, TEXT2, ..., of which the last is shorter than PIECE_BYTES.
-- One longer value would end the compact encoding of the hash, which would then take four times the
-- memory.
local PIECE_BYTES = 64

-- Returns what a token of vlock tells about its process, without the secret; '-' for another one.
local function name_of(of)
  local secret, name = string.match(of or '', '^vl1:(%x+):(%d+:%d+:[^:%s]*:[^:%s]*)$')
  return secret and #secret == 32 and name or '-'
end

-- Returns the fields and values of a text from the piece `at` on, and then the other arguments.
local function pieces(field, text, at, ...)
  if #text < PIECE_BYTES then return field .. at, text, ... end
  return field .. at, string.sub(text, 1, PIECE_BYTES),
    pieces(field, string.sub(text, PIECE_BYTES + 1), at + 1, ...)
end

local function count_pieces(text) return math.floor(#text / PIECE_BYTES) + 1 end

local function texts_of(keys)
  local texts = {}

  -- Reads the text that begins behind the first `kept` pieces.
  function texts.read(field, kept)
    local text, at = '', 0
    while #text == at * PIECE_BYTES do
      at = at + 1
      text = text .. (try('HGET', keys.fences, field .. (kept or 0) + at) or '')
    end
    return text
  end

  -- Removes the pieces behind the first `kept`.
  function texts.erase(field, kept)
    local at = kept or 0
    repeat at = at + 1 until keys.write(try, 'HDEL', field .. at) ~= 1
  end

  -- More fields and values may follow. Returns false if the server refuses.
  function texts.write(field, text, ...)
    if not keys.write(try, 'HSET', pieces(field, text, 1, ...)) then return false end
    texts.erase(field, count_pieces(text))
    return true
  end

  return texts
end
