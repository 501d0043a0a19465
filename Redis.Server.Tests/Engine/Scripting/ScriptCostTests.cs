using System.Globalization;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>Work is charged by what it costs, recursion has fixed limits, and garbage is not data.</summary>
[TestFixture]
internal sealed class ScriptCostTests
{
    // Two equal strings, a table of numbers, and a helper for collections in Redis.
    private const string Setup = """
        local s, same, t = string.rep('a', 100000), string.rep('a', 100000), {}
        for i = 1, 10000 do t[i] = i end
        local function fill(command, key, scored)
          for i = 1, 5000 do if scored then redis.call(command, key, i, i) else redis.call(command, key, i) end end
        end

        """;

    /// <summary>
    /// Each body takes at least 5 µs, which are 600 instructions, although it has only a few. The hook samples them, so
    /// the rounds are counted over a long loop.
    /// </summary>
    [TestCase("", "local x = s .. 'x'")]
    [TestCase("", "local x = s == same")]
    [TestCase("", "local x = s < same")]
    [TestCase("local a, b = ('\\0'):rep(2000), ('\\0'):rep(2000)", "local x = a <= b")]
    [TestCase("", "local x = rawequal(s, same)")]
    [TestCase("t[s] = 1", "local x = t[same]")]
    [TestCase("t[s] = 1", "rawget(t, same) rawget(t, same) rawget(t, same)")]
    [TestCase("t[s] = 1", "rawset(t, same, 2)")]
    [TestCase("", "coroutine.wrap(function() return s == same, s == same, s == same end)()")]
    [TestCase("local c = {} for i = 1, 1500 do c = setmetatable({}, {__index = c}) end", "local x = c.x")]
    [TestCase("local c = {} for i = 1, 1500 do c = setmetatable({}, {__newindex = c}) end", "c.x = nil")]
    [TestCase("for i = 1, 9999 do t[i] = nil end", "next(t)")]
    [TestCase("for i = 1, 9999 do t[i] = nil end", "for _ in pairs(t) do end")]
    [TestCase("for i = 1, 9999 do t[i] = nil end local step = pairs(t)", "step(t)")]
    [TestCase("for i = 1, 9999 do t[i] = nil end", "pcall(cmsgpack.pack, t)")]
    [TestCase("t.a = 1 local k = 0", "k = k - 1 t[k] = 1 t[k] = nil")]
    [TestCase("local c = {} for i = 1, 3000 do c[2^40 + i / 8 + 1 / 32] = i end", "local x = c[2^40 + 0.0625]")]
    [TestCase("local function f(...) return ... end", "f(...)")]
    [TestCase("", "s:upper()")]
    [TestCase("", "s:sub(2)")]
    [TestCase("", "tonumber(s)")]
    [TestCase("", "pcall(function() return s + 1 end)")]
    [TestCase("", "string.format('%q', s)")]
    [TestCase("", "s:find('ab', 1, true)")]
    [TestCase("", "s:match('^a*$')")]
    [TestCase("", "s:match('^%bab')")]
    [TestCase("local set = '[' .. s .. ']'", "('b'):match(set)")]
    [TestCase("", "s:gsub('^b', '')")]
    [TestCase("", "('a'):gsub('a', s)")]
    [TestCase("", "table.insert(t, 1, table.remove(t, 1))")]
    [TestCase("", "pcall(error, s, 0)")]
    [TestCase("", "pcall(cjson.decode, '[')")]
    [TestCase("", "cjson.encode(t)")]
    [TestCase("local word = '1' .. s:sub(1, 1000)", "pcall(cjson.decode, word)")]
    [TestCase("local format = ('b'):rep(10000)", "struct.size(format)")]
    [TestCase("", "loadstring('return 1')")]
    [TestCase("local lines = ('\\n'):rep(300) .. 'x'", "redis.error_reply(lines)")]
    [TestCase("", "redis.log(redis.LOG_DEBUG, s)")]
    [TestCase("", "redis.call('set', 'k', s)")]
    [TestCase("fill('set', 'k') for i = 1, 5000 do redis.call('set', i, i) end", "redis.call('keys', 'none')")]
    [TestCase("for i = 1, 5000 do redis.call('set', i, i) end", "redis.call('scan', 0, 'match', 'x', 'count', 9999)")]
    [TestCase("fill('rpush', 'k')", "redis.call('lpos', 'k', 'x')")]
    [TestCase("fill('rpush', 'k')", "redis.call('lrem', 'k', 1, 'x')")]
    [TestCase("fill('rpush', 'k')", "redis.call('linsert', 'k', 'before', 'x', 'y')")]
    [TestCase("fill('rpush', 'k')", "redis.call('sort', 'k', 'limit', 0, 1)")]
    [TestCase("fill('sadd', 'k')", "redis.call('sunionstore', 'to', 'k')")]
    [TestCase("fill('sadd', 'k')", "redis.call('sintercard', 2, 'k', 'k')")]
    [TestCase("fill('sadd', 'k')", "redis.call('zintercard', 2, 'k', 'k')")]
    [TestCase("fill('sadd', 'k') fill('sadd', 'same')", "redis.call('sdiff', 'k', 'same')")]
    [TestCase("fill('sadd', 'k') fill('sadd', 'same')", "redis.call('zdiff', 2, 'k', 'same')")]
    [TestCase("fill('pfadd', 'k')", "redis.call('pfcount', 'k', 'k')")]
    [TestCase("fill('sadd', 'k')", "redis.call('copy', 'k', 'to', 'replace')")]
    [TestCase("fill('zadd', 'k', true)", "redis.call('zdiffstore', 'to', 2, 'k', 'none')")]
    [TestCase("fill('zadd', 'k', true)", "redis.call('zrangestore', 'to', 'k', 0, -1)")]
    [TestCase("for i = 1, 999 do redis.call('geoadd', 'k', 1, 1 + i / 1e4, i) end",
        "redis.call('geosearch', 'k', 'fromlonlat', 1, 1, 'byradius', 99, 'km', 'count', 1)")]
    [TestCase("for i = 1, 999 do redis.call('xadd', 'k', i, 'f', 1) end redis.call('xgroup', 'create', 'k', 'g', 0) "
        + "redis.call('xreadgroup', 'group', 'g', 'c', 'streams', 'k', '>')",
        "redis.call('xpending', 'k', 'g', 'idle', 9999, '-', '+', 1)")]
    [TestCase("redis.call('hset', 'k', 'f', s)", "redis.call('dump', 'k')")]
    [TestCase("redis.call('setbit', 'k', 8e6, 1)", "redis.call('bitcount', 'k')")]
    [TestCase("redis.call('setbit', 'k', 8e6, 1)", "redis.call('bitpos', 'k', 1)")]
    [TestCase("redis.call('setbit', 'k', 8e6, 1)", "redis.call('bitop', 'not', 'to', 'k')")]
    [TestCase("", "redis.call('setbit', 'k', 8e6, 1) redis.call('del', 'k')")]
    [TestCase("redis.call('set', 'k', s:sub(1, 300))", "redis.call('lcs', 'k', 'k', 'len')")]
    [LongInGate(DefaultCases = 7)]
    public void AnExpensiveStep_IsCharged(string setup, string body)
    {
        Assert.That(CostPerRound(setup, body), Is.GreaterThan(600));
    }

