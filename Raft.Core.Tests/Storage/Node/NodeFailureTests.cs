using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// Guarantees of a node while others fail or it lags: proposals apply once, votes are durable before they count, and a
/// snapshot is consistent as of one entry.
/// </summary>
[Category("Long")]
public sealed class NodeFailureTests
{
    /// <summary>Callers at a surviving node see only a pause; no proposal is duplicated or lost.</summary>
    [Test]
    public async Task ProposalsAtASurvivingNode_CompleteAfterALeaderFailure()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        int leader = await cluster.LeaderAsync();
        int follower = (leader + 1) % 3;
        await cluster[follower].ProposeAsync(TestCounters.Add(1, 0));
        List<Task<long>> proposals = [];
        for (int i = 0; i < 300; i++)
        {
            proposals.Add(cluster[follower].ProposeAsync(TestCounters.Add(1, 1)));
            if (i == 150)
                await cluster.StopAsync(leader);
        }

        Assert.That(await Task.WhenAll(proposals), Is.EqualTo(Enumerable.Range(1, 300)), "once each, in order");
    }

    [Test]
    public async Task AVote_IsPersistedWithItsCandidate()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        long term = (await cluster[0].LeadAsync()).Term;
        int id = cluster[0].NodeId;
        await cluster.StopAsync(0);

        using ReplicaFiles files = cluster.OptionsOf(0).OpenFiles();
        Assert.That((files.Identity.Term, files.Identity.VotedFor), Is.EqualTo((term, id)));
    }

    /// <summary>A voter would forget an unpersisted vote at a restart, and could vote again.</summary>
    [Test]
    public async Task AVoteThatCannotBeWritten_DoesNotCount()
    {
        // No election begins but the one below, in which the candidate needs the leader's vote.
        await using TestCluster cluster = new(2);
        cluster.Options = cluster.Options with
        {
            Raft = cluster.Options.Raft with { ElectionTimeout = TimeSpan.FromSeconds(8) },
        };
        await cluster.StartAsync(0, 1);
        int voter = await cluster.LeaderAsync(), candidate = 1 - voter;
        await TestCluster.UntilAsync(() => cluster[candidate].Members.Count(member => member.IsVoter) == 2);
        await cluster[voter].ProposeAsync(TestCounters.Add(1, 1));
        await cluster[candidate].ProposeAsync(TestCounters.Add(1, 1));
        await TestCluster.UntilAsync(() => Directory.GetFiles(cluster.DirectoryOf(voter))
            .All(file => DateTime.UtcNow - File.GetLastWriteTimeUtc(file) > TimeSpan.FromMilliseconds(150)));

        Directory.Delete(cluster.DirectoryOf(voter), recursive: true);
        cluster[candidate].Member.Step(server => server.Campaign());
        Assert.That(async () => await cluster[voter].Completion.WaitAsync(TimeSpan.FromSeconds(20)),
            Throws.InstanceOf<StorageException>().With.Message.Contains("vanished"));
        Assert.That(SpinWait.SpinUntil(() => cluster[candidate].IsLeader, TimeSpan.FromMilliseconds(200)), Is.False);
    }

    /// <summary>
    /// The state machine lags the log. A member added after the snapshot's last entry must not be in the snapshot,
    /// because a node that loads it still has to apply the entry that adds the member.
    /// </summary>
    [Test]
    public async Task ASnapshot_NamesTheMembersAsOfItsLastEntry()
    {
        string[] addresses = TestCluster.FreeAddresses(2);
        using TemporaryDirectory directory = new();
        using HeldMachine machine = new();
        RaftNodeOptions options = new() { Directory = directory["first"], Address = addresses[0] };
        await using RaftNode<long> node = await RaftNode.StartAsync(options, machine);
        Task<long> small = node.ProposeAsync(new byte[100]);
        await TestCluster.UntilAsync(() => machine.IsAsked);
        Task<string?> taken = node.Member.Replica.Snapshots.TakeAsync(keepsTail: true); // queued before the new member
        await using RaftNode<long> added = await RaftNode.StartAsync(
            options with { Directory = directory["second"], Address = addresses[1], Members = [addresses[0]] },
            new TestCounters());
        await TestCluster.UntilAsync(() => node.Members.Count == 2);
        machine.GoOn();
        await small;
        Assert.That(await taken, Is.Null);

        string file = Path.Combine(options.Directory, "raft.snapshot");
        using FileStream content = File.OpenRead(file);
        RaftSnapshot snapshot = NodeSnapshot.Read(content, file, node.Member.Identity.ClusterId, out _, out _);
        Assert.That(snapshot.Configuration.Members.Select(member => member.Address), Is.EqualTo(new[] { addresses[0] }));
    }

    [Test]
    public async Task AnEntry_IsReportedAppliedOnlyAfterTheStateMachineHasFinishedIt()
    {
        using TemporaryDirectory directory = new();
        using HeldMachine machine = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new RaftNodeOptions { Directory = directory["node"], Address = TestCluster.FreeAddresses(1)[0] }, machine);
        Task<long> index = node.ProposeAsync(new byte[1]);
        await TestCluster.UntilAsync(() => machine.IsAsked);
        node.Member.Step(static _ => { }); // Raft learns the applied index
        long applied = node.Status!.Cursors.Applied;
        machine.GoOn();
        long entry = await index;
        Assert.That(applied, Is.LessThan(entry));

        // The caller may get its result before the index is published.
        await TestCluster.UntilAsync(() =>
        {
            node.Member.Step(static _ => { });
            return node.Status!.Cursors.Applied == entry;
        });
    }

    /// <summary>Applies nothing until the test releases it.</summary>
    private sealed class HeldMachine : IStateMachine<long>, IDisposable
    {
        private readonly ManualResetEventSlim _mayGoOn = new();
        private volatile bool _isAsked;

        public bool IsAsked => _isAsked;

        public void GoOn() => _mayGoOn.Set();

        public long Apply(in LogEntry entry)
        {
            _isAsked = true;
            _mayGoOn.Wait(TimeSpan.FromSeconds(20));
            return entry.Index;
        }

        public void Save(Stream snapshot)
        {
        }

        public void Restore(Stream snapshot)
        {
        }

        public void Dispose() => _mayGoOn.Dispose();
    }
}
