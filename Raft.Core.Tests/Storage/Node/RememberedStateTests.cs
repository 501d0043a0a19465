using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>What a node remembers about a term, a connection or a member does not hold for the next one.</summary>
internal sealed class RememberedStateTests
{
    private static readonly byte[] Increment = TestCounters.Add(1, 1);

    /// <summary>Some tables are pruned only when they outgrow the cluster, so further members come and go.</summary>
    [Test]
    [LongInGate]
    public void ARemovedMember_StaysInNoTable()
    {
        using SimulatedNodes<long> cluster =
            SimulatedNodes.Start(3, _ => new TestCounters(), options => options with { ApplicationVersion = 1 });
        SimulatedRaftNode<long> first = Join(cluster);
        int id = first.Node.NodeId;
        first.Disk.ReportedFreeBytes = 0;
        cluster.RunFor(3000);
        Assert.That(TablesWith(id), Has.Some.StartsWith("FullDiskPolicy").And.Some.StartsWith("PeerReports"));

        Remove(first);
        for (int i = 0; i < 3; i++)
            Remove(Join(cluster));

        Assert.That(TablesWith(id), Is.Empty);

        string[] TablesWith(int key) => Footprint.Of(cluster[1].Node, cluster[2].Node).TablesWith(key);

        void Remove(SimulatedRaftNode<long> member)
        {
            member.MayFail = true; // as a removed node does
            cluster[1].Call(node => node.RemoveAsync(member.Node.NodeId));
            cluster.RunFor(1000);
            member.Crash();
        }
    }

    /// <summary>With leases, a start syncs a file just before Raft runs, and the members connect meanwhile.</summary>
    [Test]
    public void AMemberThatStartsSlowly_LearnsTheProtocol([Values(0, 1500)] int syncMilliseconds)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        SimulatedRaftNode<long> joiner = cluster.AddNode();
        joiner.ConfigureNode = options => options with
        {
            Disk = new SlowLeaseDisk(options.Disk!, syncMilliseconds),
            Raft = options.Raft with { LeaseReads = true },
        };
        joiner.Start();
        cluster.RunUntil(() => joiner.Node.Member.Replica.IsStarted);
        cluster.RunFor(5000);

        Assert.That(joiner.Node.Member.Protocol.Required, Is.EqualTo(NodeCodec.NewestProtocol));
    }

    [Test]
    public void ALeaderInItsSecondTerm_WarnsAgainOfASilentMember()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        cluster[3].Crash();
        foreach (int leader in (int[])[1, 2, 1])
        {
            cluster[leader].Call(node => node.HandOverToAsync(node.NodeId));
            cluster.RunFor(6000);
        }

        Assert.That(cluster[1].Messages, Has.Exactly(2).Contains("does not answer; it lacks"));
    }

    private static SimulatedRaftNode<long> Join(SimulatedNodes<long> cluster)
    {
        SimulatedRaftNode<long> member = cluster.AddNode();
        member.ConfigureNode = options => options with { ApplicationVersion = 1, Members = [options.Members[0]] };
        member.Start();
        member.Propose(Increment);
        cluster.RunFor(1000);
        return member;
    }

    private sealed class SlowLeaseDisk(IDisk disk, int milliseconds) : DelegatingDisk(disk)
    {
        public override void Rename(string from, string to)
        {
            if (to.EndsWith(LeaseFile.FileName, StringComparison.Ordinal))
                Platform.Sleep(milliseconds);

            base.Rename(from, to);
        }
    }
}
