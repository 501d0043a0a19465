using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Scripting.Language;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>A script whose text shows that it only reads runs on one node, as a read does, from its second call on.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ReadOnlyScriptTests : SingleNode
{
    private const string Reading = "return {redis.call('GET', KEYS[1]), redis.call('TIME')[1], math.random()}";

    [TestCase("return redis.call('GET', KEYS[1]) or redis.pcall([[hget]], 'h', 'f')", "GET hget")]
    [TestCase("redis.log(redis.LOG_NOTICE, 'redis.call') return redis.sha1hex('') -- redis.call(x)", "")]
    [TestCase("local t = {[server.call('time')[1]] = 1}", "time")]
    [TestCase("local call = redis.call return call('GET', 'k')", null)]
    [TestCase("return redis.call(ARGV[1], 'k')", null)]
    [TestCase("return redis.call('G' .. 'ET', 'k')", null)]
    [TestCase("return redis['call']('SET', 'k', 1)", null)]
    [TestCase("return _G['red' .. 'is'].call('SET', 'k', 1)", null)]
    [TestCase("return loadstring('return redis.call(...)')('SET', 'k', 1)", null)]
    public void StaticAnalysis_FindsTheCalledCommandsOrGivesUp(string script, string? commands) =>
        Assert.That(CalledCommands.Analyze(script) is { } called ? string.Join(' ', called) : null,
            Is.EqualTo(commands));

    [TestCase("GET", true)]
    [TestCase("xread", true)]
    [TestCase("PING", true)]
    [TestCase("SET", false)]
    [TestCase("GETEX", false)]
    [TestCase("PUBLISH", false)]
    [TestCase("WAIT", false)]
    [TestCase("MEMORY", false)]
    [TestCase("nonsense", false)]
    public void OnlyCommandsThatRead_MakeAScriptARead(string command, bool isRead)
    {
        using LocalExecutor node = new();
        string script = $"return redis.pcall('{command}', KEYS[1])";
        node.Run("EVAL", script, "1", "k");
        Assert.That(
            node.Scripts.Cache.Find(ScriptCache.ComputeDigest(Encoding.ASCII.GetBytes(script)))!.IsInferredReadOnly,
            Is.EqualTo(isRead));
    }

    [Test]
    public async Task AScriptThatReads_WritesNoEntry()
    {
        using TestClient client = await ConnectAsync();
        await client.AskAsync("SET", "read", "1");
        await client.AskAsync("EVAL", Reading, "1", "read"); // all nodes have to know the script
        string sha = ScriptCache.ComputeDigest(Encoding.ASCII.GetBytes(Reading));
        long before = await IndexAsync(client);
        for (int i = 0; i < 20; i++)
        {
            Assert.That(await client.AskAsync("EVAL", Reading, "1", "read"), Does.StartWith("[$1, "));
            Assert.That(await client.AskAsync("EVALSHA", sha, "1", "read"), Does.StartWith("[$1, "));
        }

        Assert.That(await IndexAsync(client), Is.LessThan(before + 20));
        Reply[] replies = await client.PipelineAsync([new Request("SET", "read", "2"),
            new Request("EVAL", Reading, "1", "read"), new Request("SCRIPT", "FLUSH"),
            new Request("EVAL", Reading, "1", "read"), new Request("EVALSHA", sha, "1", "read")]);
        Assert.That(replies.Where((_, i) => i is 1 or 3 or 4).Select(ReplyText.Of), Has.All.StartsWith("[$2, "));
    }

    /// <summary>As in Redis, a script whose shebang declares no flags is assumed to need memory.</summary>
    [Test]
    public async Task AtMaxmemory_AScriptBehavesTheSameAsAReadOrAnEntry()
    {
        const string Script = "#!lua\nreturn redis.call('GET', KEYS[1])";
        using TestClient client = await ConnectAsync();
        await client.PipelineAsync([new Request("SET", "full", "1"), new Request("EVAL", Script, "1", "full")]);
        await client.AskAsync("CONFIG", "SET", "maxmemory", "1");
        try
        {
            Assert.That(await client.AskAsync("EVAL", Script, "1", "full"), Does.StartWith("-OOM "));
            Assert.That(await client.AskAsync("EVAL", Reading, "1", "full"), Does.StartWith("[$1, "));
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "maxmemory", "0");
        }
    }

    private static async Task<long> IndexAsync(TestClient client) => long.Parse(
        (await client.CallAsync("INFO", "raft")).AsString.Split("raft_current_index:")[1].Split('\r')[0],
        System.Globalization.CultureInfo.InvariantCulture);
}