    [Test]
    public void KeysThatCollide_AreChargedWhileTheyAreDecoded()
    {
        static double CostOf(string key) => CostPerRound(
            $"local c = {{}} for i = 1, 2000 do c[{key}] = i end local packed = cmsgpack.pack(c)",
            "cmsgpack.unpack(packed)");
        Assert.That(CostOf("2^40 + i / 8 + 1 / 32"), Is.GreaterThan(5 * CostOf("i + 1 / 32")));
    }

    /// <summary>A body that Redis runs in 0.1 µs or less may run 20 million times, and so on.</summary>
    [TestCase("", "local x = t[round % 100]", 30)]
    [TestCase("", "local x = round % 7", 16)]
    [TestCase("", "local x = round % 2^32", 16)]
    [TestCase("", "local x = round ^ 2", 28)]
    [TestCase("", "local x = select('#', 1, 2)", 20)]
    [TestCase("", "local x = select(2, 1, 2)", 30)]
    [TestCase("local text = s:sub(1, 20) local function f(c) return c end", "text:gsub('.', f)", 1700)]
    [TestCase("", "local x = s == s, s < 'b'", 10)]
    [TestCase("t[s] = 1", "local x = t[s]", 10)]
    [TestCase("", "local x = s:byte(round)", 40)]
    [TestCase("", "local x = bit.bxor(round, 5)", 40)]
    [TestCase("", "local x = s:sub(round, round)", 40)]
    [TestCase("", "s:find('a', round, true)", 30)]
    [TestCase("", "table.insert(t, 1) table.remove(t)", 60)]
    [TestCase("local packed = cmsgpack.pack(1, t)", "cmsgpack.unpack_one(packed, 0)", 50)]
    [TestCase("", "redis.call('incr', 'k')", 250)]
    [TestCase("fill('rpush', 'k')", "redis.call('lpos', 'k', 1)", 250)]
    [TestCase("fill('sadd', 'k')", "redis.call('sinter', 'k', 'none')", 250)]
    public void ACheapStep_StaysCheap(string setup, string body, int most)
    {
        Assert.That(CostPerRound(setup, body), Is.LessThan(most));
    }

