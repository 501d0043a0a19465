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

-- Runs after the prelude, and removes what one script could leave for the next.
return function(script_globals, function_globals)
  -- The first script would add these keys, and so pay for a larger table.
  script_globals.KEYS, script_globals.ARGV = false, false

  -- The prelude creates a proxy for the metatable of a read-only table at each call, and keeps it for ever.
  local plain, refuse = script_globals.getmetatable, getmetatable(script_globals._G).__newindex
  local shown = plain(script_globals._G)
  local function pass(...) return ... end
  local function get(...)
    local meta = getmetatable((...) or false)
    if type(meta) ~= "table" or rawget(meta, "__newindex") ~= refuse then return pass(plain(...)) end
    return getmetatable(meta.__index) and shown
  end
  script_globals.getmetatable, function_globals.getmetatable = get, get
end
