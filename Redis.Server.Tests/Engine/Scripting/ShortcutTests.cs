using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting.Libraries;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>The fast paths of scripts give the results of the general ones, and old entries keep their cost.</summary>
[TestFixture]
internal sealed class ShortcutTests
{
    private const string Endless = """
        while true do
          local n, t = redis.call('incr', 'n'), {}
          table.insert(t, tostring(math.max(math.floor(n / 3), tonumber('2.5') + '1')))
          cjson.encode{string.format('%s:%d', table.concat(t), n):sub(2):match('%d+'), pcall(redis.call)}
        end
        """;

    [Test]
    [LongInGate(DefaultCases = 4)]
    public void AShortcut_AnswersAsThePrelude(
        [Values("tostring", "tonumber", "math.floor", "math.ceil", "math.abs", "math.min", "math.max", "string.sub",
            "string.format", "table.concat", "table.insert", "function(a, b) return a + b, a - b, a * b, a / b end",
            "bit.tobit", "bit.bnot", "bit.bswap", "bit.band", "bit.bor", "bit.bxor", "bit.lshift", "bit.rshift",
            "bit.arshift", "bit.rol", "bit.ror", "math.sqrt", "math.fmod", "string.len", "string.byte", "string.char",
            "table.remove", "select")]
        string function)
    {
        string script = $$$"""
            local f, results = {{{function}}}, {}
            local values = {0, -1 / math.huge, 2, -2.5, -0.5, 1e15, -1e300, 0/0, 1/0, '', '-0', '007', '-.25', '3.',
              '0x10', 'a\0b', '%s:%d%%', '%d%s', '%5s', '%', '%03d|%2X', '%x%06.2f', '%00d', false,
              string.rep('x', 4095), redis}
            local function value(i)
              if i == -1 then return {'a', 1.5, ''} end
              if i == -2 then return {'a', true} end
              if i == -3 then return setmetatable({}, {__tostring = function() return 'own' end, __newindex = {}}) end
              return values[i]
            end
            local function call(...) return {f(...)} end
            local function try(...)
              local ok, result = pcall(call, ...)
              local number = ok and type(result[1]) == 'number' and struct.pack('d', result[1])
              results[#results + 1] = cmsgpack.pack(result, number, type((...)) == 'table' and (...))
            end
            try()
            for a = -3, #values do
              try(value(a))
              for b = -3, #values do
                try(value(a), value(b))
                if f ~= table.insert and f ~= table.concat then try(value(a), value(b), value((a + b) % 12)) end
              end
            end
            return results
            """;
        using LocalExecutor node = new();
        string[] Run() => [.. node.Run("EVAL", script, "0").Elements.Select(result => result.AsString)];
        string[] fast = Run();
        node.Version = GroupVersion.ScriptShortcuts - 1;
        Assert.That(fast, Has.Length.GreaterThan(700).And.EqualTo(Run()));
    }

    [Test]
    public void Gsub_WithAFunctionOrATable_AnswersAsThePrelude()
    {
        const string Script = """
            local results = {}
            local replacements = {function(...) return table.concat({...}, '+') end, function() end, string.upper,
              function() return 1 / 3, 2 end, function() return {} end, function() return true end, math.floor,
              function() error('own') end, {a = 'A', [''] = '-', [2] = 2.5, b = false}, string, '%0%0'}
            local function try(...) local text, count = string.gsub(...) return text, count end
            for _, text in ipairs{'', 'a', 'ab ba', ' a  b ', 12} do
              for _, pattern in ipairs{'', '.', 'a*', '%a+', '(a)(b?)', '()', '^a', 'b$', '$', '%f[%a]', '[', '(a'} do
                for _, replacement in ipairs(replacements) do
                  results[#results + 1] = cmsgpack.pack(pcall(try, text, pattern, replacement))
                    .. cmsgpack.pack(pcall(string.gsub, text, pattern, replacement, #results % 4 - 1))
                end
              end
            end
            return results
            """;
        using LocalExecutor node = new();
        string[] Run() => [.. node.Run("EVAL", Script, "0").Elements.Select(result => result.AsString)];
        string[] fast = Run();
        node.Version = GroupVersion.ScriptCosts - 1;
        Assert.That(fast, Has.Length.EqualTo(660));
        Assert.That(fast, Is.EqualTo(Run()));
    }

    [TestCase("2^32, -2^2, 2^-2, 2^3^2, (2^3)^2, 10^0.3, 0^0, 9^999, 7 % 2^2, 2^3 % 5, 2^3 .. 2^4, ({5})[1^1]")]
    [TestCase("2\n^\n3, 2^3\n, 2^2^nil")]
    public void APowerOfLiterals_HasTheValueOfItsCall(string values)
    {
        using LocalExecutor node = new();
        string Run() => node.Run("EVAL", $"return cmsgpack.pack({values})", "0").AsString;
        string folded = Run();
        node.Version = GroupVersion.ScriptCosts - 1;
        Assert.That(folded, Is.EqualTo(Run()));
    }

