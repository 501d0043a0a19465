using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Language;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// A function call runs only the parts of its library that it needs, and sees the same state as if the whole library
/// had run.
/// </summary>
[TestFixture]
internal sealed class LibraryPruningTests
{
    private const string Library = """
        local calls, log = 0, redis.log
        local limits = { most = 3, of = function(n) return n * 2 end } -- a table of its own
        local later
        local function double(n) return n * 2 end
        local function quadruple(n) return double(double(n)) end
        local module = { twice = double }
        function module.thrice(n) return n * 3 end
        module.base = 60 * (2 + 3)
        local alias = module
        alias.added = function() return 'added' end
        local text = [[
        redis.register_function('text', nil)
        ]]
        later = function(n) if n == 0 then return 'end' end return later(n - 1) end
        for i = 1, 2 do while true do redis.register_function('made' .. i, function() return i end) break end end
        redis.register_function('four', function(keys, args) return quadruple(args[1]) end)
        redis.register_function{function_name = 'module', flags = {'no-writes'}, callback = function(keys, args)
          return {module.twice(args[1]), module.thrice(args[1]), module.base, module.added()}
        end}
        redis.register_function('later', function() return later(3) end);redis.register_function('limits',
          function() return limits.of(limits.most) end) redis.register_function('text', function() return text end)
        redis.register_function('count', function() calls = calls + 1 return calls end)
        redis.register_function('fails', function()
          return nothing.there
        end)
        redis.register_function('writes', function(keys, args) return redis.call('APPEND', keys[1], args[1]) end)
        """;

    private static readonly string[] Functions =
        ["made1", "made2", "four", "module", "later", "limits", "text", "count", "fails", "writes"];

    [Test]
    public void Functions_SeeTheSameStateAsWithTheWholeLibrary()
    {
        Assert.That(Answers(GroupVersion.LibraryParts), Is.EqualTo(Answers(GroupVersion.LibraryParts - 1)));
    }

    [Test]
    public void WhatAFunction_DoesNotUseIsLeftOut()
    {
        string part = LibraryPart.Extract(Library, "four")!;
        Assert.Multiple(() =>
        {
            Assert.That(part, Does.Contain("double(double(n))"));
            Assert.That(part, Does.Contain("local function double"));
            Assert.That(part, Does.Contain("alias.added"), "it may be about any table");
            foreach (string other in new[] { "limits", "later", "nothing", "[[", "'module'", "'count'" })
                Assert.That(part, Does.Not.Contain(other));
            Assert.That(part.Split('\n'), Has.Length.EqualTo(Library.Split('\n').Length), "errors name lines");
        });
    }

    [TestCase("local redis = redis\nlocal x = 1\nredis.register_function('f', function() end)")]
    [TestCase("redis.register_function('f', function() end)")]
    public void ALibraryOfWhichNothingCanBeLeftOut_RunsAsItIs(string code) =>
        Assert.That(LibraryPart.Extract(code, "f"), Is.Null);

    [Test]
    public void ACall_CostsTheSameInALargeLibrary()
    {
        using LocalExecutor node = new() { ScriptInstructions = 10_000 };
        node.Run("FUNCTION", "LOAD", "#!lua name=large\n" + string.Concat(Enumerable.Range(0, 2000).Select(i =>
            $"redis.register_function('f{i}', function() return {i} end)\n")));
        Assert.That(node.Run("FCALL", "f1234", "0").AsString, Is.EqualTo("1234"));
    }

    private static string Answers(int version)
    {
        using LocalExecutor node = new() { Version = version };
        Assert.That(node.Run("FUNCTION", "LOAD", $"#!lua name=lib\n{Library}").AsString, Is.EqualTo("lib"));
        return string.Join('\n', Functions.Concat(Functions).Select(name =>
            $"{name}: {node.Run("FCALL", name, "1", "key", "7")}"));
    }
}
