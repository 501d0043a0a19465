using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Scripts find the libraries of Redis 8.8, and table.insert and table.remove cost no more than there.
/// </summary>
[TestFixture]
internal sealed class Redis88LibraryTests
{
    private const string Marks = "cjson.decode_array_with_array_mt(true) ";
    private const string Long = "local t = {} for i = 1, 140000 do t[i] = i end ";
    private const string Sum = " local s = 0 for i, v in ipairs(t) do s = (s * 31 + v) % 1000003 end return {#t, s}";
    private const string Drain = "local n = 0 while #ARGV > 0 do n = n + table.remove(ARGV, 1) end return n";

    [TestCase("local o = {} for k, v in pairs(_G) do if type(v) == 'table' and k ~= '_G' and k ~= 'server' then "
        + "for j in pairs(v) do o[#o + 1] = k .. '.' .. j end end end table.sort(o) return o")]
    [TestCase("return tostring(cjson.decode_array_with_array_mt())")]
    [TestCase("return cjson.encode(cjson.decode('[[]]'))")]
    [TestCase(Marks + "return cjson.encode(cjson.decode('[[],{},{\"a\":[]},[1]]'))")]
    [TestCase(Marks + "return getmetatable(cjson.decode('[]')).__is_cjson_array")]
    [TestCase(Marks + "return pcall(function() getmetatable(cjson.decode('[]')).x = 1 end)")]
    [TestCase(Marks + "local t = cjson.decode('[1]') table.remove(t) return cjson.encode(t)")]
    [TestCase(Marks + "return cjson.encode(setmetatable(cjson.decode('[]'), nil))")]
    [TestCase("return cjson.encode(setmetatable({a = 1, 2, 3}, {__is_cjson_array = true}))")]
    [TestCase("return cjson.encode(setmetatable({}, {__is_cjson_array = false}))")]
    [TestCase("return cjson.encode(setmetatable({}, setmetatable({}, {__index = {__is_cjson_array = 1}})))")]
    [TestCase("return cjson.decode_array_with_array_mt('x')")]
    [TestCase(Long + "table.remove(t, 1) table.remove(t, 70000)" + Sum)]
    [TestCase(Long + "table.insert(t, 1, 7) table.insert(t, 70000, 8) table.insert(t, #t + 1, 9)" + Sum)]
    [TestCase("local t = setmetatable({1, 2, 3}, {}) table.insert(t, 1, 7) table.remove(t, 2)" + Sum)]
    [TestCase("local t = {1, 2} table.insert(t, 0, 7) table.insert(t, 9, 8) return {t[0], t[2], t[3], t[9]}")]
    public void AScript_AnswersAsInRedis(string script) => ReferenceRedis.Check(redis =>
    {
        using LocalExecutor local = new();

        // In Redis the setting outlives a script.
        Reply theirs = redis.Run(
            [new Request("EVAL", script, "0"), new Request("EVAL", "cjson.decode_array_with_array_mt(false)", "0")])[0];
        Assert.That(ReplyText.Of(local.Run("EVAL", script, "0")), Is.EqualTo(ReplyText.Of(theirs)));
    });

    [TestCase(GroupVersion.Redis88Details - 1, "[$nil, ${}]")]
    [TestCase(GroupVersion.Redis88Details, "[$function, $[]]")]
    public void MarkedArrays_WaitForAllMembers(int version, string reply)
    {
        using LocalExecutor local = new() { Version = version };
        Assert.That(ReplyText.Of(local.Run("EVAL",
            "return {type(cjson.decode_array_with_array_mt), cjson.encode(setmetatable({}, {__is_cjson_array = true}))}",
            "0")), Is.EqualTo(reply));
    }

    // A 25th of the work of 10,000 arguments, and of the default limit.
    [TestCase(GroupVersion.Redis88Details - 1, "-ERR Script stopped")]
    [TestCase(GroupVersion.Redis88Details, ":2000")]
    public void TakingArgumentsFromTheFront_StaysWithinTheLimit(int version, string reply)
    {
        using LocalExecutor local = new() { Version = version };
        local.ScriptInstructions = ScriptLimits.DefaultIn(version).Instructions / 25;
        Assert.That(ReplyText.Of(local.Run(["EVAL", Drain, "0", .. Enumerable.Repeat("1", 2000)])),
            Does.StartWith(reply));
    }

    [TestCase("table.insert({}, -2^60, 1)")]
    [TestCase(Long + "while true do table.insert(t, 1, table.remove(t, 1)) end")]
    public void EndlessShifting_IsStopped(string script)
    {
        using LocalExecutor local = new() { ScriptInstructions = 2_000_000 };
        Assert.That(local.Run("EVAL", script, "0").AsString, Does.StartWith("ERR Script stopped"));
    }
}