    [TestCase("local x = redis.call('incr')")]
    [TestCase("\nreturn cjson.decode('[')")]
    [TestCase("return {pcall(string.find)}")]
    [TestCase("return {xpcall(function() cjson.decode('[') end, function(e) return e .. '!' end)}")]
    [TestCase("return {coroutine.resume(coroutine.create(function() struct.pack('?') end))}")]
    [TestCase("for _ in redis.call, 'nothing' do end")]
    [TestCase("return setmetatable({}, {__index = redis.call}).x")]
    [TestCase("table.sort({'a', 'b'}, redis.call)")]
    public void ADirectFunction_RaisesTheErrorOfItsWrapper(string script)
    {
        using LocalExecutor node = new();
        string direct = node.Run("EVAL", script, "0").ToString();
        node.Version = GroupVersion.ScriptShortcuts - 1;
        Assert.That(direct, Is.EqualTo(node.Run("EVAL", script, "0").ToString()));
    }

    [Test]
    public void LargeReplies_StopAScriptBeforeTheNextHook()
    {
        using LocalExecutor node = new() { ScriptMemory = 4 << 20 };
        node.Run("SET", "large", new string('x', 1 << 20));
        Reply reply = node.Run("EVAL",
            "local t = {} while true do t[redis.call('incr', 'n')] = redis.call('get', 'large') end", "0");
        Assert.That(reply.AsString, Does.Contain("not enough memory"));
        Assert.That(node.Run("GET", "n").AsString, Is.AnyOf("4", "5"), "collected garbage may make room for one");
    }

