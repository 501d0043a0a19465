-- Prepares the Lua state of group version 6. It runs before Prelude.lua, and makes the native functions that the prelude
-- uses charge for the work that no allocation shows.
local raw = ...

local spend, adopt, metered_match = raw.spend, raw.adopt, raw.match
local find, match, gsub, move = string.find, string.match, string.gsub, table.move
local type, rawget, getmetatable = type, rawget, getmetatable

local SHORT <const> = 64

function string.find(text, pattern, start, is_plain)
  local from, to, first, second = find(text, pattern, start, is_plain)
  if #text > SHORT then
    local searched = (to or #text) - (start or 1)
    spend(is_plain and searched // 32 or searched * 3)
  end
  return from, to, first, second
end

-- Some of the prelude's patterns backtrack. Those with a zero byte do not, and Lua 5.1's matcher would end them there.
function string.match(text, pattern)
  if #text <= SHORT then return match(text, pattern) end
  if not find(pattern, "\0", 1, true) then return metered_match(text, pattern) end
  spend(#text)
  return match(text, pattern)
end

function string.gsub(text, pattern, replacement)
  if #text > SHORT then spend(#text * 3) end
  return gsub(text, pattern, replacement)
end

for _, name in next, { "lower", "upper", "reverse" } do
  local convert = string[name]
  string[name] = function(text)
    if #text > SHORT then spend(#text // 8) end
    return convert(text)
  end
end

function table.move(t, from, to, target)
  if to - from > 8 then spend((to - from) * 3 // 4) end
  move(t, from, to, target)
end

for _, name in next, { "create", "wrap" } do
  local create = coroutine[name]
  coroutine[name] = function(f) return adopt(create(f)) end
end

-- The first large buffer registers a metatable, which would take the address of an object of that script.
string.rep("x", 10000)

local function pass(...) return ... end

-- The next two functions take the usual arguments in fewer instructions, and leave all others to the prelude's.
local function faster_select(plain)
  local select, math_type = select, math.type
  return function(...)
    local n = ...
    if n == "#" then return select("#", ...) - 1.0 end
    if math_type(n) and n >= 1 and n <= 8000 then return select(n // 1 + 1, ...) end
    return pass(plain(...))
  end
end

local function faster_gsub(plain, match_at, tostring, assert)
  local sub, byte, concat = string.sub, string.byte, table.concat
  local CARET <const> = 94

  local function replace(replacement, from, to, whole, ...)
    if from then return from, to, replacement(...) or whole end
  end

  local function substitute(text, pattern, replacement, limit)
    local parts, n, count, position, copied, last = {}, 0, 0.0, 1, 0, #text + 1
    while position <= last and count < limit do
      local from, to, value = replace(replacement, match_at(text, pattern, position))
      if not from then break end
      local kind = type(value)
      if kind ~= "string" then
        if kind ~= "number" then assert(false, "invalid replacement value (a " .. kind .. ")") end
        value = tostring(value)
      end
      if from - 1 > copied then
        n = n + 1
        parts[n] = sub(text, copied + 1, from - 1)
      end
      n = n + 1
      parts[n] = value
      count = count + 1
      copied = to
      position = (to < from and from or to) + 1
    end
    parts[n + 1] = sub(text, copied + 1)
    return concat(parts), count
  end

  return function(...)
    local text, pattern, replacement, limit = ...
    local kind = type(replacement)
    if kind ~= "function" and kind ~= "table" then return pass(plain(...)) end
    if type(text) == "number" then text = tostring(text) end
    if limit == nil then limit = 1e999 end
    if type(text) ~= "string" or type(pattern) ~= "string" or type(limit) ~= "number" then return pass(plain(...)) end
    if byte(pattern) == CARET and limit > 1 then limit = 1 end
    local callback = kind == "table" and function(key) return replacement[key] end or replacement
    return substitute(text, pattern, callback, limit)
  end
end

-- Runs after the prelude, and removes what one script could leave for the next. Returns the functions of '%' and '^'.
return function(script_globals, function_globals, make, direct)
  -- The first script would add these keys, and so pay for a larger table.
  script_globals.KEYS, script_globals.ARGV = false, false

  -- The prelude creates a proxy for the metatable of a read-only table at each call, and keeps it for ever.
  local plain, refuse = script_globals.getmetatable, getmetatable(script_globals._G).__newindex
  local shown = plain(script_globals._G)
  local function get(...)
    local meta = getmetatable((...) or false)
    if type(meta) ~= "table" or rawget(meta, "__newindex") ~= refuse then return pass(plain(...)) end
    return getmetatable(meta.__index) and shown
  end
  script_globals.getmetatable, function_globals.getmetatable = get, get

  local strings, select = getmetatable("").__index, faster_select(script_globals.select)
  strings.gsub = faster_gsub(strings.gsub, direct.match_at, script_globals.tostring, script_globals.assert)
  script_globals.select, function_globals.select = select, select
  return make(function(_, _, _, _, modulo, power) return modulo, power end)
end
