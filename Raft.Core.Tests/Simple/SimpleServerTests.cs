using NUnit.Framework;
using Raft.Storage;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>The promises of <see cref="SimpleRaftServer"/> to its host.</summary>
public sealed class SimpleServerTests
{
    [Test]
    public void EmptyStorage_FoundsNoCluster()
    {
        ListHost host = new ListHost(1, new Random(1)).Start();
        host.Step();
        host.Step(60_000);
        List<RequestOutcome> write = host.Propose("a");
        List<RequestOutcome> read = host.Request(host.Raft.Read);
        host.Step();
        Assert.That((write.Single(), read.Single()), Is.EqualTo((NotLeader, TryAgain)));
    }

    [Test]
    public void ABatch_IsPersistedOnce_AndEachOutcomeFollowsItsCommand()
    {
        ListHost host = new ListHost(1, new Random(1)).Found();
        string seen = "";
        for (byte[] buffer = [(byte)'a']; buffer[0] <= 'c'; buffer[0]++)
            host.Raft.Propose(buffer, _ => seen += host.State[^1]);

        host.Step();
        host.Step();
        Assert.That((seen, host.Persists), Is.EqualTo(("abc", 2)));
    }

    [Test]
    public void Requests_WaitForNoTick_AndAStoppedClockIsNamed()
    {
        ListHost[] hosts = [new ListHost(1, new Random(1)).Start(), new ListHost(2, new Random(2)).Start()];
        AssertSucceeds(hosts[0].Request(hosts[0].Raft.Bootstrap));
        AssertSucceeds(hosts[0].Request(done => hosts[0].Raft.AddMember(2, done)));
        AssertSucceeds(hosts[0].Propose("a"));
        foreach (ListHost host in hosts)
            AssertSucceeds(host.Request(host.Raft.Read));

        RaftStatus status = hosts[1].Raft.Status();
        Assert.That(status.Cursors.Applied, Is.EqualTo(status.LastEntry.Index));
        Assert.That(status.Warnings.Single(), Does.StartWith("No time passes"));

        void AssertSucceeds(List<RequestOutcome> outcomes)
        {
            for (int i = 0; i < 100; i++)
            {
                ListHost host = hosts[i % 2];
                host.Step(milliseconds: 0);
                host.Sent.ForEach(sent => hosts[sent.To - 1].Raft.Receive(sent.Bytes));
                host.Sent.Clear();
            }

            Assert.That(outcomes.Single(), Is.EqualTo(Succeeded));
        }
    }

    [Test]
    public void AFailedPersist_ReleasesNothing_AndStopsTheServer()
    {
        ListHost host = new ListHost(1, new Random(1)).Found();
        host.Raft.AddMember(2, _ => { });
        List<RequestOutcome> write = host.Propose("a");
        host.CrashAt = 0;
        Assert.Throws<IOException>(() => host.Step());
        Assert.That(() => host.Step(), Throws.InvalidOperationException.With.InnerException.TypeOf<IOException>());
        Assert.That(() => host.Propose("b"), Throws.InvalidOperationException);
        Assert.That((write.Count, host.State.Count, host.Sent.Count), Is.EqualTo((0, 0, 0)));
    }

    [Test]
    public void ARestart_SyncsBeforeItAcknowledges_AndKeepsItsVote()
    {
        SimpleCluster cluster = new();
        cluster.Isolate(1);
        while (cluster[2].Raft.Status().Term == 2)
            cluster.Run(1);

        cluster[2].Step();
        RaftStatus before = cluster[2].Raft.Status();
        int persists = cluster[2].Persists;
        cluster[2].Start().Step();
        Assert.That(cluster[2].Raft.Status().VotedFor, Is.EqualTo(before.VotedFor).And.Not.Zero);
        Assert.That(cluster[2].Persists, Is.EqualTo(persists + 1));
    }

