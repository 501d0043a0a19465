using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Engine.Memory;

namespace Redis.Server.Tests.Engine.Scripting;

internal sealed class LibraryCounterTests
{
    private const string Counter = "local n = 0 F n = n + 1 return n end)";

    [TestCase(Counter, "n")]
    [TestCase("local n = 9 F n = n - 1 return n end)", "n")]
    [TestCase("local n = 0 F n = 1 + n return n end)", "n")]
    [TestCase("local a, n = 0, 0 F n = (n + 1) % 10 return n end)", "n")]
    [TestCase("local n F n = (n or 0) + 1 return n end)", "n")]
    [TestCase("local n = 0 F if a[1] then n = n + a[1] end return n end)", "n")]
    [TestCase("local n = 0 F for i = 1, 2 do n = n + 1 end return n end)", "n")]
    [TestCase("local s = {n = 0} F s.n = s.n + 1 return s.n end)", "s.n")]
    [TestCase("local n = 0 local function id() n = n + 1 return n end F return id() end)", "n")]
    [TestCase("local n, m = 0, {} function m.id() n = n + 1 return n end F return m.id() end)", "n")]
    [TestCase("local n = 0 local function f() n = n + 1 return n end redis.register_function('f', f)", "n")]
    [TestCase("local n = 0 redis.register_function{function_name = 'f', callback = function() C end}", "n")]
    [TestCase("local n = 0 local function f() C end redis.register_function{function_name = 'f', callback = f}", "n")]
    [TestCase("local n = 0 local function add(f) redis.register_function('f', f) end add(function() C end)", "n")]
    [TestCase("local n = 0 local function new() return function() C end end redis.register_function('f', new())", "n")]
    [TestCase("local n = 0 local function f() C end local t = {f = f} redis.register_function('f', t.f)", "n")]
    [TestCase("local n = 0 local function f() C end local t = {f = f} redis.register_function('f', t['f'])", "n")]
    [TestCase("local n = 0 local function id() C end local t = {id = id} F return t[a[1]]() end)", "n")]
    [TestCase("local n = 0 local function id() C end local t = {id = id} F return t.id() end)", "n")]
    [TestCase("local n = 0 F return (function() C end)() end)", "n")]
    [TestCase("local n = 0 F return pcall(function() C end) end)", "n")]
    [TestCase("local n = 0 local function run(f) return f() end F return run(function() C end) end)", "n")]
    [TestCase("local n = 0 local function get() return n end F n = n + 1 return get() end)", "n")]
    public void ALibraryThatCounts_IsRefused(string code, string variable)
    {
        using MemoryBudgetTests.Replica node = new();

        Assert.That(Load(node, code), Does.StartWith($"-ERR A function counts in the library's variable '{variable}'"));
        Assert.That(node.Run("FCALL f 0"), Is.EqualTo("-ERR Function not found"));
    }

    [TestCase("local n F n = 0 for i = 1, 2 do n = n + 1 end return n end)")]
    [TestCase("local n, m F n, m = 0, 0 n = n + 1 m = m + 1 return n + m end)")]
    [TestCase("local n local function reset() n = 1 end F reset() n = n + 1 return n end)")]
    [TestCase("local s = {} local function reset(t) t.n = 1 end F reset(s) s.n = s.n + 1 return s.n end)")]
    [TestCase("local s = {} function s:reset() self.n = 1 end F s:reset() s.n = s.n + 1 return s.n end)")]
    [TestCase("local s F s = {n = 1} s.n = s.n + 1 return s.n end)")]
    [TestCase("local n = 1 F n = n + 1 local depth = n n = n - 1 return depth end)")]
    [TestCase("local n F n = n or 2 return n end)")]
    [TestCase("local t, n = nil, 1 F if not t then t = {} n = n + 1 end return n end)")]
    [TestCase("local t, n = nil, 1 local function fill() n = n + 1 return {} end F t = t or fill() return n end)")]
    [TestCase("local t, n = {}, 1 F if t.x then return t.x end n = n + 1 t.x = n return n end)")]
    [TestCase("local n = 0 local function id() n = n + 1 return n end local a, b = id(), id() F return b end)")]
    [TestCase("local n = 0 for i = 1, 2 do n = n + 1 end F return n end)")]
    [TestCase("local n = 0 F local n = 1 n = n + 1 return n end)")]
    [TestCase("local n = 0 local function up(n) n = n + 1 return n end F return up(1) end)")]
    [TestCase("local n = 1 F local t = {n = n + 1} return t.n end)")]
    [TestCase("local n = 1 F local t = {{}} t[1].n = n + 1 return t[1].n end)")]
    public void OtherVariables_GiveTheResultsOfRedis(string code)
    {
        using MemoryBudgetTests.Replica node = new();

        Assert.That(Load(node, code), Does.EndWith("\nlib"));
        Assert.That((node.Run("FCALL f 0"), node.Run("FCALL f 0")), Is.EqualTo((":2", ":2")));
    }

