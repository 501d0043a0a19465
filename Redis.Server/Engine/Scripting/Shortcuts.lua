-- Faster versions of the library functions that scripts call most. They give the results of those in Prelude.lua, but
-- take fewer instructions, so old log entries must run without them. This chunk is separate and runs last, because the
-- prelude's objects must keep their addresses.
local direct, shortcuts, raw, script_globals, function_globals = ...

local type, error, next, script_assert = type, error, next, script_globals.assert

local function behind(proxy) return getmetatable(proxy).__index end

-- The tables that hold the functions of a library.
local function tables_of(library)
  if library == "_G" then return { script_globals, function_globals } end
  if library == "operators" then return { getmetatable("") } end
  if library == "redis" then return { behind(script_globals.redis), behind(function_globals.redis) } end
  return { behind(script_globals[library]) }
end

local swaps = {}

-- "functions" maps names such as "math.floor" to the functions that "wrap" receives.
local function add_swaps(functions, wrap)
  for path, f in next, functions do
    local library, name = string.match(path, "^(.*)%.(.*)$")
    for _, t in next, tables_of(library) do
      local swap = { table = t, name = name }
      swap.other = wrap(f, swap)
      swaps[#swaps + 1] = swap
    end
  end
end

local function pass(...) return ... end

add_swaps(direct, pass)

-- A shortcut returns nothing unless it gets the usual arguments. The prelude's function then handles conversions,
-- metamethods and errors. It is not a tail call, because errors name the function that the script has called.
add_swaps(shortcuts, function(shortcut, swap)
  if swap.name == "insert" then
    return function(...)
      if not shortcut(...) then swap.other(...) end
    end
  end
  local calls_metamethod = swap.name == "tostring"
  return function(...)
    local result = shortcut(...)
    if result then return result end
    -- __tostring may be tostring itself. Searching a full stack of these frames for the script would take minutes.
    if calls_metamethod and ... then return swap.other(...) end
    return pass(swap.other(...))
  end
end)

-- The prelude's pairs and ipairs return the table behind a read-only proxy, which a script could change on one node.
add_swaps({ ["_G.pairs"] = script_globals.next, ["_G.ipairs"] = function() end }, function(next_readonly, swap)
  local getmetatable, next_plain, _, first = getmetatable, swap.table[swap.name]({})
  return function(...)
    local t = ...
    if type(t) == "table" and not getmetatable(t) then return next_plain, t, first end
    local step, state, start = swap.other(...)
    return rawequal(state, t) and step or next_readonly, t, start
  end
end)

-- Each coroutine counts toward its own hook, so a tree of short ones would never reach any.
add_swaps({ ["coroutine.create"] = raw.charge_coroutine, ["coroutine.wrap"] = raw.charge_coroutine },
  function(charge, swap)
    return function(f)
      charge()
      return (swap.other(f))
    end
  end)

-- The prelude's pcall, except that an error is charged by the depth of the stack, as its time grows with that.
local select, caught = select, raw.caught

local function fix(message)
  if type(message) ~= "string" then return message end
  return raw.fix(message)
end

local function after_pcall(ok, e, ...)
  if ok then return ok, e, ... end
  if caught(e) then
    local text = e.err
    if type(text) == "string" then return false, text end
    return false, e
  end
  return false, fix(e)
end

add_swaps({ ["_G.pcall"] = pcall }, function(native_pcall)
  return function(...)
    if select("#", ...) == 0 then return false, "attempt to call a boolean value" end
    return after_pcall(native_pcall(...))
  end
end)

-- Lua cannot yield in a message handler, so a script could not be stopped there. Its handler runs after the unwinding.
local MAX_NESTED_ERRORS <const> = 200 -- LUAI_MAXCCALLS

local function handle(protect, handler, ok, ...)
  if ok then return ok, ... end
  local problem = ...
  for _ = 1, MAX_NESTED_ERRORS do
    caught(problem)
    ok, problem = protect(function() return handler(problem) end, pass)
    if ok then return false, problem end
  end
  return false, "error in error handling"
end

add_swaps({ ["_G.xpcall"] = script_globals.xpcall }, function(protect)
  return function(...)
    if select("#", ...) < 2 then protect(...) end -- raises the error
    local f, handler = ...
    return handle(protect, handler, protect(f, pass))
  end
end)

-- Switches from the prelude's functions to these, or back.
local function toggle()
  for _, swap in next, swaps do
    swap.table[swap.name], swap.other = swap.other, swap.table[swap.name]
  end
end

-- Raises the error of a direct function after it has returned (see LuaMachine.RaiseOnReturn).
local function raise(holder)
  local problem = holder[1]
  if type(problem) == "string" then script_assert(false, problem) end -- adds the script's location
  error(problem, 0)
end

return toggle, { __close = raise }