    [TestCase("fill('rpush', 'k')", "redis.call('sort', 'k', 'by', 'nosort', 'limit', 10, 10)")]
    [TestCase("fill('zadd', 'k', true)", "redis.call('sort_ro', 'k', 'by', 'nosort', 'limit', 10, 5, 'get', '#')")]
    [TestCase("fill('sadd', 'k')", "redis.call('sintercard', 2, 'k', 'k', 'limit', 1)")]
    [TestCase("fill('zadd', 'k', true)", "redis.call('zintercard', 2, 'k', 'k', 'limit', 1)")]
    [TestCase("fill('sadd', 'k')", "redis.call('sdiff', 'k', 'k')")]
    [TestCase("fill('sadd', 'k')", "redis.pcall('zunion', 1, 'k', 'wrong')")]
    [TestCase("fill('sadd', 'k') fill('set', 'to')", "redis.call('copy', 'k', 'to')")]
    [TestCase("fill('rpush', 'k')", "redis.call('copy', 'k', 'to', 'replace')")]
    [TestCase("fill('pfadd', 'k')", "redis.call('pfcount', 'k')")]
    [TestCase("redis.call('set', 'k', s)", "redis.call('delex', 'k', 'ifeq', 'x')")]
    [TestCase("redis.call('set', 'k', s)", "redis.pcall('restore', 'k', 0, s:sub(1, 9000))")]
    [TestCase("redis.call('set', 'k', s:sub(1, 300))", "redis.pcall('lcs', 'k', 'k', 'wrong')")]
    [TestCase("local page = '<' .. s .. s", "pcall(cjson.decode, page)")]
    [LongInGate(DefaultCases = 4)]
    public void AStepThatEndsEarly_PaysItsWorstCaseOnlyInOldEntries(string setup, string body)
    {
        Assert.That(CostPerRound(setup, body), Is.LessThan(CostPerRound(setup, body, GroupVersion.ActualWork - 1) / 8));
    }

    /// <summary>Costs decide where a script stops, so they are part of the log's format.</summary>
    [Test]
    [LongInGate]
    public void EveryLuaFunction_HasItsRecordedCost()
    {
        using LocalExecutor node = new() { Now = 0 };
        string[] functions = node.Run("EVAL", """
            local names = {}
            for name, value in pairs(_G) do
              if type(value) == 'function' then names[#names + 1] = name end
              for field, f in pairs(type(value) == 'table' and name ~= '_G' and name ~= 'server' and value or {}) do
                if type(f) == 'function' then names[#names + 1] = name .. '.' .. field end
              end
            end
            return table.concat(names, ' ')
            """, "0").AsString.Split(' ');
        string path = SourceTree.PathOf("Redis.Server.Tests", "Engine", "Scripting", "costs.txt");
        string[][] rows = [.. File.ReadLines(path).Where(line => line[0] != '#').Select(line => line.Split(' ', 3))];

        using (Assert.EnterMultipleScope())
        {
            Assert.That(rows.Select(row => row[1]).Distinct(), Is.EquivalentTo(functions));
            foreach (string[] row in rows)
            {
                string setup = $"local f, a, b, c, d = {row[1]}, {row[2]} local n = select('#', {row[2]})";
                Assert.That(CostPerRound(node, setup, "pcall(f, unpack({a, b, c, d}, 1, n))", rounds: 200),
                    Is.EqualTo(int.Parse(row[0], CultureInfo.InvariantCulture)).Within(1), $"{row[1]} {row[2]}");
            }
        }
    }

    [Test]
    [Category("Long")]
    public void AMillionNumbers_AreSortedWithinTheDefaultLimits()
    {
        using LocalExecutor node = new();
        Assert.That(node.Run("EVAL", "local t = {} for i = 1, 1e6 do t[i] = math.random() end table.sort(t) return #t",
            "0").AsString, Is.EqualTo("1000000"));
    }

