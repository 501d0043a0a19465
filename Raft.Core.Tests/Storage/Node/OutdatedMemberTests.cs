using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The third member speaks one protocol less than its cluster requires.</summary>
internal sealed class OutdatedMemberTests
{
    private const int Newest = NodeCodec.NewestProtocol;

    [Test]
    public void TheMember_IsToldTheStepOnce_AndIsAdmittedAsSoonAsItHasTakenIt()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        SimulatedRaftNode<long> member = cluster[3];
        cluster.RunUntil(() => member.Node.Member.Protocol.Required == Newest);
        member.Stop();
        _ = member.CallOffline(options =>
        {
            using ReplicaFiles files = options.OpenFiles();
            files.RequireProtocol(NodeCodec.OldestProtocol);
            return Task.FromResult(true);
        });

        Func<RaftNodeOptions, RaftNodeOptions> upgraded = member.ConfigureNode;
        member.ConfigureNode = options => upgraded(options) with { AllowDowngrade = true };
        member.Start();
        cluster.RunFor(10_000);
        string step = $"it requires protocol {Newest}, and this node speaks {NodeCodec.OldestProtocol}. Restart this";
        Assert.That(member.Messages, Has.Exactly(2).Contains(step), "once for each peer");

        int logged = member.Messages.Count;
        cluster.RunFor(60_000);
        Assert.That(member.Messages.Skip(logged), Has.None.Contains("onnect"));

        member.Stop();
        cluster.RunFor(500);
        member.ConfigureNode = upgraded;
        member.Start();
        cluster.RunUntil(() => member.Node.Member.Replica.IsStarted);
        cluster.RunFor(100);
        IEnumerable<int> peers = cluster.Nodes.Except([member]).Select(peer => peer.Node.NodeId);
        Assert.That(peers.Select(member.Node.Member.Network.ProtocolOf), Is.All.EqualTo(Newest));
        Assert.That(member.Messages.Skip(logged), Has.None.Contains(step));
        Assert.That(member.Call(node => node.ProposeAsync(TestCounters.Add(1, 1))), Is.EqualTo(1));
    }
}
