using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// What outlives a script in the Lua state cannot be seen by the next. Each case leaves something on one node, and then
/// looks for it there and on a new node.
/// </summary>
/// <remarks>
/// Garbage cannot be seen, because only a script's own work starts a collection, which is always full, and finalizers
/// and weak tables are disabled. Interned strings, call frames and compiled code count only in the leader's verdict on
/// memory. The thread's stack, hook and sampling begin alike for every script, and each script has its own range of
/// addresses. Globals and libraries are complete before the first script, and read-only. Each call replaces KEYS, ARGV,
/// registered functions, settings, the numbers of tostring and the seed.
/// </remarks>
[TestFixture]
internal sealed class ScriptIsolationTests
{
    private const string Library = """
        #!lua name=l
        local r, calls = redis, 0
        redis.register_function{function_name = 'f', flags = {'no-writes'}, callback = function(_, args)
          local before = calls calls = before + 1
          return loadstring(args[1])(r, calls)
        end}
        """;

    // The order of object keys shows their addresses, which only Linux fixes. The clock shows the work.
    private static readonly string Report = $$"""
         local order, t = {}, {}
        for i = 1, 20 do t[{{WastefulScripts.ObjectKey("{}")}}] = i end
        for _, i in pairs(t) do order[#order + 1] = i end
        return {tostring(seen), order, string.format('%.17g', os.clock())}
        """;

    private const string Deep = "local function deep(n) if n > 0 then deep(n - 1) end end ";

    private const string Regain = """
        local seen = ''
        for round = 1, 400 do
          local doc = {etag = 1, currency = 2, note = 3, owner = 4, city = 5, token = 6, items = 7}
          doc.etag = nil
          local garbage = string.rep('x', 10000)
          doc.etag = 8
          seen = redis.sha1hex(seen .. cjson.encode(doc))
        end
        """;

    [TestCase("local garbage = string.rep('x', 30000)", Regain, TestName = "Garbage")]
    [TestCase("for i = 1, 5000 do local s = 'k' .. i end",
        "local seen = {} for i = 1, 50000 do seen['k' .. i] = i end seen = next(seen)", TestName = "InternedStrings")]
    [TestCase(Deep + "deep(3000)", Deep + "local seen = deep(2000)", TestName = "StackAndFrames")]
    [TestCase("error('fails')", Deep + "local seen = deep(2000)", TestName = "StackAfterAnError")]
    [TestCase("local function f() f() end f()", Deep + "local seen = deep(2000)", TestName = "OverflowedStack")]
    [TestCase("unpack(setmetatable({}, {__index = function() while true do end end}), 1, 1)",
        "local seen = 0 for i = 1, 5000 do seen = seen + i end", TestName = "HookOfAStoppedScript")]
    [TestCase("local t = {} setmetatable(t, {__call = t}) t()",
        "local seen = setmetatable({}, {__call = function() return 1 end})()", TestName = "HiddenCallHandlers")]
    [TestCase("return ('x'):rep(5000):upper()", "local seen = #('x'):rep(5000):upper()", TestName = "BufferMetatable")]
    [TestCase("return cjson.encode(('x'):rep(60000))",
        "local seen = pcall(string.gsub, ('x'):rep(5000), 'x', ('y'):rep(999))", TestName = "ManagedBuffers")]
    [TestCase("loadstring('return 1 -- a name that is too long to be interned')",
        "local seen = loadstring('return 1 -- a name that is too long to be interned')", TestName = "ChunkNames")]
    [TestCase("tostring({}) tostring(type)", "local seen = tostring(type)", TestName = "NamesOfObjects")]
    [TestCase("KEYS.x = 1 ARGV[1] = 2", "local seen = cjson.encode{KEYS, ARGV}", TestName = "Arguments")]
    [TestCase("return 1", "local seen = '' for k in pairs(_G) do seen = seen .. k end", TestName = "Globals")]
    [TestCase("getmetatable(_G)", "local seen = tostring(getmetatable(_G))", TestName = "Proxies")]
    [TestCase("for _, t in pairs{_G, string, getmetatable(''), getmetatable(_G), (select(2, pairs(math)))} do "
        + "pcall(rawset, t, 'x', 1) pcall(function() t.x = 1 end) pcall(setmetatable, t, {}) end",
        "local seen = rawget(_G, 'x') or string.x or math.x or getmetatable('').x or getmetatable(_G).x",
        TestName = "Libraries")]
    [TestCase("cjson.encode_number_precision(2) redis.setresp(3) math.randomseed(1)",
        "local seen = cjson.encode{1 / 3, redis.call('get', 'none'), math.random()}", TestName = "Settings")]
    [LongInGate(DefaultCases = 5)]
    public void AScript_DoesNotSee(string leave, string look)
    {
        using LocalExecutor fresh = Create(), used = Create();
        for (int i = 0; i < 2; i++)
            used.Run("EVAL_RO", leave, "0");
        used.LastEntry = fresh.LastEntry;
        Reply expected = fresh.Run("EVAL", look + Report, "0");
        Assert.That(expected.Elements, Has.Length.EqualTo(3), expected.ToString());
        Assert.That(used.Run("EVAL", look + Report, "0").ToString(), Is.EqualTo(expected.ToString()));
    }

