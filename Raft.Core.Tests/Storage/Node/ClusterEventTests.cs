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
    [CancelAfter(60_000)]
    public async Task A_node_reports_its_leader_role_and_members_until_it_stops(CancellationToken limit)
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(), new ManualTime().Configure);
        int leader = await cluster.LeaderAsync(limit);
        RaftNode<long> node = cluster[(leader + 1) % 3];
        await node.ProposeAsync(TestCounters.Add(1, 1), limit);
        await using IAsyncEnumerator<ClusterEvent> events = node.WatchClusterAsync(limit).GetAsyncEnumerator(limit);
        ClusterEvent first = await NextAsync(ClusterChanges.Leader);
        Assert.That(
            (first.Changes, first.Role, first.Leader), Is.EqualTo((All, RaftRole.Follower, cluster[leader].NodeId)));
        Assert.That(first.Members, Is.EqualTo(node.Members));

        int demoted = cluster[(leader + 2) % 3].NodeId;
        await node.ChangeRoleAsync(demoted, MemberRole.Learner, limit);
        ClusterEvent changed = await NextAsync(ClusterChanges.Members);
        Assert.That(changed.Changes, Is.EqualTo(ClusterChanges.Members));
        Assert.That(changed.Members.Single(member => member.Id == demoted).Role, Is.EqualTo(MemberRole.Learner));

        await node.HandOverToAsync(node.NodeId, limit);
        Assert.That((await NextAsync(ClusterChanges.Role)).Role, Is.EqualTo(RaftRole.Candidate));
        ClusterEvent elected = await NextAsync(ClusterChanges.Leader | ClusterChanges.Role);
        Assert.That(
            (elected.Role, elected.Leader, elected.Term), Is.EqualTo((RaftRole.Leader, node.NodeId, first.Term + 1)));

        await node.DisposeAsync();
        ClusterEvent last = await NextAsync(ClusterChanges.Leader | ClusterChanges.Role);
        Assert.That((last.Role, last.Leader), Is.EqualTo((RaftRole.Follower, 0)));
        Assert.That(await events.MoveNextAsync(), Is.False);
        Assert.That(() => node.WatchClusterAsync(limit), Throws.InstanceOf<ObjectDisposedException>());

        async Task<ClusterEvent> NextAsync(ClusterChanges changes)
        {
            Assert.That(await events.MoveNextAsync());
            Assert.That(events.Current.Changes & changes, Is.EqualTo(changes), $"{events.Current}");
            return events.Current;
        }
    }

    [Test]
    public async Task A_new_term_is_an_event_only_if_it_has_a_leader()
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
    public async Task A_slow_reader_loses_old_events_but_not_their_flags()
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
    public async Task The_stream_of_a_failed_node_has_its_last_view()
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => new ScriptedMachine { OnApply = _ => throw new NotSupportedException() });
        Assert.That(() => cluster[0].ProposeAsync(new byte[1]), Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster[0].Completion, Throws.InstanceOf<RaftEntryFailedException>());

        ClusterEvent view = await cluster[0].WatchClusterAsync().SingleAsync();

        Assert.That((view.Leader, view.Members.Count), Is.EqualTo((0, 1)));
    }
}
