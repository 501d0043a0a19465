using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The stream of a node's leader, role and members.</summary>
public sealed class ClusterEventTests
{
    private const ClusterChanges All = ClusterChanges.Leader | ClusterChanges.Role | ClusterChanges.Members;

    private static readonly Member[] Members = [new(1, true, "n1:1"), new(2, true, "n2:1")];

    [Test]
    public void ANode_ReportsItsLeaderRoleAndMembers_UntilItStops()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        RaftNode<long> node = cluster[2].Node;
        IAsyncEnumerator<ClusterEvent> events = node.WatchClusterAsync().GetAsyncEnumerator();
        ClusterEvent first = Next(ClusterChanges.Leader);
        Assert.That(
            (first.Changes, first.Role, first.Leader), Is.EqualTo((All, RaftRole.Follower, cluster[1].Node.NodeId)));
        Assert.That(first.Members, Is.EqualTo(node.Members));

        int demoted = cluster[3].Node.NodeId;
        _ = cluster[2].Begin(_ => node.ChangeRoleAsync(demoted, MemberRole.Learner));
        ClusterEvent changed = Next(ClusterChanges.Members);
        Assert.That(changed.Changes, Is.EqualTo(ClusterChanges.Members));
        Assert.That(changed.Members.Single(member => member.Id == demoted).Role, Is.EqualTo(MemberRole.Learner));

        cluster[2].Call(_ => node.HandOverToAsync(node.NodeId));
        Assert.That(Next(ClusterChanges.Role).Role, Is.EqualTo(RaftRole.Candidate));
        ClusterEvent elected = Next(ClusterChanges.Leader | ClusterChanges.Role);
        Assert.That(
            (elected.Role, elected.Leader, elected.Term), Is.EqualTo((RaftRole.Leader, node.NodeId, first.Term + 1)));

        cluster[2].Call(_ => node.DisposeAsync().AsTask());
        ClusterEvent last = Next(ClusterChanges.Leader | ClusterChanges.Role);
        Assert.That((last.Role, last.Leader), Is.EqualTo((RaftRole.Follower, 0)));
        Assert.That(MoveNext(), Is.False);
        Assert.That(() => node.WatchClusterAsync(), Throws.InstanceOf<ObjectDisposedException>());

        bool MoveNext() => cluster[2].Call(_ => events.MoveNextAsync().AsTask());

        ClusterEvent Next(ClusterChanges changes)
        {
            Assert.That(MoveNext());
            Assert.That(events.Current.Changes & changes, Is.EqualTo(changes), $"{events.Current}");
            return events.Current;
        }
    }

    [Test]
    public async Task ANewTerm_IsAnEvent_OnlyIfItHasALeader()
    {
        ClusterEvents events = new();
        events.Update(RaftRole.Follower, 1, 2, Members);
        Task<List<ClusterEvent>> all = events.ReadAllAsync(default).ToListAsync().AsTask();
        events.Update(RaftRole.Follower, 2, 2, Members);
        events.Update(RaftRole.Follower, 3, 0, Members);
        events.Update(RaftRole.Follower, 4, 0, [.. Members]);
        events.Close();

        Assert.That((await all).Select(view => (view.Changes, view.Term)),
            Is.EqualTo(new[] { (All, 1L), (ClusterChanges.Leader, 2L), (ClusterChanges.Leader, 3L) }));
    }

    [Test]
    public async Task ASlowReader_LosesOldEvents_ButNotTheirFlags()
    {
        ClusterEvents events = new();
        await using IAsyncEnumerator<ClusterEvent> slow = events.ReadAllAsync(default).GetAsyncEnumerator();
        await slow.MoveNextAsync();
        for (int term = 1; term <= ClusterEvents.MaxPending + 10; term++)
            events.Update(RaftRole.Follower, term, 2, Members);

        await slow.MoveNextAsync();

        Assert.That(slow.Current.Term, Is.EqualTo(11));
        Assert.That(slow.Current.Changes, Is.EqualTo(ClusterChanges.Leader | ClusterChanges.Members));
    }

    [Test]
    public void TheStreamOfAFailedNode_HasItsLastView()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            1, _ => new ScriptedMachine { OnApply = _ => throw new NotSupportedException() });
        cluster[1].MayFail = true;
        Assert.That(() => cluster[1].Propose(0), Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster.Await(cluster[1].Node.Completion), Throws.InstanceOf<RaftEntryFailedException>());

        ClusterEvent view = cluster[1].Call(node => node.WatchClusterAsync().SingleAsync().AsTask());

        Assert.That((view.Leader, view.Members.Count), Is.EqualTo((0, 1)));
    }
}