    [Test]
    public void ACachedScript_CostsTheSameEachTime()
    {
        string script = $"local seen, t = nil, {{}} for i = 1, 5000 do t['{new string('k', 5000)}'] = i end" + Report;
        using LocalExecutor node = Create();
        string first = node.Run("EVAL", script, "0").ToString();
        Assert.That(node.Run("EVAL", script, "0").ToString(), Is.EqualTo(first));
    }

    [TestCase("return 1", "return ARGV[1]", "nonexistent global variable 'ARGV'")]
    [TestCase("getmetatable((...)).__index.x = 1", "return (...).x", "nonexistent global variable 'x'")]
    [TestCase("return 1", "return 'call ' .. select(2, ...)", "call 1")]
    public void AFunction_DoesNotSeeEarlierCalls(string leave, string look, string expected)
    {
        using LocalExecutor node = Create();
        node.Run("FUNCTION", "LOAD", Library + "\nredis.register_function('other', function() end)");
        node.Run("EVAL_RO", "return 1", "0", "of this node");
        node.Run("FCALL_RO", "f", "0", leave);
        Assert.That(node.Run("FCALL", "f", "0", look).AsString, Does.Contain(expected));
    }

    /// <summary>KEYS keeps the coroutine until the next EVAL, and each collection may shrink its stack.</summary>
    [Test]
    public void AFunction_DoesNotPayForTheStackOfAnEarlierCoroutine([Values(30, 100)] int depth)
    {
        using LocalExecutor fresh = Create(), used = Create();
        fresh.Run("FUNCTION", "LOAD", Library);
        used.Run("FUNCTION", "LOAD", Library);
        used.Run("EVAL_RO", Deep + $"KEYS.c = coroutine.wrap(function() deep({depth}) coroutine.yield() end) KEYS.c()",
            "0");
        string look = "local seen for i = 1, 100 do local garbage = string.rep('x', 10000) end" + Report;
        Assert.That(used.Run("FCALL", "f", "0", look).ToString(),
            Is.EqualTo(fresh.Run("FCALL", "f", "0", look).ToString()).And.Not.Contain("ERR"));
    }

