using NUnit.Framework;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>An endless script is stopped whatever it does to prevent that, and the next script is unaffected.</summary>
[TestFixture]
internal sealed class ScriptLimitTests
{
    [TestCase("while true do end")]
    [TestCase("pcall(function() while true do end end) while true do end")]
    [TestCase("while true do pcall(error) end")]
    [TestCase("while true do coroutine.wrap(function() while true do end end)() end")]
    [TestCase("return string.find(string.rep('a', 100000), '.-.-.-.-.-b')")]
    [TestCase("local function f() return f() end f()")]
    [TestCase("while true do redis.call('get', 'k') end")]
    [TestCase("table.sort({1, 2, 3}, function() while true do end end)")]
    [TestCase("string.gsub('abc', '.', function() while true do end end)")]
    [TestCase("setmetatable({}, {__index = function() while true do end end}).x = nil return setmetatable({}, {__index = function() while true do end end}).y")]
    public void AnEndlessScript_IsStopped(string script)
    {
        using LocalExecutor local = new() { ScriptInstructions = 3_000_000 };
        Assert.That(local.Run("EVAL", script, "0").AsString,
            Does.StartWith("ERR Script stopped after 3000000 instructions (script-max-instructions)."));
        Assert.That(local.Run("EVAL", "return 1", "0").AsString, Is.EqualTo("1"));
    }

    [TestCase("local t = {} for i = 1, 5 do t[i] = t end return t",
        "ERR the reply of the script contains itself or is too large")]
    [TestCase("local t = {} for i = 1, 5 do t[i] = t end return cmsgpack.pack(t)", "the result is too large")]
    [TestCase("local t = {1} for i = 1, 60 do t = {t, t} end return cjson.encode(t)", "the result is too large")]
    public void SelfReferencingValues_Terminate(string script, string error)
    {
        using LocalExecutor local = new() { ScriptInstructions = 3_000_000 };
        Assert.That(local.Run("EVAL", script, "0").AsString,
            Does.Contain(error).Or.Contain("stopped after 3000000 instructions"));
        Assert.That(local.Run("EVAL", "return 1", "0").AsString, Is.EqualTo("1"));
    }

    [TestCase("local s = 'x' while true do s = s .. s end")]
    [TestCase("local t = {} for i = 1, 1e9 do t[i] = {i} end")]
    [TestCase("return string.rep('x', 1e10)")]
    [TestCase("local t = {} while true do t[#t + 1] = string.rep('x', 1e6) .. #t end")]
    [Category("Long")]
    public void AScriptThatTakesAllMemory_Fails(string script)
    {
        using LocalExecutor local = new();
        Assert.That(local.Run("EVAL", script, "0").AsString,
            Does.Contain("not enough memory").Or.Contain("resulting string too large"));
        Assert.That(local.Run("EVAL", "return 1", "0").AsString, Is.EqualTo("1"));
    }

    /// <summary>
    /// A script's input and output are buffered outside Lua's heap, and have the same limit as that heap.
    /// </summary>
    [TestCase("return #redis.call('lrange', 'long', 0, -1)",
        "the reply to 'lrange' is longer than the 1048576 bytes that the script may hold")]
    [TestCase("return redis.pcall('mget', unpack(KEYS))",
        "the reply to 'mget' is longer than the 1048576 bytes that the script may hold")]
    [TestCase("local s = string.rep('x', 100000) return redis.call('del', s, s, s, s, s, s, s, s, s, s, s)",
        "the arguments are longer than the 1048576 bytes")]
    [TestCase("local s = string.rep('x', 100000) return cjson.encode({s, s, s, s, s, s, s, s, s, s, s})",
        "the result is too large")]
    [TestCase("local s = string.rep('x', 100000) return cmsgpack.pack({s, s, s, s, s, s, s, s, s, s, s})",
        "the result is too large")]
    [TestCase("local s = string.rep('x', 400000) return struct.pack('sss', s, s, s)", "the result is too large")]
    [TestCase("return string.gsub(string.rep('x', 2000), 'x', string.rep('y', 2000))", "the result is too large")]
    [TestCase("return string.rep('x', 2000000)", "the result is too large")]
    public void BufferedInputAndOutput_AreLimited(string script, string error)
    {
        using LocalExecutor local = new() { ScriptMemory = 1 << 20 };
        local.Run("SET", "large", new string('x', 100_000));
        local.Run(["RPUSH", "long", .. Enumerable.Repeat(new string('x', 1000), 1100)]);
        Assert.That(local.Run(["EVAL", script, "12", .. Enumerable.Repeat("large", 12)]).AsString, Does.Contain(error));
        Assert.That(local.Run("EVAL", "return #redis.call('get', 'large') + #redis.call('lrange', 'long', 0, 900)",
            "0").AsString, Is.EqualTo("100901"));
    }

    [Test]
    public void TheLeader_DecidesWhenAScriptIsOutOfMemory()
    {
        using LocalExecutor local = new() { IsOutOfMemory = true };
        Assert.That(local.Run("EVAL", "return redis.call('set', 'k', 'v')", "0").AsString,
            Does.StartWith("OOM command not allowed when used memory > 'maxmemory'."));
        Assert.That(local.Run("EVAL", "return redis.call('get', 'k')", "0").IsNull);
        Assert.That(local.Run("EVAL", "redis.call('del', 'k') return redis.call('set', 'k', 'v')", "0").AsString,
            Is.EqualTo("OK"));
        Assert.That(local.Run("EVAL", "#!lua\nreturn 1", "0").AsString,
            Is.EqualTo("OOM command not allowed when used memory > 'maxmemory'."));
        Assert.That(local.Run("EVAL", "#!lua flags=allow-oom\nreturn redis.call('set', 'k', 'v')", "0").AsString,
            Is.EqualTo("OK"));
        Assert.That(local.Run("EVAL", "#!lua flags=no-writes\nreturn redis.call('get', 'k')", "0").AsString,
            Is.EqualTo("v"));
    }
}
