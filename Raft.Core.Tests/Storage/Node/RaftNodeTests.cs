using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The public API of a node, in an in-process cluster on loopback.</summary>
[Category("Threads")]
public sealed class RaftNodeTests
{
    [Test]
    public async Task AnyNode_AcceptsProposalsAndReads()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        long sum = 0;
        for (int i = 0; i < 30; i++)
        {
            sum += i;
            Assert.That(await cluster[i % 3].ProposeAsync(TestCounters.Add(1, i)), Is.EqualTo(sum));
            int reader = (i + 1) % 3;
            Assert.That(await cluster[reader].ReadAsync(() => cluster.CountersOf(reader)[1]), Is.EqualTo(sum));
        }
    }

    /// <summary>The bootstrap node could commit alone, but those entries would be lost with its disk.</summary>
    [Test]
    public void Nothing_IsProposedBeforeAllInitialMembersHaveJoined()
    {
        using SimulatedNodes<long> cluster = new(3, _ => new TestCounters());
        cluster[1].Start();
        cluster[2].Start();
        Task<long> proposal = cluster[1].Begin(node => node.ProposeAsync(TestCounters.Add(1, 1)));
        cluster.RunFor(3 * cluster.Settings.ElectionTimeout);
        Assert.That(proposal.IsCompleted, Is.False);
        cluster[3].Start();
        Assert.That(cluster.Await(proposal), Is.EqualTo(1));
        Assert.That(cluster[1].Node.Members.Count(member => member.IsVoter), Is.EqualTo(3));
    }

    [Test]
    public void AnAddressInUse_IsReported()
    {
        using Socket taken = new(SocketType.Stream, ProtocolType.Tcp);
        taken.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        taken.Listen();
        using TemporaryDirectory directory = new();
        string address = $"{taken.LocalEndPoint}";
        Assert.That(
            () => RaftNode.StartAsync(
                new RaftNodeOptions { Address = address, Members = [address], Directory = directory.Path }, new TestCounters()),
            Throws.InstanceOf<SocketException>().With.Message.Contains(address));
    }

    [Test]
    [Category("Long")]
    public async Task WithoutAMajority_NothingIsAnswered()
    {
        await using TestCluster cluster = new(3);
        cluster.Options = cluster.Options with { Timeout = TimeSpan.FromSeconds(3) };
        await cluster.StartAsync(0, 1, 2);
        int leader = await cluster.LeaderAsync();
        await TestCluster.OnceAvailableAsync(() => cluster[leader].ProposeAsync(TestCounters.Add(1, 1)));
        await cluster.StopAsync((leader + 1) % 3);
        await cluster.StopAsync((leader + 2) % 3);

        Assert.That(() => cluster[leader].ProposeAsync(TestCounters.Add(1, 1)),
            Throws.InstanceOf<RaftOutcomeUnknownException>(), "it is in the leader's log");
        Assert.That(() => cluster[leader].ReadAsync(() => 0), Throws.InstanceOf<RaftUnavailableException>());
        Assert.That(() => cluster[leader].ProposeAsync(TestCounters.Add(1, 1)),
            Throws.InstanceOf<RaftUnavailableException>(), "it does not lead any more");

        using CancellationTokenSource cancelled = new(TimeSpan.FromMilliseconds(50));
        Assert.That(() => cluster[leader].ProposeAsync(TestCounters.Add(1, 1), cancelled.Token),
            Throws.InstanceOf<OperationCanceledException>());
        Assert.That(() => cluster[leader].ReadAsync(() => 0, cancelled.Token),
            Throws.InstanceOf<OperationCanceledException>());
    }

    [Test]
    public async Task InvalidCalls_FailImmediately()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        RaftNode<long> node = cluster[0];
        Assert.That(await node.ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1), "a cluster of one");
        Assert.That(() => node.ProposeAsync(new byte[1001]),
            Throws.ArgumentException.With.Message.Contains("1001 bytes"));
        Assert.That(() => node.ReadAsync<int>(() => throw new FormatException()), Throws.InstanceOf<FormatException>());
        Assert.That(() => node.LeaveAsync(),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("the last member that votes"));
        Assert.That(() => node.RemoveAsync(9),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("never was a node 9"));
        Assert.That(
            () => RaftNode.StartAsync(
                cluster.Options with { Directory = cluster.DirectoryOf(0), Address = cluster.Addresses[0] },
                new TestCounters()),
            Throws.InstanceOf<DataDirectoryLockedException>());
        await node.DisposeAsync();
        await node.DisposeAsync();
        Assert.That(() => node.ProposeAsync(TestCounters.Add(1, 1)), Throws.InstanceOf<ObjectDisposedException>());
        Assert.That(node.Completion.IsCompletedSuccessfully);
    }

    [TestCase("", "host:port")]
    [TestCase("localhost", "host:port")]
    [TestCase("localhost:70000", "host:port")]
    public void AnInvalidAddress_IsRefused(string address, string message) => Assert.That(
        () => RaftNode.StartAsync(new RaftNodeOptions { Directory = "never", Address = address }, new TestCounters()),
        Throws.ArgumentException.With.Message.Contains(message));

    /// <summary>
    /// The entry is too short for the state machine, on every node and again when the log is replayed.
    /// </summary>
    [Test]
    public async Task AnUnreadableEntry_IsRefused_AndStopsNoNode()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        await cluster.StartAsync(0, 1, 2);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        for (int node = 0; node < 3; node++)
            Assert.That(() => cluster[node].ProposeAsync(new byte[1]), Throws.InstanceOf<ArgumentException>());

        for (int node = 0; node < 3; node++)
            await cluster.StopAsync(node);

        await cluster.StartAsync(0, 1, 2);
        for (int node = 0; node < 3; node++)
            Assert.That(await cluster[node].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(node + 2));
    }

    /// <summary>After the failure, no result of the state machine could be trusted.</summary>
    [Test]
    public async Task AFailingStateMachine_StopsItsNode_UntilTheEntryIsSkipped()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        await cluster[0].ProposeAsync(TestCounters.Add(1, long.MaxValue));
        Assert.That(() => cluster[0].ProposeAsync(TestCounters.Add(1, 1)),
            Throws.InstanceOf<RaftOutcomeUnknownException>());
        RaftEntryFailedException? failure = await Assert.CatchAsync<RaftEntryFailedException>(() => cluster[0].Completion);
        Assert.That(failure?.InnerException, Is.InstanceOf<OverflowException>());
        Assert.That(failure?.Message, Does.Contain($"entry {failure?.Index}:"));
        Assert.That(() => cluster[0].ReadAsync(() => 0),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains($"entry {failure?.Index}:"));

        await cluster.StopAsync(0);
        cluster.Options = cluster.Options with { SkippedEntries = [failure!.Index] };
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ProposeAsync(TestCounters.Add(1, -1)), Is.EqualTo(long.MaxValue - 1));
    }

    [Test]
    public async Task ASnapshot_BringsANewNodeUpToDate()
    {
        await using TestCluster cluster = new(4);
        cluster.Options = cluster.Options with
        {
            SnapshotInterval = 20_000,
            Members = cluster.Addresses[..3],
            Raft = cluster.Options.Raft with { KeptEntries = 10, MaxSnapshotChunkBytes = 100 },
        };
        await cluster.StartAsync(0, 1, 2);
        int leader = await cluster.LeaderAsync(); // a snapshot could hide the results of a slow follower's proposals
        await Task.WhenAll(
            Enumerable.Range(0, 1000).Select(i => cluster[leader].ProposeAsync(TestCounters.Add(i % 100, 1))));
        await TestCluster.UntilAsync(() => cluster[leader].Status!.Snapshot is not null); // nodes save one at a time

        await cluster.StartAsync(3);
        Assert.That(await cluster[3].ReadAsync(() => Enumerable.Range(0, 100).Sum(i => cluster.CountersOf(3)[i])),
            Is.EqualTo(1000));
        await TestCluster.UntilAsync(() => cluster[3].Members.Count(member => member.IsVoter) == 4);
        await cluster.StopAsync(3);
        await cluster.StartAsync(3);
        Assert.That(await cluster[3].ReadAsync(() => Enumerable.Range(0, 100).Sum(i => cluster.CountersOf(3)[i])),
            Is.EqualTo(1000));
    }

    [Test]
    [Category("Long")]
    public async Task Nodes_LeaveAndAreRemoved()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        await TestCluster.UntilAsync(() => cluster[0].Members.Count(member => member.IsVoter) == 3);
        int leader = await cluster.LeaderAsync();
        await cluster[leader].LeaveAsync();
        Assert.That(cluster[leader].Completion.IsCompletedSuccessfully);

        (int first, int second) = ((leader + 1) % 3, (leader + 2) % 3);
        Assert.That(await cluster[first].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
        RaftNode<long> removed = cluster[second];
        await cluster[first].RemoveAsync(removed.NodeId);
        Assert.That(cluster[first].Members, Has.Count.EqualTo(1));
        Assert.That(async () => await removed.Completion.WaitAsync(TimeSpan.FromSeconds(10)),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("removed"));
        Assert.That(await cluster[first].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2));
    }

    /// <summary>
    /// The bootstrap node has lost its disk. It must not bootstrap a second cluster or vote under its old identity.
    /// </summary>
    [Test]
    [Category("Long")]
    public async Task ABootstrapNodeThatLostItsDisk_JoinsAsANewNode()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        await cluster.StartAsync(0, 1, 2);
        await TestCluster.UntilAsync(() => cluster[0].Members.Count(member => member.IsVoter) == 3);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 5));
        Assert.That(cluster[0].NodeId, Is.EqualTo(1));
        await cluster.StopAsync(0);
        Directory.Delete(cluster.DirectoryOf(0), recursive: true);

        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ReadAsync(() => cluster.CountersOf(0)[1]), Is.EqualTo(5));
        Assert.That(cluster[0].NodeId, Is.EqualTo(4));
        await TestCluster.UntilAsync(() => cluster[1].Members.Count(member => member.IsVoter) == 3);
        Assert.That(cluster[1].Members.Select(member => member.Id), Is.EqualTo(new[] { 2, 3, 4 }));
    }

    [Test]
    public async Task Calls_AreTracedAsChildrenOfTheCurrentActivity()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => new TestCounters());
        using Activity request = new Activity("request").Start();
        ConcurrentQueue<string> seen = new();
        using ActivityListener listener = new()
        {
            ShouldListenTo = source => source.Name == "Raft.Storage",
            Sample = (ref options) => options.TraceId == request.TraceId
                ? ActivitySamplingResult.AllData : ActivitySamplingResult.None,
            ActivityStopped = call =>
                seen.Enqueue($"{call.OperationName} {call.GetTagItem("raft.node")} {call.Status}"),
        };
        ActivitySource.AddActivityListener(listener);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        await cluster[0].ReadAsync(() => 0);
        await Assert.CatchAsync<ArgumentException>(() => cluster[0].ProposeAsync(new byte[1]));
        Assert.That(seen, Is.EqualTo(
            new[] { "raft.proposal node0:1 Unset", "raft.read node0:1 Unset", "raft.proposal node0:1 Error" }));
    }

    [Test]
    public async Task ANode_PublishesMetrics()
    {
        HashSet<string> seen = [];
        await using TestCluster cluster = new(1);
        using MeterListener listener = new()
        {
            InstrumentPublished = (instrument, hears) =>
            {
                if (instrument.Meter.Name == "Raft.Storage"
                    && instrument.Meter.Tags!.Any(tag => (string?)tag.Value == cluster.Addresses[0]))
                {
                    hears.EnableMeasurementEvents(instrument);
                }
            },
        };
        listener.SetMeasurementEventCallback<double>((instrument, value, _, _) => Note(instrument, value));
        listener.SetMeasurementEventCallback<long>((instrument, value, _, _) => Note(instrument, value));
        listener.SetMeasurementEventCallback<int>((instrument, value, _, _) => Note(instrument, value));
        listener.Start();
        await cluster.StartAsync(0);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        await TestCluster.UntilAsync(() => cluster[0].Status!.Cursors.Applied > 0); // Raft learns it after the caller
        listener.RecordObservableInstruments();
        Assert.That(seen,
            Is.SupersetOf(
                new[] { "raft.call.duration", "raft.log.sync.duration", "raft.leader", "raft.term", "raft.committed",
                    "raft.applied", "raft.log.size" }));

        void Note(Instrument instrument, double value)
        {
            lock (seen)
            {
                if (value > 0)
                    seen.Add(instrument.Name);
            }
        }
    }
}
