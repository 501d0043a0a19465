using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// A command rejected between MULTI and EXEC aborts the transaction; one that fails only at run time does not.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class TransactionRefusalTests : SingleNode
{
    [TestCase("DEBUG HELP")]
    [TestCase("DEBUG SLEEP 0")]
    [TestCase("MODULE LOAD x")]
    [TestCase("FAILOVER")]
    [TestCase("MIGRATE 127.0.0.1 1 k 0 1")]
    [TestCase("RAFT.NODE REMOVE 1")]
    [TestCase("SUBSCRIBE channel")]
    public async Task AnUnsupportedCommand_AbortsTheTransaction(string line)
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await TransactionAsync(client, line),
            Does.Match("^-ERR .*; -EXECABORT Transaction discarded because of previous errors.; [$]before$"));
    }

    [TestCase("NOSUCH")]
    [TestCase("GET")]
    [TestCase("GET a b")]
    [TestCase("CONFIG NOSUCH")]
    [TestCase("CONFIG GET")]
    [TestCase("SYNC")]
    [TestCase("SHUTDOWN NOSAVE")]
    [TestCase("MULTI x")]
    [TestCase("MULTI")]
    [TestCase("WATCH key")]
    [TestCase("SELECT x")]
    [TestCase("INCR key")]
    [TestCase("HELLO 9")]
    [TestCase("EVAL nonsense 0")]
    [TestCase("MONITOR")]
    [TestCase("SAVE")]
    public async Task ARefusal_CountsAsInRedis(string line)
    {
        using TestClient client = await ConnectAsync();
        string ours = await TransactionAsync(client, line);
        ReferenceRedis.Check(redis => Assert.That(ours, Is.EqualTo(redis.Converse(line, AskRedisAsync))));

        async Task<string> AskRedisAsync(int port)
        {
            using TestClient oracle = await TestClient.ConnectAsync(port);
            return await TransactionAsync(oracle, line);
        }
    }

    /// <summary>The reply to the command in the middle, to EXEC, and what the key holds then.</summary>
    private static async Task<string> TransactionAsync(TestClient client, string line)
    {
        await client.CallAsync("SET", "key", "before");
        await client.CallAsync("MULTI");
        await client.CallAsync("SET", "key", "within");
        string refusal = await client.AskAsync(line.Split(' '));
        return $"{refusal}; {await client.AskAsync("EXEC")}; {await client.AskAsync("GET", "key")}";
    }
}