    /// <summary>The rounds without shortcuts are those of release 0.3.0.</summary>
    [TestCase(new byte[] { EntryPayload.Version, 4 }, "1213")]
    [TestCase(new byte[] { EntryPayload.Version, 5, 1 }, "2585")]
    [TestCase(new byte[] { EntryPayload.Version, 6, 1 }, "1305")]
    public void TheEntryThatRaisesTheVersion_DecidesWhereAScriptStops(byte[] entry, string rounds)
    {
        using LocalExecutor node = new() { ScriptInstructions = 1_000_000 };
        foreach (int version in (int[])[GroupVersion.Newest, GroupVersion.Redis88])
        {
            node.Version = version;
            node.Run("EVAL", "return 1", "0");
        }

        node.ApplyPayload(entry);
        node.Run("EVAL", Endless, "0");
        Assert.That(node.Run("GET", "n").AsString, Is.EqualTo(rounds));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AFunctionLibrary_ThatNeedsTheShortcuts_IsRestoredBeforeTheVersion([Values(5, 6)] int version)
    {
        // Until version 5, plain searches are charged by length, so they use most of the instructions in little time.
        string library = $"""
            #!lua name=costly
            local long = ('x'):rep(1000000)
            for i = 1, {(version == 5 ? 1500 : 2000)} do long:find('x', 1, true) end
            for i = 1, 20000 do ('%d%d%d%d'):format(i, i, i, i) end
            redis.register_function('f', function() return 7 end)
            """;
        using LocalExecutor node = new() { Version = version }, restarted = new() { Version = GroupVersion.Oldest };
        Assert.That(node.Run("FUNCTION", "LOAD", library).AsString, Is.EqualTo("costly"));
        Assert.That(restarted.Run("FUNCTION", "LOAD", library).AsString, Does.Contain("timeout"));
        RdbExtras extras = new();
        node.Scripts.Libraries.Save(extras);
        restarted.Scripts.Libraries.Restore(extras);
        Assert.That(restarted.Scripts.Libraries.FunctionCount, Is.EqualTo(1));

        restarted.ScriptInstructions = 1_000_000;
        restarted.Version = GroupVersion.ScriptShortcuts - 1;
        restarted.Run("EVAL", Endless, "0");
        Assert.That(restarted.Run("GET", "n").AsString, Is.EqualTo("1213"), "the shortcuts are off again");
    }

    [TestCase("local s = ('x'):rep(4000) .. '%d' for i = 1, 5000 do s:format(i) end return 'done'", "done")]
    [TestCase("return tostring(setmetatable({}, {__tostring = tostring}))", "script-max-instructions")]
    [LongInGate(DefaultCases = 1)]
    public void AScript_MeetsTheInstructionLimit_AsWithoutShortcuts(string script, string expected)
    {
        using LocalExecutor node = new() { ScriptInstructions = 10_000_000 };
        Assert.That(node.Run("EVAL", script, "0").AsString, Does.Contain(expected));
        node.Version = GroupVersion.ScriptShortcuts - 1;
        Assert.That(node.Run("EVAL", script, "0").AsString, Does.Contain(expected));
    }

    [Test]
    public void AnErrorHandler_IsStoppedAtTheLimit()
    {
        using LocalExecutor node = new() { ScriptInstructions = 1_000_000 };
        Reply reply = node.Run("EVAL",
            "xpcall(error, function() for i = 1, 2e6 do end redis.call('incr', 'n') end)", "0");
        Assert.That(reply.AsString, Does.Contain("script-max-instructions"));
        Assert.That(node.Run("TYPE", "n").AsString, Is.EqualTo("none"));
    }

    /// <summary>The scripts are finite, so that old entries can show that they still reach their write.</summary>
    [TestCase("unpack(slow, 1, 1)")]
    [TestCase("ipairs({})(slow, 0)")]
    [TestCase("local t = {1} for _ in ipairs(t) do setmetatable(t, getmetatable(slow)) end")]
    [TestCase("while true do pcall(unpack, slow, 1, 1) end")]
    [TestCase("unpack(setmetatable({}, {__index = function() pcall(work) end}), 1, 1)")]
    [TestCase("xpcall(function() unpack(slow, 1, 1) end, work)")]
    [TestCase("coroutine.wrap(function() unpack(slow, 1, 1) end)() while true do end")]
    [TestCase("deep(5000, function() for i = 1, 100 do pcall(redis.call) end end) write()")]
    [TestCase("deep(5000, function() for i = 1, 100 do xpcall(error, type) end end) write()")]
    [TestCase("tree(5, function(f, ...) coroutine.wrap(f)(...) end) write()")]
    [TestCase("tree(5, function(f, ...) coroutine.resume(coroutine.create(f), ...) end) write()")]
    public void HiddenWork_IsStoppedAtTheLimit_ExceptInOldEntries(string code)
    {
        string script = $$"""
            local function write() redis.call('set', 'k', 'v') end
            local function work() for i = 1, 2e5 do end write() end
            local function deep(n, f) if n == 0 then f() else deep(n - 1, f) end end
            local function tree(n, run) if n > 0 then for i = 1, 5 do run(tree, n - 1, run) end end end
            local slow = setmetatable({}, {__index = work})
            {{code}}
            """;
        using LocalExecutor node = new() { ScriptInstructions = 100_000 };
        Assert.That(node.Run("EVAL", script, "0").AsString, Does.Contain("script-max-instructions"));
        Assert.That(node.Run("GET", "k").IsNull);
        Assert.That(node.Run("EVAL", "for i = 1, 2e5 do end return 1", "0").AsString,
            Does.Contain("script-max-instructions"), "the next script has its hook");

        node.Version = GroupVersion.ScriptShortcuts - 1;
        node.Run("EVAL", script, "0");
        Assert.That(node.Run("GET", "k").AsString, Is.EqualTo("v"));
    }

    [TestCase("pcall(redis.call) local a, b = pcall(r) return b", "script-max-instructions")]
    [TestCase("local function f() end f = table.foreach return f({1}, r)", "user_script:2: stack overflow")]
    [LongInGate(DefaultCases = 1)]
    public void AnEndlessRecursion_Ends(string body, string expected)
    {
        using LocalExecutor node = new() { ScriptInstructions = 20_000_000 };
        Assert.That(node.Run("EVAL", $"local function r() {body} end\nr()", "0").AsString, Does.Contain(expected));
    }

    [Test]
    public void AnIteration_KeepsALibraryReadOnly([Values("pairs", "ipairs")] string function)
    {
        using LocalExecutor node = new();
        Reply reply = node.Run("EVAL_RO", $"local _, state = {function}(string) state.added = 1", "0");
        Assert.That(reply.AsString, Does.Contain("readonly table"));
    }

    [Test]
    public void PlainNumbers_AreFormattedAndParsedAsAllOthers()
    {
        Random random = new(1);
        byte[] buffer = new byte[Numbers.MaxDoubleLength];
        int parsed = 0;
        for (int i = 0; i < 50_000; i++)
        {
            double scale = Numbers.PowersOfTen[random.Next(19)] / 1e4;
            double value = random.Next(4) switch
            {
                0 => random.Next(-9999, 9999) / scale,
                1 => Math.ScaleB(random.Next(9999), -random.Next(20)),
                2 => BitConverter.Int64BitsToDouble(BitConverter.DoubleToInt64Bits(scale) + random.Next(-60, 9)),
                _ => (random.NextDouble() - 0.5) * scale,
            };
            int digits = Math.Min(random.Next(1, 28), 14);
            if (!FloatFormat.TryFormatPlain(value, digits, buffer, out int length))
                continue;
            string text = Encoding.ASCII.GetString(buffer, 0, length);
            Assert.That(text,
                Is.EqualTo(FloatFormat.Format($"%.{digits}g", value)).And.EqualTo(LuaNumbers.Format(value, digits)));
            if (!Numbers.TryParseShortDecimal(buffer.AsSpan(0, length), out double read))
                continue;
            Assert.That(read, Is.EqualTo(double.Parse(text, CultureInfo.InvariantCulture)));
            parsed++;
        }

        Assert.That(parsed, Is.GreaterThan(20_000));
    }
}
