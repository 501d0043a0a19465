using NUnit.Framework;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>What next does with a key that was removed from its table, before and after a garbage collection.</summary>
internal sealed class RemovedKeyTests
{
    private const string Short = "item";
    private const string Long = "a prefix that makes the keys too long to be interned ";

    // The second collection is Lua's own, after the allocator has refused a block.
    private const string Collect = "for i = 1, 300 do local garbage = string.rep('x', 4000) .. i end";
    private const string Exhaust = "do local s = ('x'):rep(1000000) local a = s .. s a = nil a = {s .. s .. s} end";

    // Many surviving objects change the collector's mode.
    private const string Crowd = "local crowd = {} for i = 1, 12000 do crowd[i] = {} end " + Collect;

    [Test]
    public void AKeyThatIsBuiltAgain_GivesTheSameOnEveryNode(
        [Values(Short, Long)] string prefix, [Values(Collect, Exhaust, Crowd)] string collect)
    {
        string script = $$"""
            local t, seen = {}, {}
            for i = 1, 50 do t[ARGV[1] .. i] = i end
            for i = 1, 50, 2 do t[ARGV[1] .. i] = nil end
            {{collect}}
            for i = 1, 200 do seen[i] = tostring((select(2, pcall(next, t, ARGV[1] .. i % 50)))) end
            return seen
            """;
        using LocalExecutor fresh = Create(), used = Create();
        used.Run("EVAL", $"return {{{string.Join(',', Enumerable.Range(1, 30).Select(i => $"'{prefix}{i}'"))}}}", "0");

        string[] expected = [.. fresh.Run("EVAL", script, "0", prefix).Elements.Select(one => one.AsString)];

        Assert.That(used.Run("EVAL", script, "0", prefix).Elements.Select(one => one.AsString), Is.EqualTo(expected));
        Assert.That(expected.Count(one => one.Contains("invalid key", StringComparison.Ordinal)),
            Is.EqualTo(prefix == Short ? 4 : 104), "the key 0 never existed, and long ones are forgotten");
    }

    [Test]
    public void ClearingFieldsDuringATraversal_VisitsEachOnce([Values(Short, Long)] string prefix,
        [Values("for k, v in pairs(t) do", "local k, v while true do k, v = next(t, k) if not k then break end")]
        string loop, [Values(Collect, Exhaust)] string collect)
    {
        using LocalExecutor node = Create();
        Assert.That(node.Run("EVAL", $$"""
            local t, sum = {}, 0
            for i = 1, 10 do t[ARGV[1] .. i] = i end
            {{loop}} t[k] = nil {{collect}} sum = sum + v end
            for i = 1, 3 do t[ARGV[1] .. i] = 100 end
            for _, v in pairs(t) do sum = sum + v end
            return sum
            """, "0", prefix).AsString, Is.EqualTo("355"));
    }

    [Test]
    public void RemovedLongKeys_TakeNoMemory()
    {
        using LocalExecutor node = Create();
        Assert.That(node.Run("EVAL", """
            local tables = {}
            for i = 1, 200 do
              local key = string.rep('k', 100000) .. i
              tables[i] = {[key] = true}
              tables[i][key] = nil
            end
            return #tables
            """, "0").AsString, Is.EqualTo("200"));
        Assert.That(node.Scripts.EngineBytes, Is.LessThan(4 << 20));
    }

    [Test]
    public void AScriptThatRunsOutOfMemory_LeavesTheStateSound()
    {
        using LocalExecutor node = Create();
        string fill = $"KEYS.a = 1 KEYS['{Long}' .. 1] = 1 KEYS.a = nil KEYS['{Long}' .. 1] = nil ";
        Assert.That(node.Run("EVAL", fill + "local s = ('x'):rep(3000000) return #s:upper()", "0").AsString,
            Does.Contain("not enough memory"));
        Assert.That(node.Run("EVAL", fill + Collect + " return next(KEYS) == nil", "0").AsString, Is.EqualTo("1"));
    }

    private static LocalExecutor Create() => new() { Now = 1, ScriptMemory = 4 << 20 };
}
