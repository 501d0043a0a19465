using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Group-wide options between real processes. GroupOptionTests has what depends on who leads.</summary>
[TestFixture]
[Category("Long")]
internal sealed class SharedOptionTests() : SharedCluster(3)
{
    [Test]
    public async Task AThreshold_HoldsOnAllNodes_AndStatusShowsThatTheirFilesDiffer()
    {
        TestNode first = Cluster.Nodes[0];
        Assert.That(await first.AskAsync("CONFIG", "SET", "hash-max-listpack-entries", "1"), Is.EqualTo("+OK"));
        Assert.That(await first.AskAsync("HSET", "h", "1", "a", "2", "b"), Is.EqualTo(":2"));
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("OBJECT", "ENCODING", "h"), Is.EqualTo("$hashtable"));

        using StringWriter output = new();
        await Eventually.TrueAsync("status", () => Task.FromResult(
            Tool.Run("status", [$"localhost:{first.Port}"], output) == 0));
        Assert.That($"{output}", Does.Contain($" {first.Address} ").And.Match(
            @"WARNING of node \d+: its configuration has hash-max-listpack-entries '\d+' \(the group has '1'\)"));
    }
}
