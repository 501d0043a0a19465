using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using LoneEngine = Redis.Server.Tests.Engine.Memory.MemoryBudgetTests.Replica;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>Names that are ordinary in Lua 5.1, but that Lua 5.4 or the translator reserve.</summary>
internal sealed class ReservedNameTests
{
    private const int Earlier = GroupVersion.IsolatedScripts - 1;
    private const string Shadowing = "local t = {goto = 1} function t.goto() end return type(t.goto)";

    [TestCase("local t = {NAME = function(self, x) return self.n + x end, n = 1} return t:NAME(2)", "3")]
    [TestCase("local t = {} function t.NAME() return 3 end return t.NAME()", "3")]
    [TestCase("local t = {n = 3} function t:NAME() return self.n end return t['NAME'](t)", "3")]
    [TestCase("local t = {NAME = {}} function t.NAME.f() return 3 end return t.NAME.f()", "3")]
    [TestCase("local NAME = {} function NAME:NAME(s) return s end return NAME.NAME(NAME, 3)", "3")]
    [TestCase("return loadstring('return (...):NAME{}')({NAME = function() return 3 end})", "3")]
    [TestCase("local t = {} t:NAME()", "attempt to call method 'NAME' (a nil value)")]
    public void AMethod_IsTheFieldOfItsName(string script, string expected)
    {
        using LocalExecutor node = new();
        foreach (string name in (string[])["goto", "_ENV", "_ENVc"])
        {
            Assert.That(node.Run("EVAL", script.Replace("NAME", name, StringComparison.Ordinal), "0").AsString,
                Does.Contain(expected.Replace("NAME", name, StringComparison.Ordinal)).And.Not.Contain("compiling"));
        }
    }

    [TestCase("return goto", "nonexistent global variable 'goto'")]
    [TestCase("local goto goto()", "attempt to call local 'goto'")]
    public void AnError_NamesTheVariable(string script, string expected)
    {
        using LocalExecutor node = new();
        Assert.That(node.Run("EVAL", script, "0").AsString, Does.Contain(expected));
    }

    [Test]
    public void CodeThatWasLoadedEarlier_FollowsTheVersionOfTheEntry([Values] bool restarts)
    {
        using LoneEngine node = new();
        node.Context.Version = Earlier;
        node.Run(new Request("FUNCTION", "LOAD",
            $"#!lua name=l\nredis.register_function('f', function() {Shadowing} end)"));
        string digest = node.Run(new Request("SCRIPT", "LOAD", Shadowing))[^40..];
        foreach ((int version, string expected) in ((int, string)[])[(Earlier, "number"), (Earlier + 1, "function")])
        {
            node.Context.Version = version;
            if (restarts)
                node.Reload();

            Assert.That(node.Run("FCALL f 0"), Does.EndWith(expected));
            Assert.That(node.Run($"EVALSHA {digest} 0"), Does.EndWith(expected));
        }
    }

    /// <summary>By the newer rules, the first library registers another function, and the second fails.</summary>
    [TestCase("redis.register_function{function_name = t.goto == 1 and 'old' or 'new', callback = function() end, "
        + "flags = {'no-writes'}, description = 'caf\\233'}")]
    [TestCase("local n = t.goto + 1 redis.register_function('old', function() end)")]
    public void ALibraryThatWasLoadedEarlier_KeepsItsFunctions(string code)
    {
        using LoneEngine steady = new(), restarted = new();
        foreach (LoneEngine node in (LoneEngine[])[steady, restarted])
        {
            node.Context.Version = Earlier;
            node.Run(new Request("FUNCTION", "LOAD",
                $"#!lua name=l\nlocal t = {{goto = 1}} function t.goto() end {code}"));
        }

        restarted.Reload();
        steady.Context.Version = restarted.Context.Version = GroupVersion.IsolatedScripts;
        restarted.Reload();
        Assert.That(steady.Run("FUNCTION LIST"), Does.Contain("old").And.EqualTo(restarted.Run("FUNCTION LIST")));
        Assert.That(restarted.Run("FCALL old 0"), Is.EqualTo(steady.Run("FCALL old 0")));
        Assert.That(SavedBy(restarted), Is.EqualTo(SavedBy(steady)));

        using LocalExecutor other = new();
        other.Run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)");
        Assert.That(steady.Run(new Request("FUNCTION", "RESTORE", other.Run("FUNCTION", "DUMP").AsString)),
            Does.Contain("already exists"));
        Assert.That(steady.Run("FUNCTION LIST"), Is.EqualTo(restarted.Run("FUNCTION LIST")), "after the rollback");
    }

    [Test]
    public void ALibraryInAFileOfRedis_LoadsBeforeTheVersionIsRaised()
    {
        using LocalExecutor node = new() { Version = GroupVersion.Oldest };
        RdbExtras file = [];
        file.Functions.Add([.. "#!lua name=l\nlocal t = {goto = function() return 'f' end} "u8,
            .. "redis.register_function(t:goto(), function() return 3 end)"u8]);

        node.Scripts.Libraries.Restore(file);

        node.Version = GroupVersion.Newest;
        Assert.That(node.Run("FCALL", "f", "0").AsString, Is.EqualTo("3"));
    }

    [Test]
    public void TheListOfFunctions_IsNotSavedForEarlierReleases_AndMustBeWhole()
    {
        using LoneEngine node = new();
        node.Run(new Request("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"));
        RdbExtras damaged = new() { { "raft-functions", SavedBy(node)![..^1] } };

        node.Context.Version = Earlier;

        Assert.That(SavedBy(node), Is.Null);
        Assert.Throws<FormatException>(() => Scripts.Of(node.Context).Libraries.Restore(damaged));
    }

    private static byte[]? SavedBy(LoneEngine node)
    {
        RdbExtras extras = [];
        Scripts.Of(node.Context).Libraries.Save(extras);
        return extras.Find("raft-functions");
    }
}
