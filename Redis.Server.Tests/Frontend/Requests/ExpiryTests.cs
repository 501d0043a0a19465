using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// A key that has expired by the wall clock is gone for the next read on the leader, although only log entries advance
/// cluster time.
/// </summary>
internal sealed class ExpiryTests : FreshSimulation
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
    public void AnExpiredKey_IsGoneAtOnce(string line, string reply)
    {
        using SimulatedClient client = Cluster.Leader.Connect();
        client.Ask("SET", "stays", "yes");
        for (int round = 0; round < 5; round++)
        {
            Assert.That(client.Ask("SET", "k", "v", "PX", "20"), Is.EqualTo("+OK"));
            Cluster.RunFor(21);
            Assert.That(client.Ask(line.Split(' ')), Is.EqualTo(reply));
            client.Ask("DEL", "k");
        }
    }

    [Test]
    public void TimePasses_WhileNobodyWrites()
    {
        using SimulatedClient client = Cluster.Leader.Connect();
        client.Pipeline("SET idle v PX 100000", "HSET hash field v", "HPEXPIRE hash 100000 FIELDS 1 field");

        Cluster.RunFor(10_100);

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
    public void AnExpiredKey_IsAlsoGoneInATransactionAndInAPipeline()
    {
        using SimulatedClient client = Cluster.Leader.Connect();
        Assert.That(client.Ask("SET", "k", "v", "PX", "20"), Is.EqualTo("+OK"));
        Cluster.RunFor(21);
        Reply[] replies = client.Exchange(
            [new("MULTI"), new("GET", "k"), new("EXISTS", "k"), new("EXEC"), new("GET", "k"), new("SET", "k", "w"),
                new("GET", "k")]);
        Assert.That(replies[3..].Select(ReplyText.Of), Is.EqualTo(new[] { "[(nil), :0]", "(nil)", "+OK", "$w" }));
    }

    [Test]
    public void ManyReadersOfExpiredKeys_AreAllAnswered()
    {
        using SimulatedClient writer = Cluster.Leader.Connect();
        for (int i = 0; i < 50; i++)
            writer.Ask("SET", $"due{i}", "v", "PX", $"{20 + i}");
        Cluster.RunFor(70);
        SimulatedClient[] readers = [.. Enumerable.Range(0, 20).Select(_ => Cluster.Leader.Connect())];
        foreach (SimulatedClient reader in readers)
            reader.Send(Enumerable.Range(0, 50).Select(i => $"GET due{i}"));
        Assert.That(readers.SelectMany(reader => reader.ReadReplies(50)).All(reply => reply.IsNull));
    }

    private static long Number(Reply reply) => long.Parse(reply.AsString, CultureInfo.InvariantCulture);
}