    [TestCase(GroupVersion.ScriptCosts - 1, false, 200_000_000)]
    [TestCase(GroupVersion.ScriptCosts - 1, true, ScriptLimits.DefaultInstructions)]
    [TestCase(GroupVersion.ScriptCosts, false, ScriptLimits.DefaultInstructions)]
    public void AnOldEntry_KeepsItsDefaultLimit(int version, bool hasHeader, long instructions)
    {
        // A release with other defaults has written headers that state today's.
        byte[] header = new byte[hasHeader ? LimitsPayload.LengthOf(default) : 0];
        if (hasHeader)
            LimitsPayload.Write(header, ScriptLimits.Default, default);

        CommandRunner engine = new(EngineState.Create());
        CurrentRequest? request = engine.Prepare((byte[])[.. header, .. "*1\r\n$6\r\nDBSIZE\r\n"u8]).Circumstances;
        Assert.That(request.GetValueOrDefault().ScriptLimitsIn(version).Instructions, Is.EqualTo(instructions));
    }

    [TestCase("setmetatable(t, {__call = t}) t()", "attempt to call")]
    [TestCase("local mt = {} setmetatable(t, mt) rawset(mt, '__' .. 'call', t) return t(1, 2)", "attempt to call")]
    [TestCase("setmetatable(t, {__call = setmetatable({}, {__call = t})}) error(select(2, pcall(t)))",
        "attempt to call")]
    [TestCase("setmetatable(t, {__call = t, __add = t}) return t + 1", "attempt to call")]
    [TestCase("setmetatable(t, {__call = t}) coroutine.wrap(function() for _ in t do end end)()", "attempt to call")]
    [TestCase("setmetatable(t, {__call = t}) error(select(2, coroutine.resume(coroutine.create(function() t() end))))",
        "attempt to call")]
    [TestCase("setmetatable(t, {__call = t}) while true do pcall(t) end", "script-max-instructions")]
    [TestCase("setmetatable(t, {__mod = function(a, b) return a % b end}) return t % 1", "stack overflow")]
    [TestCase("setmetatable(t, {__index = t}) return t.x", "chain too long")]
    [TestCase("setmetatable(t, {__index = function(_, k) return t[k] end}) return t.x", "stack overflow")]
    [TestCase("local function f() return 1 + f() end f()", "stack overflow")]
    [TestCase("local function f() string.gsub('a', 'a', f) end f()", "stack overflow")]
    [TestCase("local function f() table.sort({1, 2}, f) end f()", "stack overflow")]
    [TestCase("local function f() coroutine.wrap(f)() end f()", "stack overflow")]
    [TestCase("local function f() assert(pcall(f)) end f()", "stack overflow")]
    [TestCase("cjson.encode_max_depth(2e9) t[1] = t return cjson.encode(t)", "excessive nesting (4001)")]
    [TestCase("cjson.decode_max_depth(2e9) return cjson.decode(('['):rep(1e6))",
        "too many nested data structures (4001)")]
    [TestCase("return cmsgpack.unpack(('\\145'):rep(1e6))", "Bad data format")]
    [TestCase("return ('a'):rep(999):match(('a?'):rep(999))", "pattern too complex")]
    [TestCase("assert(loadstring('return ' .. ('('):rep(1e5)))", "too many syntax levels")]
    [TestCase("assert(loadstring(('do '):rep(1e5)))", "too many syntax levels")]
    [TestCase("assert(loadstring('return 1' .. ('%1'):rep(1e4)))", "overflow")]
    [LongInGate(DefaultCases = 2)]
    [Category("Threads")]
    public async Task ARecursion_EndsWithAnError(string script, string error)
    {
        const int serverStackBytes = 8 << 20; // as in Redis.Server.csproj; the test runner's threads may have less
        Task<(string, string)> replies = new(() =>
        {
            using LocalExecutor node = new() { ScriptInstructions = 40_000_000 };
            return (node.Run("EVAL", "local t = {} " + script, "0").AsString,
                node.Run("EVAL", "return setmetatable({}, {__call = function() return 1 end})()", "0").AsString);
        });
        new Thread(() => replies.RunSynchronously(), serverStackBytes).Start();

        (string failed, string next) = await replies;
        Assert.That(failed, Does.Contain(error));
        Assert.That(next, Is.EqualTo("1"));
    }

