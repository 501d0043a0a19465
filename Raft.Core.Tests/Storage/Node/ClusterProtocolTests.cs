using System.Net;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Nodes of an older release take part only while they understand every entry.</summary>
/// <remarks>Nodes that allow a downgrade stand for the previous release.</remarks>
[Category("Long")]
public sealed class ClusterProtocolTests
{
    private const int Newest = NodeCodec.NewestProtocol;

    [Test]
    public async Task OlderNodes_AreAccepted_UntilTheLastMemberIsUpgraded()
    {
        await using TestCluster cluster = new(4);
        RaftNodeOptions current = cluster.Options with { Members = cluster.Addresses[..3] };
        cluster.Options = current;
        await cluster.StartAsync(0, 1);
        cluster.Options = current with { AllowDowngrade = true };
        await cluster.StartAsync(2);
        await cluster[2].ProposeAsync(TestCounters.Add(1, 1));
        for (int node = 0; node < 3; node++)
        {
            cluster[node].Member.UpdateProtocol();
            Assert.That(cluster[node].Member.Protocol.Required, Is.EqualTo(NodeCodec.OldestProtocol));
        }

        await cluster.StopAsync(2);
        Assert.That(StoredProtocol(cluster, 2), Is.EqualTo(NodeCodec.OldestProtocol), "the previous release opens it");
        cluster.Options = current;
        await cluster.StartAsync(2);
        await TestCluster.UntilAsync(
            () => Enumerable.Range(0, 3).All(node => cluster[node].Member.Protocol.Required == Newest));
        await cluster.StopAsync(2);
        Assert.That(StoredProtocol(cluster, 2), Is.EqualTo(Newest), "the previous release refuses it");

        cluster.Options = current with { AllowDowngrade = true };
        await cluster.StartAsync(2);
        Assert.That(await cluster[2].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2), "an upgrade is not undone");
        NodeAnswer answer = await cluster[0].Member.HandleRequestAsync(
            new(MembershipChange.Join, cluster.Addresses[3], NodeCodec.OldestProtocol));
        Assert.That(answer.Reply, Is.EqualTo(NodeReply.Refused));
        Assert.That(answer.Text, Does.Contain($"requires protocol {Newest}"));
    }

    [Test]
    public async Task ANodeBelowTheRequiredProtocol_GetsNoEntry_WhicheverSideDials([Values] bool canBeDialed)
    {
        using LogLines log = new();
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        cluster.Options = cluster.Options with { LoggerFactory = log };
        await cluster.StartAsync(0, 1, 2);
        await cluster[2].ProposeAsync(TestCounters.Add(1, 1));
        await TestCluster.UntilAsync(
            () => Enumerable.Range(0, 3).All(node => cluster[node].Member.Protocol.Required == Newest));
        await cluster.StopAsync(2);
        using (ReplicaFiles files = OpenFiles(cluster, 2))
            files.RequireProtocol(NodeCodec.OldestProtocol);

        IPEndPoint? elsewhere = canBeDialed ? null : IPEndPoint.Parse(TestCluster.FreeAddresses(1)[0]);
        cluster.Options = cluster.Options with { AllowDowngrade = true, Listen = elsewhere };
        await cluster.StartAsync(2);
        string refusal =
            canBeDialed ? $"at {cluster.Addresses[2]}" : $"Refused a connection from node {cluster[2].NodeId}";
        await log.SeenAsync($"{refusal}: it speaks protocol {NodeCodec.OldestProtocol}");
        Assert.That(await cluster[0].ProposeAsync(TestCounters.Add(1, 1), Guid.NewGuid(), default), Is.EqualTo(2));
        Assert.That(cluster[2].Status!.Cursors.Committed, Is.Zero);
    }

    [Test]
    public async Task ANodeBeforeProtocol10_IsRefused_AlsoWhileADowngradeIsAllowed()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            1, _ => new TestCounters(), options => options with { AllowDowngrade = true });
        NodeAnswer answer = await cluster[0].Member.HandleRequestAsync(new(MembershipChange.Join, "other:1", 9));
        Assert.That(answer.Reply, Is.EqualTo(NodeReply.Refused));
        Assert.That(answer.Text, Does.Contain("requires protocol 10. Restart it with this release"));
    }

    [Test]
    public void ADirectoryThatRequiresANewerProtocol_IsRefused()
    {
        RaftNodeOptions options = new() { Directory = "/raft", Address = "127.0.0.1:1", Disk = new MemoryDisk() };
        using (ReplicaFiles files = options.OpenFiles())
        {
            files.SaveIdentity("cluster", 1, isFounding: true);
            files.RequireProtocol(Newest + 1);
        }

        Assert.That(() => RaftNode.StartAsync(options, new TestCounters()),
            Throws.InstanceOf<StorageException>().With.Message.Contains("Start the newer release"));
    }

    private static ReplicaFiles OpenFiles(TestCluster cluster, int node) =>
        (cluster.Options with { Directory = cluster.DirectoryOf(node) }).OpenFiles();

    private static int StoredProtocol(TestCluster cluster, int node)
    {
        using ReplicaFiles files = OpenFiles(cluster, node);
        return files.Identity.RequiredProtocol;
    }
}