    [TestCase("local n = 1 local first = (function() C end)() F return n end)")]
    [TestCase("local n = 0 local text = ('ab'):gsub('.', function() n = n + 1 end) F return n end)")]
    [TestCase("local n = 0 local function twice(f) f() f() end twice(function() C end) F return n end)")]
    [TestCase("local n = 0 local function up() C end local function twice(f) f() f() end twice(up) F return n end)")]
    [TestCase("local n = 0 local function id() C end local a, b = id(), id() F local t = {id = b} return t.id end)")]
    [TestCase("local n = 0 local function id() C end local a, b = id(), id() F local id = b return id end)")]
    [TestCase("local n = 0 local function id() C end local m = {id = id} local a, b = m.id(), id() F return b end)")]
    [TestCase("local n = 0 F n = n + 1 return 2 end)")]
    [TestCase("local s = {calls = 0, size = 2} F s.calls = s.calls + 1 return s.size end)")]
    [TestCase("local n = 2 local first = n F n = n + 1 return first end)")]
    public void AHarmlessCounter_IsRefusedOnlyInOlderEntries(string code)
    {
        using MemoryBudgetTests.Replica node = new();
        node.Context.Version = GroupVersion.HarmlessCounters - 1;
        Assert.That(Load(node, code), Does.StartWith("-ERR A function counts"));
        node.Context.Version = GroupVersion.HarmlessCounters;

        Assert.That(Load(node, code), Does.EndWith("\nlib"));
        Assert.That((node.Run("FCALL f 0"), node.Run("FCALL f 0")), Is.EqualTo((":2", ":2")));
    }

    [TestCase("end end")]
    [TestCase(") ] } (")]
    [TestCase("local n F n =")]
    [TestCase("local n F n = (")]
    [TestCase("function")]
    [TestCase("local n = 'open")]
    public void BrokenCode_GetsTheErrorOfTheCompiler(string code)
    {
        using MemoryBudgetTests.Replica node = new();

        Assert.That(Load(node, code), Does.StartWith("-ERR Error compiling function"));
    }

    [Test]
    public void AStoredCounter_SurvivesSnapshotsDumpsAndReloads()
    {
        using MemoryBudgetTests.Replica node = new();
        node.Context.Version = GroupVersion.LibraryVariables - 1;
        Assert.That(Load(node, Counter), Does.EndWith("\nlib"));
        node.Context.Version = GroupVersion.LibraryVariables;

        node.Reload();
        Assert.That(Load(node, Counter), Does.EndWith("\nlib"));
        node.Run("FUNCTION DUMP");
        string dump = Reply.TryRead(node.Context.Reply.Written, out _)!.AsString;

        Assert.That(node.Run(new Request("FUNCTION", "RESTORE", dump, "FLUSH")), Is.EqualTo("+OK"));
        Assert.That(node.Run("FCALL f 0"), Is.EqualTo(":1"));
    }

    // F begins the function f, and C counts.
    private static string Load(MemoryBudgetTests.Replica node, string code)
    {
        code = code.Replace(" F ", " redis.register_function('f', function(k, a) ", StringComparison.Ordinal);
        code = code.Replace(" C ", " n = n + 1 return n ", StringComparison.Ordinal);
        return node.Run(new Request("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\n" + code));
    }
}
