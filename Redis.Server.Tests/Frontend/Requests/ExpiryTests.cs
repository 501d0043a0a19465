using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// A key that has expired by the wall clock is gone for the next read on the leader, although only log entries advance
/// cluster time.
/// </summary>
[TestFixture]
internal sealed class ExpiryTests : SingleNode
{
    [TestCase("GET k", "(nil)")]
    [TestCase("EXISTS k", ":0")]
    [TestCase("TTL k", ":-2")]
    [TestCase("TYPE k", "+none")]
    [TestCase("MGET k stays", "[(nil), $yes]")]
    [TestCase("STRLEN k", ":0")]
    [TestCase("SET k new NX", "+OK")]
    [TestCase("PERSIST k", ":0")]
    [TestCase("APPEND k x", ":1")]
    public async Task AnExpiredKey_IsGoneAtOnce(string line, string reply)
    {
        using TestClient client = await ConnectAsync();
        await client.CallAsync("SET", "stays", "yes");
        for (int round = 0; round < 5; round++)
        {
            Assert.That(await client.AskAsync("SET", "k", "v", "PX", "20"), Is.EqualTo("+OK"));
            await PassAsync(await client.CallAsync("PEXPIRETIME", "k"));
            Assert.That(await client.AskAsync(line.Split(' ')), Is.EqualTo(reply));
            await client.CallAsync("DEL", "k");
        }
    }

    [Test]
    public void TimePasses_WhileNobodyWrites()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient client = cluster.Leader.Connect();
        client.Pipeline("SET idle v PX 100000", "HSET hash field v", "HPEXPIRE hash 100000 FIELDS 1 field");

        cluster.RunFor(10_100);

        Assert.That(Number(Call("OBJECT IDLETIME idle")), Is.InRange(10, 11));
        Assert.That(Number(Call("PTTL idle")), Is.InRange(89_000, 90_000));
        Assert.That(Number(Call("HPTTL hash FIELDS 1 field").Elements[0]), Is.InRange(89_000, 90_000));
        Assert.That(Call("INFO keyspace").AsString, Does.Match(@",avg_ttl=\d{5},"));
        Call("GET idle");
        Assert.That(Number(Call("OBJECT IDLETIME idle")), Is.LessThan(2), "it was used now");

        Reply Call(string line)
        {
            client.Send(line);
            return client.ReadReply();
        }
    }

    [Test]
    public async Task AnExpiredKey_IsAlsoGoneInATransactionAndInAPipeline()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("SET", "k", "v", "PX", "20"), Is.EqualTo("+OK"));
        await PassAsync(await client.CallAsync("PEXPIRETIME", "k"));
        Reply[] replies = await client.PipelineAsync(
            [new("MULTI"), new("GET", "k"), new("EXISTS", "k"), new("EXEC"), new("GET", "k"), new("SET", "k", "w"),
                new("GET", "k")]);
        Assert.That(replies[3..].Select(ReplyText.Of), Is.EqualTo(new[] { "[(nil), :0]", "(nil)", "+OK", "$w" }));
    }

    [Test]
    public async Task ManyReadersOfExpiredKeys_AreAllAnswered()
    {
        using TestClient writer = await ConnectAsync();
        for (int i = 0; i < 50; i++)
            await writer.CallAsync("SET", $"due{i}", "v", "PX", $"{20 + i}");
        await PassAsync(await writer.CallAsync("PEXPIRETIME", "due49"));
        await Task.WhenAll(Enumerable.Range(0, 20).Select(async _ =>
        {
            using TestClient reader = await ConnectAsync();
            Reply[] replies = await reader.PipelineAsync(
                [.. Enumerable.Range(0, 50).Select(i => new Request("GET", $"due{i}"))]);
            Assert.That(replies.All(reply => reply.IsNull));
        }));
    }

    /// <summary>
    /// Waits until the wall clock, which this process shares with the node, has passed a PEXPIRETIME.
    /// </summary>
    private static Task PassAsync(Reply due)
    {
        long time = long.Parse(due.AsString, System.Globalization.CultureInfo.InvariantCulture);
        return time < 0
            ? Task.CompletedTask // gone already
            : Eventually.TrueAsync("the key to be due",
                () => Task.FromResult(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() > time));
    }

    private static long Number(Reply reply) => long.Parse(reply.AsString, CultureInfo.InvariantCulture);
}
