using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>
/// What a RaftNode does by itself about dead members, copied or damaged directories, and wrong clocks.
/// </summary>
[Category("Long")]
public sealed class NodeMonitorTests
{
    [Test]
    public async Task ADeadMember_IsRemovedOnceItHasASuccessor()
    {
        using LogLines log = new();
        await using TestCluster cluster = TestCluster.WithShortTimeout(4);
        cluster.Options = cluster.Options with
        {
            Members = cluster.Addresses[..3],
            RemoveDeadAfter = TimeSpan.FromMilliseconds(1),
            LoggerFactory = log,
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster[2].ProposeAsync(TestCounters.Add(1, 1));
        int dead = cluster[2].NodeId;
        await cluster.StopAsync(2);
        await log.SeenAsync($"Node {dead} at {cluster.Addresses[2]} does not answer");
        Assert.That(cluster[0].Members, Has.Count.EqualTo(3), "it has no successor yet");

        await cluster.StartAsync(3);
        await log.SeenAsync($"Node {dead} was removed from the cluster");
        Assert.That(cluster[await cluster.LeaderAsync()].Members.Select(member => member.Address),
            Is.EquivalentTo(cluster.Addresses.Where((_, node) => node != 2)));
    }

    [Test]
    public async Task ANodeOnACopyOfARunningNodesDirectory_Stops()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        cluster.Options = cluster.Options with { Members = cluster.Addresses[..2] };
        await cluster.StartAsync(0, 1);
        await cluster[1].ProposeAsync(TestCounters.Add(1, 1));
        await cluster.StopAsync(1);
        Directory.CreateDirectory(cluster.DirectoryOf(2));
        foreach (string file in Directory.GetFiles(cluster.DirectoryOf(1)))
            File.Copy(file, Path.Combine(cluster.DirectoryOf(2), Path.GetFileName(file)));

        await cluster.StartAsync(1, 2);

        Assert.That(() => cluster[2].Completion.WaitAsync(TimeSpan.FromSeconds(20)),
            Throws.InstanceOf<StorageException>().With.Message.Contains($"runs at {cluster.Addresses[1]} already"));
        Assert.That(await cluster[1].ReadAsync(() => cluster[1].Members.Select(member => member.Address).ToArray()),
            Is.EqualTo(cluster.Addresses[..2]));
    }

    [Test]
    public async Task ALeaderWithAWrongClock_TransfersLeadership()
    {
        using LogLines log = new();
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(), options => options with
            {
                LoggerFactory = log,
                TimeProvider = new SkewedTime(options.Address == "node0:1" ? 3600 : 0),
            });

        await log.SeenAsync(" s ahead of the clocks of most nodes");
        await TestCluster.UntilAsync(() => cluster[1].IsLeader || cluster[2].IsLeader);
    }

    [TestCase("raft.log")]
    [TestCase("raft.snapshot")]
    [TestCase("raft.meta")]
    public async Task ANodeWithDamagedFiles_RejoinsAHealthyClusterUnderANewId(string name)
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        int old = await DamageAsync(cluster, name);

        await cluster.StartAsync(2);

        Assert.That(await cluster[2].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2));
        Assert.That(cluster[2].NodeId, Is.Not.EqualTo(old));
        Assert.That(cluster[2].Members.Select(member => member.Id), Does.Not.Contain(old));
        string archive = Directory.GetDirectories(cluster.DirectoryOf(2), $"damaged-node-{old}-*").Single();
        Assert.That(Directory.GetFiles(archive, $"{name}*"), Is.Not.Empty);
    }

    [Test]
    public async Task FilesThatAreDamagedWhileTheNodeRuns_AreReplaced()
    {
        using LogLines log = new();
        await using TestCluster cluster = new(1);
        cluster.Options = cluster.Options with { ScrubInterval = TimeSpan.FromMilliseconds(1), LoggerFactory = log };
        await cluster.StartAsync(0);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        Assert.That(await cluster[0].Member.Replica.Snapshots.TakeAsync(keepsTail: true), Is.Null);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));

        // Raising the protocol saves the metadata once more, which would overwrite the damage before it is found.
        await TestCluster.UntilAsync(() => cluster[0].Member.Protocol.Required == NodeCodec.NewestProtocol);
        foreach (string name in (string[])["raft.meta", "raft.snapshot", "raft.log.0000000001"])
        {
            string path = Path.Combine(cluster.DirectoryOf(0), name);
            using (FileStream file = new(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete))
            {
                file.Position = name == "raft.snapshot" ? 20 : 4096 + 20;
                file.Write("damage"u8);
            }

            await log.SeenAsync($"{name}' has been replaced");
        }

        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(3));
    }

    [Test]
    public async Task DamagedFiles_StayIfTheClusterHasNoMajorityWithoutThem()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        await DamageAsync(cluster, "raft.snapshot");
        await cluster.StopAsync(1 - await cluster.LeaderAsync());

        Assert.That(() => cluster.StartAsync(2), Throws.InstanceOf<SnapshotDamagedException>());
        Assert.That(Directory.GetDirectories(cluster.DirectoryOf(2)), Is.Empty);
    }

    /// <summary>Starts three nodes, stops the last, and corrupts the header of its files. Returns its id.</summary>
    private static async Task<int> DamageAsync(TestCluster cluster, string name)
    {
        await cluster.StartAsync(0, 1, 2);
        await cluster[2].ProposeAsync(TestCounters.Add(1, 1));
        Assert.That(await cluster[2].Member.Replica.Snapshots.TakeAsync(keepsTail: true), Is.Null);
        int id = cluster[2].NodeId;
        await cluster.StopAsync(2);
        foreach (string path in Directory.GetFiles(cluster.DirectoryOf(2), $"{name}*"))
        {
            using FileStream file = File.OpenWrite(path);
            foreach (int copy in name == "raft.meta" ? (int[])[0, 4096] : [0])
            {
                file.Position = copy + 20;
                file.Write("damage"u8);
            }
        }

        return id;
    }

    private sealed class SkewedTime(int seconds) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddSeconds(seconds);
    }
}
