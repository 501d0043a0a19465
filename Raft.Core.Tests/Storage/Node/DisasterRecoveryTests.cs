using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Recovery when machines are lost or change their address.</summary>
[Category("Long")]
public sealed class DisasterRecoveryTests
{
    [Test]
    public async Task TheLastNode_RecoversAsASingleNodeCluster_AndAdmitsOthers()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        await cluster.StartAsync(0, 1, 2);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 7));
        await cluster[2].ReadAsync(() => 0); // the node has the entry
        await cluster.StopAsync(0);
        await cluster.StopAsync(1);

        await cluster[2].RecoverAloneAsync();
        Assert.That(await cluster[2].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(8));
        Assert.That(cluster[2].Members.Select(member => member.Address), Is.EqualTo(new[] { cluster.Addresses[2] }));

        Directory.Delete(cluster.DirectoryOf(0), recursive: true);
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ReadAsync(() => cluster.CountersOf(0)[1]), Is.EqualTo(8));
    }

    [Test]
    public async Task ACluster_BootstrapsFromABackup()
    {
        using MemoryStream backup = new();
        Guid token = Guid.NewGuid();
        await using (TestCluster lost = new(3))
        {
            await lost.StartAsync(0, 1, 2);
            await lost[0].ProposeAsync(TestCounters.Add(1, 7), token, default);
            await lost[1].BackupAsync(backup);
        }

        await using TestCluster cluster = new(3);
        RaftNodeOptions first = cluster.OptionsOf(1);
        await RaftNode.RestoreAsync(first, backup);
        Assert.That(() => RaftNode.RestoreAsync(first, backup), Throws.InvalidOperationException);
        await cluster.StartAsync(0, 1, 2);
        Assert.That(await cluster[0].ReadAsync(() => cluster.CountersOf(0)[1]), Is.EqualTo(7));
        Assert.That(await cluster[2].ProposeAsync(TestCounters.Add(1, 7), token, default), Is.EqualTo(7), "what was answered stays so");
        Assert.That(await cluster[2].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(8));
        Assert.That(cluster[2].Members, Has.Count.EqualTo(3));
    }

    [Test]
    public void AnInvalidBackup_IsRefused()
    {
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new() { Directory = directory["node"], Address = "127.0.0.1:1" };
        using MemoryStream text = new("a text of some length, which no node has written: it lacks all that a backup begins with"u8.ToArray());
        Assert.That(() => RaftNode.RestoreAsync(options, text), Throws.InstanceOf<SnapshotDamagedException>());
    }

    /// <summary>Like a restarted container: the others reach it, and the member list shows its new address.</summary>
    [Test]
    public async Task AMember_MovesToAnotherAddress()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        for (int moved = 0; moved < 3; moved++)
        {
            int id = cluster[moved].NodeId;
            await cluster.StopAsync(moved);
            string address = cluster.Move(moved);
            await cluster.StartAsync(moved);
            int other = (moved + 1) % 3;
            await TestCluster.UntilAsync(() => cluster[other].Members.Single(member => member.Id == id).Address == address);
            Assert.That(await cluster[moved].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(moved + 2));
        }
    }
}
