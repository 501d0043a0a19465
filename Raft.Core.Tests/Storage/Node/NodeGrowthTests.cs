using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// The tables of a node stay level at ten times their usual use. docs/internals/architecture.md lists them.
/// </summary>
internal sealed class NodeGrowthTests
{
    private const long Node = 2L << 32;

    // The dictionary's history and the log's pools have limits that this use does not reach. The test cluster records
    // all entries for its check of determinism. The scrubber allocates its one buffer when its timer first fires.
    private static readonly string[] NotYetFull =
    [
        "ItemTree`1._items", "ItemTree`1._children", "ItemTree`1._owner", "StoreItem.<Key>k__BackingField",
        "StoreItem.<Value>k__BackingField", "EntryTable._spareEntries", "PayloadBlock._bytes",
        "DeterminismCheck`1._entries", "LogEntry.<Payload>k__BackingField", "DiskScrubber._buffer",
    ];

    [Test]
    [Category("Long")]
    public async Task CallsWatchesAndChangesOfLeader_LeaveNothing()
    {
        const int usual = 200;
        RaftDictionary<int>[] maps = new RaftDictionary<int>[3];
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            maps.Length, node => maps[node] = new RaftDictionary<int>(JsonSerializerOptions.Default),
            options => options with { Raft = options.Raft with { ElectionTimeout = TimeSpan.FromSeconds(5) } });
        Footprint before = await UseAsync(0, usual);
        Footprint after = await UseAsync(usual, 10 * usual);
        Assert.That(after.Total - before.Total, Is.LessThan(192 * 1024), after.DescribeGrowthSince(before));

        async Task<Footprint> UseAsync(int first, int end)
        {
            for (int number = first; number < end; number++)
            {
                (RaftNode<long> node, RaftDictionary<int> map) = (cluster[number % 3], maps[number % 3]);
                using CancellationTokenSource stop = new();
                _ = node.Watch(stop.Token);
                await using (IAsyncEnumerator<ClusterEvent> events = node.WatchClusterAsync().GetAsyncEnumerator())
                    await events.MoveNextAsync();

                await map.SetAsync($"key{number}", number);
                Assert.That((await map.GetAsync($"key{number}"))?.Value, Is.EqualTo(number));
                await map.RemoveAsync($"key{number}");
                await stop.CancelAsync();
                if (number % 100 == 0)
                    await cluster[await cluster.LeaderAsync()].HandOverAsync();
            }

            for (int node = 0; node < cluster.Count; node++)
                await cluster[node].TakeSnapshotAsync();

            return Footprint.Of(Enumerable.Range(0, cluster.Count).Select(node => cluster[node])).Without(NotYetFull);
        }
    }

    [Test]
    public void ExpiredTokens_LeaveNoCapacity()
    {
        TokenResults<long> results = new(format: null);
        Footprint empty = Footprint.Of(results);
        for (int i = 0; i < 10_000; i++)
            results.Add(new Guid(i, 0, 0, new byte[8]), now: i, new([7]));

        results.Expire((long)TimeSpan.FromMinutes(10).TotalMilliseconds + 9998);
        Assert.That(results.Contains(new Guid(9999, 0, 0, new byte[8])));
        Assert.That(Footprint.Of(results).Total - empty.Total, Is.LessThan(1024));
    }

    [Test]
    public void ANodeThatKeepsRestarting_DisplacesOnlyItsOwnOldestSessions()
    {
        const long other = 3L << 32;
        const int kept = AppliedProposals.SessionsPerNode;
        ProposalDeduplicator leader = new();
        Begin(other).RecordAppended(1);
        long level = 0;
        for (int run = 1; run <= 10 * kept; run++)
        {
            Begin(Node + run).RecordAppended(1);
            level = run == kept ? Footprint.Of(leader).Total : level;
        }

        Assert.That(Footprint.Of(leader).Total, Is.EqualTo(level));
        Assert.That(new[] { other, Node + (9 * kept) + 1 }.Select(id => Begin(id).IsNew(1, out _)), Has.All.False);

        ProposerSession Begin(long session) => leader.Begin(term: 1, session, oldest: 1, isFirst: true)!;
    }

    [Test]
    public void TheAppliedProposalsOfARemovedNode_AreDropped_ButNotThoseOfAJoiningOne()
    {
        AppliedProposals proposals = new();
        long[] sessions = [1L << 32, Node, 3L << 32];
        Array.ForEach(sessions, session => proposals.Add(session, 7));
        proposals.ForgetRemoved(
            ClusterConfiguration.Empty.With(new Member(1, true, "a:1")).With(new Member(2, true, "b:1")).Without(2));
        Assert.That(sessions.Select(proposals.Latest), Is.EqualTo(new long[] { 7, 0, 7 }));
    }

    [Test]
    public void EverNewMessages_AreLoggedOnceAndNotKept()
    {
        LoggedMessages messages = new();
        long level = 0;
        for (int i = 1; i <= 10 * LoggedMessages.Capacity; i++)
        {
            Assert.That((messages.Add($"{i:D4}"), messages.Add($"{i:D4}")), Is.EqualTo((true, false)));
            level = i == LoggedMessages.Capacity ? Footprint.Of(messages).Total : level;
        }

        Assert.That(Footprint.Of(messages).Total, Is.EqualTo(level));
    }
}