    [Test]
    public void ARequestFromACallback_BelongsToTheNextBatch()
    {
        ListHost host = new ListHost(1, new Random(1)).Found();
        List<RequestOutcome> read = [];
        host.Raft.Read(_ =>
        {
            host.Propose("a");
            read = host.Request(host.Raft.Read);
            Assert.That(() => host.Step(), Throws.InvalidOperationException.With.Message.Contains("from a callback"));
        });
        host.Step();
        Assert.That((host.State.Count, read.Count), Is.EqualTo((0, 0)));
        host.Step();
        Assert.That((host.State.Single(), read.Single()), Is.EqualTo(("a", Succeeded)));
    }

    [Test]
    public void AnInputDuringPersist_IsRefused() => Assert.That(
        () => new ReentrantHost().Found(), Throws.InvalidOperationException.With.Message.Contains("one thread"));

    [Test]
    public void InvalidArguments_ChangeNothing()
    {
        Assert.That(new ListHost(1, new Random(1), new() { LeaseReads = true }).Start, Throws.ArgumentException);
        ListHost host = new ListHost(1, new Random(1), new() { MaxEntryBytes = 2, MaxUncommittedBytes = 2 }).Found();
        Assert.Throws<ArgumentOutOfRangeException>(() => host.Step(-1));
        Assert.Throws<ArgumentNullException>(() => host.Raft.Propose("a"u8, null!));
        List<RequestOutcome>[] writes = [host.Propose("abc"), host.Propose("ab"), host.Propose("cd")];
        host.Step();
        Assert.That(writes.Select(write => write.Single()), Is.EqualTo(new[] { Rejected, Succeeded, TryAgain }));
        Assert.That(host.State.Single(), Is.EqualTo("ab"));
    }

    [Test]
    public void TheLog_IsBounded_BySnapshotsOrByRejections([Values] bool hasSnapshots)
    {
        ListHost host = hasSnapshots ? new SnapshotListHost(1, new Random(1)) : new ListHost(1, new Random(1));
        host.Raft = new(1, host, [], new Random(1), new() { KeptBytes = 10 }) { MaxStoredBytes = 2000 };
        host.Request(host.Raft.Bootstrap);
        List<RequestOutcome> write = [];
        for (int i = 0; i < 200; i++)
        {
            write = host.Propose("a");
            host.Step();
        }

        RaftStatus status = host.Raft.Status();
        Assert.That(write.Single(), Is.EqualTo(hasSnapshots ? Succeeded : Rejected));
        Assert.That(status.Warnings, Has.Exactly(hasSnapshots ? 0 : 1).EqualTo(host.Raft.OutcomeReason));
        Assert.That(host.Stored, Has.Count.LessThan(hasSnapshots ? 2200 : 2200 + 4096),
            "the limit, one more write, and the record that seals it, with its padding");
        Assert.That(status.LastEntry.Index - status.LogBase.Index, Is.LessThan(30));
    }

    [Test]
    public void CommandsOfAnySize_AreReplicated()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        string[] commands = [.. Enumerable.Range(0, 20).Select(i => new string((char)('a' + i), i * i * 200))];
        foreach (string command in commands)
        {
            cluster[1].Propose(command);
            cluster.Run(1);
        }