    /// <summary>The buffer is larger than the limit, by how much depends on the node's memory.</summary>
    [TestCase(GroupVersion.IsolatedScripts - 1, "Cannot serialise function")]
    [TestCase(GroupVersion.IsolatedScripts, "the result is too large")]
    public void AResult_IsRefusedAtItsLimit_WhateverTheSizeOfItsBuffer(int version, string expected)
    {
        using Memory.MemoryBudgetTests.Replica node = new();
        node.Context.Version = version;
        node.SetMemory(9 << 20);
        long limit = node.Budget.MeasureBufferLimit();
        Assert.That(limit, Is.InRange(300_000, 500_000));

        Assert.That(node.Run(new Request("EVAL", "local t, s = {}, ('x'):rep(97) for i = 1, ARGV[1] do t[i] = s end "
            + "t[#t + 1] = type return cjson.encode(t)", "0", $"{(limit / 100) + 50}")), Does.Contain(expected));
    }

    /// <summary>An object that stays would keep its script's range of addresses, of which there are 64.</summary>
    [Test]
    public void AScript_LeavesNoObjectBehind()
    {
        using LocalExecutor node = Create();
        for (int i = 0; i < 200; i++)
            Assert.That(node.Run("EVAL", "return type(getmetatable(_G))", "0").AsString, Is.EqualTo("table"));
    }

    [Test]
    public void AFailedScript_RunsNoMoreCode()
    {
        using LocalExecutor node = Create();
        Assert.That(node.Run("EVAL", """
            local closing = setmetatable({}, {__close = function() redis.call('set', 'k', 1) end})
            for _ in next, {1}, nil, closing do error('fails') end
            """, "0").AsString, Does.Contain("fails"));
        Assert.That(node.Run("GET", "k").IsNull);
    }

    [Test]
    public void ATable_IsNeverWeak()
    {
        using LocalExecutor node = Create();
        Assert.That(node.Run("EVAL", """
            local mt = {}
            local t = setmetatable({{}}, mt)
            mt.__mode = 'v'
            for i = 1, 100 do local garbage = string.rep('x', 100000) end
            return #t
            """, "0").AsString, Is.EqualTo("1"));
    }

    [Test]
    public void ScriptsAndFunctions_SurviveTheChangeOfTheLuaState()
    {
        using LocalExecutor node = new() { Version = GroupVersion.ScriptCosts - 1 };
        string digest = node.Run("SCRIPT", "LOAD", "return 2 ^ 3").AsString;
        node.Run("FUNCTION", "LOAD", Library);
        foreach (int version in (int[])[GroupVersion.ScriptCosts - 1, GroupVersion.ScriptCosts])
        {
            node.Version = version;
            Assert.That(node.Run("EVALSHA", digest, "0").AsString, Is.EqualTo("8"));
            Assert.That(node.Run("FCALL", "f", "0", "return 7").AsString, Is.EqualTo("7"));
        }
    }

    /// <summary>The expected values are those of Redis 8.8.</summary>
    [TestCase("local t = {} for user = 1, 20 do math.randomseed(user * 7919) t[user] = math.random(10) end "
        + "return table.concat(t, ' ')", "1 10 9 8 6 5 4 3 2 1 9 8 7 6 5 4 2 1 10 9")]
    [TestCase("math.randomseed(0) return table.concat({math.random(), math.random(), math.random(5, 900)}, ' ')",
        "0.17082803611217 0.74990198051087 91")]
    [TestCase("math.randomseed(-7.9) return table.concat({math.random(1e9), math.random(-50.5, -2.5)}, ' ')",
        "75211876 -10")]
    [TestCase("math.randomseed(1767225600123) return table.concat({math.random(1e6), math.random(1e6)}, ' ')",
        "209345 704552")]
    public void ASeed_StartsTheSequenceOfRedis_ExceptInOldEntries(string script, string expected)
    {
        using LocalExecutor node = new();
        Assert.That(node.Run("EVAL", script, "0").AsString, Is.EqualTo(expected));
        node.Version = GroupVersion.ScriptCosts - 1;
        Assert.That(node.Run("EVAL", script, "0").AsString, Is.Not.EqualTo(expected));
    }

    private static LocalExecutor Create() => new() { Now = 1, ScriptInstructions = 10_000_000, ScriptMemory = 4 << 20 };
}
