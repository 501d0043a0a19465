using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

[Category("Long")]
internal sealed class TestClusterTests
{
    [Test]
    public async Task TheElectionTimeout_IsSteady_UnlessTheTestChoosesAnother()
    {
        using TestCluster steady = new(), product = new(TestCluster.ProductTiming);
        using TestCluster own = new("--raft.election-timeout", "300");
        TestNode[] nodes = [await steady.AddAsync(), await product.AddAsync(), await own.AddAsync(),
            await product.AddAsync("--raft.election-timeout", "700")];
        Assert.That(await Task.WhenAll(nodes.Select(node => node.AskAsync("CONFIG", "GET", "raft.election-timeout"))),
            Is.EqualTo(new[] { 4000, 1000, 300, 700 }.Select(timeout => $"[$raft.election-timeout, ${timeout}]")));
    }
}
