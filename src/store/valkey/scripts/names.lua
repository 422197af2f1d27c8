-- Helpers for a lock's history: derives a holder's public name from its token, and stores long
-- strings in the fence hash (the hash with the lock's metadata: see state.lua).
--
-- Reads and writes: a long string FIELD, split across the hash fields FIELD1, FIELD2 and so on.
-- Relies on: the last piece being shorter than PIECE_BYTES, which shows where the string ends.

-- The maximum size of one piece. A longer value would make the server give up the compact encoding
-- of the hash, which would then take four times the memory.
local PIECE_BYTES = 64

-- Returns the holder's public name: its token without the prefix and the secret random part.
-- Returns '-' if the token is missing or is not in vlock's format.
local function name_from_token(holder_token)
  local secret, name = string.match(holder_token or '', '^vl1:(%x+):(%d+:%d+:[^:%s]*:[^:%s]*)$')
  return secret and #secret == 32 and name or '-'
end

-- Splits `text` into field-value pairs for HSET, with the fields numbered from `piece_number`.
-- Returns these pairs, followed by the extra arguments.
local function split_into_fields(field, text, piece_number, ...)
  if #text < PIECE_BYTES then return field .. piece_number, text, ... end
  return field .. piece_number, string.sub(text, 1, PIECE_BYTES),
    split_into_fields(field, string.sub(text, PIECE_BYTES + 1), piece_number + 1, ...)
end

local function count_pieces(text) return math.floor(#text / PIECE_BYTES) + 1 end

-- Returns the functions that read, write and delete strings that are split across hash fields.
local function texts_of(keys)
  local long_strings = {}

  -- Joins the pieces of `field`, skipping the first `pieces_to_skip`. Returns '' if there are none.
  function long_strings.read(field, pieces_to_skip)
    local text, pieces_read = '', 0
    while #text == pieces_read * PIECE_BYTES do
      pieces_read = pieces_read + 1
      text = text .. (try('HGET', keys.fences, field .. (pieces_to_skip or 0) + pieces_read) or '')
    end
    return text
  end

  -- Deletes all pieces of `field` except the first `pieces_to_keep`.
  function long_strings.delete(field, pieces_to_keep)
    local piece_number = pieces_to_keep or 0
    repeat piece_number = piece_number + 1 until keys.write(try, 'HDEL', field .. piece_number) ~= 1
  end

  -- Replaces the string in `field`. Extra arguments are more field-value pairs for the same HSET.
  -- Returns false if the server refuses the write.
  function long_strings.write(field, text, ...)
    if not keys.write(try, 'HSET', split_into_fields(field, text, 1, ...)) then return false end
    long_strings.delete(field, count_pieces(text))
    return true
  end

  -- Replaces the string in `field`, and puts `list_text` into the pieces after it. A reader of
  -- `field` does not see these, and a write or a delete removes them.
  function long_strings.write_with_list(field, text, list_text)
    local pieces = count_pieces(text)
    if keys.write(try, 'HSET', split_into_fields(
      field, text, 1, split_into_fields(field, list_text, pieces + 1))) then
      long_strings.delete(field, pieces + count_pieces(list_text))
    end
  end

  return long_strings
end