    [TestCase("for i = 1, 200 do local garbage = kept .. i end")]
    [TestCase("for i = 1, 200 do local garbage = kept:upper() end")]
    [TestCase("for i = 1, 200 do cjson.encode{kept} end")]
    [TestCase("for i = 1, 200 do redis.call('echo', kept) end")]
    [TestCase("for i = 1, 300000 do local garbage = {i} end")]
    [TestCase("for i = 1, 300000 do local garbage = 'short' .. i end")]
    [LongInGate(DefaultCases = 1)]
    public void Garbage_IsCollectedWhileAScriptRuns(string script)
    {
        using LocalExecutor node = new() { ScriptMemory = 4 << 20 };
        long most = 0;
        node.Scripts.Monitor.Host = new ScriptedVerdicts(() =>
        {
            most = Math.Max(most, node.Scripts.EngineBytes);
            return node.Scripts.Monitor.LocalVerdict;
        });
        Assert.That(node.Run("EVAL", $"local kept = string.rep('x', 800000) {script} return 1", "0").AsString,
            Is.EqualTo("1"));
        Assert.That(most, Is.InRange(1, 8 << 20));
    }

    /// <summary>One instruction or call would pass the limit many times over, and pcall does not help.</summary>
    [TestCase("local x = s..s..s..s..s..s..s..s..s..s..s..s")]
    [TestCase("table.concat{s, s, s, s, s, s, s, s, s, s, s, s}")]
    [TestCase("s:match('((((((((((((.*))))))))))))')")]
    [TestCase("cjson.decode('[' .. ('{},'):rep(300000) .. '1]')")]
    [TestCase("cmsgpack.unpack('\\221\\0\\9\\0\\0' .. ('\\144'):rep(600000))")]
    [TestCase("local t = {} for i = 1, 1e6 do t[i] = i end")]
    public void ALargeResult_StopsTheScriptAtOnce(string code)
    {
        using LocalExecutor node = new() { ScriptMemory = 4 << 20 };
        string script = $"local s = ('x'):rep(900000) pcall(function() {code} end) redis.call('set', 'k', 1)";
        Assert.That(node.Run("EVAL", script, "0").AsString, Does.Contain("script-max-memory"));
        Assert.That(node.Run("GET", "k").IsNull);
    }

    [Test]
    [Category("Long")]
    public void AReply_OfFewTablesThatShareEachOther_IsRefused()
    {
        using LocalExecutor node = new();
        Assert.That(node.Run("EVAL", "local t = {} for i = 1, 1e5 do t[i] = 1 end for i = 1, 1e5 do t[i] = nil end "
            + "t = {map = t} for i = 1, 60 do t = {t, t} end return t", "0").AsString, Does.Contain("is too large"));
    }

    /// <summary>The default limit of 256 MB would end a small member.</summary>
    [TestCase("local s = 'x' while true do s = s .. s end", 0, "script-max-memory")]
    [TestCase("return #string.rep('x', 15e6)", 0, "the result is too large")]
    [TestCase("do end ", 300_000, "OOM")]
    public void TheSmallestMember_LimitsAScript(string script, int repeats, string error)
    {
        using LocalExecutor node = new();
        node.Budget.Members.SetMembers([1]);
        node.ApplyPayload((byte[])[EntryPayload.MemberMemory, .. GroupMemory.Encode(1, 64 << 20)]);
        Assert.That(node.Run("EVAL", string.Concat(Enumerable.Repeat(script, repeats + 1)), "0").AsString,
            Does.Contain(error).And.Not.Contain($"{ScriptLimits.DefaultMemory}"));
    }

    [Test]
    public void AStoppedCoroutine_StopsItsScript()
    {
        using LocalExecutor node = new() { ScriptInstructions = 1_000_000 };
        node.Run("EVAL", "coroutine.wrap(function() while true do end end)() redis.call('set', 'k', 1)", "0");
        Assert.That(node.Run("GET", "k").IsNull);
    }

    private static double CostPerRound(string setup, string body, int version = GroupVersion.Newest)
    {
        using LocalExecutor node = new() { Now = 0, Version = version };
        return CostPerRound(node, setup, body, rounds: 20000);
    }

    /// <summary>Repeats the body until it has cost two million instructions, by the script's own clock.</summary>
    private static double CostPerRound(LocalExecutor node, string setup, string body, int rounds)
    {
        Reply reply = node.Run("EVAL", $"""
            {Setup}{setup}
            local function measure(...)
              local start, rounds = os.clock(), 0
              while os.clock() - start < 0.02 and rounds < {rounds} do
                for round = 1, rounds + 1 do {body} end
                rounds = 2 * rounds + 1
              end
              return tostring((os.clock() - start) * 1e8 / rounds)
            end
            return measure(unpack(t, 1, 7000))
            """, "0");
        return double.TryParse(reply.AsString, CultureInfo.InvariantCulture, out double cost)
            ? cost : throw new AssertionException(reply.AsString);
    }
}
