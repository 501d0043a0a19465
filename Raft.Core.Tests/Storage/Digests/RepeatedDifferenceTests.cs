using System.Text.Json;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Digests;

namespace Raft.Core.Tests.Storage.Digests;

internal sealed class RepeatedDifferenceTests
{
    private const long Hour = 60 * 60 * 1000;

    [Test]
    public void TheDelay_DoublesUpToALimit_AndEndsAfterAQuietDay()
    {
        RepairBackoff backoff = new();
        long[] hours = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 32, 56, 57];
        Assert.That(backoff.IsDue(0));

        Assert.That(hours.Select(hour =>
        {
            backoff.OnDifference(hour * Hour);
            return backoff.Delay / 1000;
        }).ToArray(), Is.EqualTo((long[])[0, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 0, 2]));
    }

    [Test]
    public void ANodeThatDiffersAgain_SaysThatItIsProbablyABug_AlsoAfterARestart([Values] bool restarts)
    {
        using SimulatedNodes<int> cluster = Start();
        SimulatedRaftNode<int> node = cluster[3];
        TimeSpan first = DifferAndRepair(cluster, "first");
        Assert.That(node.Messages, Has.Some.Contains("only copy of acknowledged writes").And.None.Contains("a bug"));
        Assert.That(HealthOf(node).Description, Does.Not.Contain("a bug"));
        if (restarts)
            node.Restart();

        TimeSpan second = DifferAndRepair(cluster, "second");
        TimeSpan third = DifferAndRepair(cluster, "third");

        Assert.That((first.Seconds, second.Seconds, third.Seconds), Is.EqualTo((0, 2, 4)));
        Assert.That(node.Messages, Has.Exactly(2).Contains("probably a bug"));
        Assert.That(HealthOf(node).Description, Does.Contain("probably a bug").And.Contain("'diverged-again'"));
    }

    [Test]
    public void TheStateOfANodeThatDiffered_CanBeRestoredIntoAnother()
    {
        using SimulatedNodes<int> cluster = Start();
        DifferAndRepair(cluster, "only here");
        string path = cluster[3].Disk.Paths.Single(name => name.EndsWith("state-in-memory", StringComparison.Ordinal));
        using MemoryStream file = new(cluster[3].Disk[path].Content());
        cluster.Nodes.ToList().ForEach(node => node.Stop());

        cluster[1].Restore(file);
        cluster[1].Start();

        Assert.That(cluster[1].Call(_ => NamesOf(cluster[1]).ReadAsync(names => names.ToArray())),
            Is.EqualTo((string[])["everywhere", "only here"]));
    }

    private static SimulatedNodes<int> Start()
    {
        SimulatedNodes<int> cluster =
            SimulatedNodes.Start(3, _ => new Names(), options => options with { DigestInterval = TimeSpan.Zero });
        cluster[1].Call(_ => NamesOf(cluster[1]).ProposeAsync("everywhere"));
        cluster.RunFor(5000);
        return cluster;
    }

    /// <summary>Returns for how long node 3 was out of service.</summary>
    private static TimeSpan DifferAndRepair(SimulatedNodes<int> cluster, string name)
    {
        SimulatedRaftNode<int> node = cluster[3];
        node.Call(_ => NamesOf(node).ReadAsync(names => names.Add(name)));
        _ = cluster[1].Begin(leader => leader.CompareStatesAsync());
        cluster.RunUntil(() => node.Node.Member.Replica.Digests.IsDiverged);
        TimeSpan began = cluster.Now;
        cluster.RunUntil(() => !node.Node.Member.Replica.Digests.IsDiverged);
        return cluster.Now - began;
    }

    private static HealthCheckResult HealthOf(SimulatedRaftNode<int> machine) =>
        machine.Call(node => new RaftHealthCheck<int>(node).CheckHealthAsync(new HealthCheckContext()));

    private static Names NamesOf(SimulatedRaftNode<int> node) => (Names)node.StateMachine;

    private sealed class Names() : RaftStateMachine<SortedSet<string>, string, int>([], JsonSerializerOptions.Default)
    {
        protected override int Apply(string command) => State.Add(command) ? 1 : 0;

        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();
    }
}