        cluster[2].Start();
        cluster.Run(30);
        Assert.That(cluster.Hosts.Select(host => host.State), Is.All.EqualTo(commands));
    }

    [Test]
    public void AMalformedMessage_IsRefused_AndTheNodeGoesOn()
    {
        SimpleCluster cluster = new();
        cluster[1].Propose("a");
        cluster[1].Step();
        byte[] message = cluster[1].Sent.Last(sent => sent.To == 2).Bytes;
        for (int at = 0; at < message.Length; at++)
        {
            byte[] damaged = [.. message];
            damaged[at] ^= 1;
            Assert.That(cluster[2].Raft.Receive(damaged), Is.False);
            Assert.That(cluster[2].Raft.Receive(message.AsSpan(0, at)), Is.False);
            Assert.That(cluster[2].Raft.Receive(WithChecksum(message[..Math.Max(at, 4)])), Is.False);
        }

        Assert.That(cluster[2].Raft.Receive(WithChecksum([.. message[..4], 2, .. message[5..]])), Is.False);
        foreach (byte sender in new byte[] { 0, 2 })
            Assert.That(cluster[2].Raft.Receive(WithChecksum([.. message[..13], sender, .. message[14..]])), Is.False);

        byte[] withoutCluster = WithChecksum([.. message[..5], .. new byte[8], .. message[13..]]);
        Assert.That(new ListHost(2, new Random(9)).Start().Raft.Receive(withoutCluster), Is.False);
        Assert.That(cluster[3].Raft.Receive(message), Is.False);
        Assert.That(cluster[3].Raft.Status().Warnings.Single(), Does.Contain("to node 2"));
        ListHost otherFounder = new ListHost(2, new Random(9)).Found().Start();
        Assert.That(otherFounder.Raft.Receive(message), Is.False);
        Assert.That(otherFounder.Raft.Status().Warnings.Single(), Does.Contain("Bootstrap on only one"));

        cluster.Run(210);
        Assert.That(cluster[2].State.Single(), Is.EqualTo("a"));
        Assert.That(cluster[2].Raft.Status().Warnings, Is.Empty);

        static byte[] WithChecksum(byte[] bytes) =>
            [.. BitConverter.GetBytes(Crc32C.Of(bytes.AsSpan(4))), .. bytes[4..]];
    }

    [Test]
    public void EveryRequest_Ends_WhenLinksAreCut()
    {
        SimpleCluster cluster = new();
        cluster.CutLinks.UnionWith([(2, 1), (4, 1)]);
        List<RequestOutcome> read = cluster[2].Request(cluster[2].Raft.Read);
        List<RequestOutcome> added = cluster.AddMember(cluster[1]);
        cluster.Run(210);
        Assert.That((read.Single(), added.Single()), Is.EqualTo((TryAgain, Unknown)));

        cluster.Isolate(1);
        List<RequestOutcome> write = cluster[1].Propose("a");
        cluster.Run(30);
        Assert.That(write.Single(), Is.EqualTo(Unknown));
    }

    [Test]
    public void AConfirmedRead_ReleasesNoLaterOne()
    {
        SimpleCluster cluster = new();
        List<RequestOutcome> first = cluster[1].Request(cluster[1].Raft.Read);
        cluster.Run(1);
        List<RequestOutcome> second = cluster[1].Request(cluster[1].Raft.Read);
        cluster.Run(1);
        cluster.Isolate(1);
        cluster.Run(40);
        Assert.That((first.Single(), second.Single()), Is.EqualTo((Succeeded, TryAgain)));
    }

    [Test]
    public void AProposal_Ends_WhenOnlyHeartbeatsArrive()
    {
        SimpleCluster cluster = new(hasSnapshots: false) { MaxMessageBytes = 1000 };
        cluster.Run(300);
        List<RequestOutcome> write = cluster[1].Propose(new string('a', 1000));
        cluster.Run(190);
        Assert.That(write, Is.Empty);
        cluster.Run(20);
        Assert.That(write.Single(), Is.EqualTo(Unknown));

        cluster.MaxMessageBytes = int.MaxValue;
        List<List<RequestOutcome>> later = [];
        for (int i = 0; i < 250; i++)
        {
            later.Add(cluster[1].Propose("b"));
            cluster.Run(1);
        }

        cluster.Run(10);
        Assert.That(later.Select(outcomes => outcomes.Single()), Is.All.EqualTo(Succeeded));
        Assert.That(write, Has.Count.EqualTo(1));
    }

    [Test]
    public void TheLog_IsBounded_WhileASnapshotNeverArrives()
    {
        SnapshotListHost leader = new(1, new Random(1));
        ListHost joiner = new SnapshotListHost(2, new Random(2)).Start();
        leader.Found(new string('a', 1000), "b");
        leader.Raft = new(1, leader, [.. leader.Stored], new Random(3), new() { KeptBytes = 0 })
        {
            MaxStoredBytes = 5000,
        };
        leader.Raft.AddMember(2, _ => { });
        for (int i = 0; i < 200; i++)
        {
            leader.Propose("c");
            StepAndDeliverShortMessages(leader, joiner);
            StepAndDeliverShortMessages(joiner, leader);
        }

        Assert.That(leader.Raft.Status().Peers.Single().State, Is.EqualTo(PeerState.Snapshot));
        Assert.That(leader.State, Has.Count.GreaterThan(200));
        Assert.That(leader.Stored, Has.Count.LessThan(5100));

        static void StepAndDeliverShortMessages(ListHost from, ListHost to)
        {
            from.Step();
            from.Sent.FindAll(sent => sent.Bytes.Length < 1000).ForEach(sent => to.Raft.Receive(sent.Bytes));
            from.Sent.Clear();
        }
    }

    [Test]
    public void ANewMember_CatchesUp_WhileWritesGoOn()
    {
        SimpleCluster cluster = new();
        cluster[1].Propose(new string('a', 5000));
        cluster.Run(10);
        List<RequestOutcome> added = cluster.AddMember(cluster[1]);
        for (int i = 0; i < 1000 && added.Count == 0; i++)
        {
            cluster[1].Propose("b");
            if (i % 5 == 0)
                cluster.Run(1);
        }

        Assert.That(added.SingleOrDefault(), Is.EqualTo(Succeeded));
    }

    [Test]
    public void AMemberWhoseLastRecordIsDamaged_GetsItsEntriesAgain([Values(1, 2)] int id)
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster[1].Propose("a");
        cluster.Run(10);
        cluster[id].Stored[^6] ^= 1;
        cluster[id].Start();
        cluster.Run(80);
        Assert.That(cluster[id].State.Single(), Is.EqualTo("a"));
    }

    [Test]
    public void ANodeWithoutItsStorage_IsReplacedUnderANewId()
    {
        SimpleCluster cluster = new();
        SimpleRaftServer leader = cluster[1].Raft;
        cluster[1].Propose("a");
        cluster[3].Stored.Clear();
        cluster[3].Start();
        cluster.Run(10);
        Assert.That(Outcome(cluster[3].Raft.Bootstrap), Is.EqualTo(Rejected));
        Assert.That(Outcome(done => leader.AddMember(3, done)), Is.EqualTo(Rejected));
        Assert.That(Outcome(done => leader.RemoveMember(9, done)), Is.EqualTo(Rejected));
        Assert.That(Outcome(done => cluster[2].Raft.RemoveMember(3, done)), Is.EqualTo(NotLeader));
        cluster.AddMember(cluster[1]);
        Assert.That(Outcome(done => leader.AddMember(4, done)), Is.EqualTo(Succeeded));
        Assert.That(Outcome(done => leader.RemoveMember(3, done)), Is.EqualTo(Succeeded));
        Assert.That(Outcome(done => leader.RemoveMember(3, done)), Is.EqualTo(Succeeded));
        Assert.That(Outcome(done => leader.RemoveMember(1, done)), Is.EqualTo(Succeeded));
        Assert.That(Outcome(cluster[4].Raft.Read), Is.EqualTo(Succeeded));
        Assert.That(cluster[4].State.Single(), Is.EqualTo("a"));

        RequestOutcome? Outcome(Action<Action<RequestOutcome>> request)
        {
            RequestOutcome? result = null;
            request(outcome => result = outcome);
            cluster.Run(40);
            return result;
        }
    }

    private sealed class ReentrantHost() : ListHost(1, new Random(1))
    {
        public override void Persist(ReadOnlySpan<byte> bytes, bool replace) => Propose("a");
    }
}
