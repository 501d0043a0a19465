using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Stored replies that move between groups whose times differ by more than a token's retention.</summary>
internal sealed class MovedTokenTests
{
    private const int SlotOfB = 3300;
    private const string Count = "RAFT.ONCE token INCR {b}count";

    private static readonly TimeSpan Skew = TimeSpan.FromMinutes(20);

    [Test]
    public void ARetry_GetsTheFirstReply_AfterEachMove([Values(0, 1)] int ahead)
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        shards.LinkAll();
        shards[ahead].Nodes[0].ClockSkew = Skew;
        shards[ahead].Nodes[0].Restart();
        shards.Cluster.RunFor(5000);
        shards[0].Call("SET b 1");
        shards[1].Call("SET k 1");
        Assert.That(TimeOf(shards[ahead]) - TimeOf(shards[1 - ahead]), Is.GreaterThan(0.9 * Skew.TotalMilliseconds));

        Assert.That(shards[0].Call(Count), Is.EqualTo("1"));
        shards[0].Call("SET {b}lock mine EX 60");
        foreach (int target in (int[])[1, 0, 1])
        {
            Assert.That(shards.Reshard([SlotOfB], target), shards.ToolFailure);
            Assert.That(shards[target].Call(Count), Is.EqualTo("1"));
            Assert.That(Number(shards[target].Call("TTL {b}lock")), Is.InRange(30, 61));
        }
    }

    private static long TimeOf(SimulatedShard group) => Number(group.Call("RAFT.SHARDGROUP TIME"));

    private static long Number(string reply) => long.Parse(reply, CultureInfo.InvariantCulture);
}
