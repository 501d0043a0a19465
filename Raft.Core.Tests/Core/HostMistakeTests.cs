using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>A host's mistake gets a warning or an exception that names its duty, and the right call none.</summary>
public sealed class HostMistakeTests
{
    private static readonly EntryId First = new(1, 1);
    private static readonly SnapshotId Snapshot = new(new EntryId(2, 9), 1, 1);
    private static readonly Member Self = new(1, IsVoter: true, "", 1);
    private static readonly ClusterConfiguration Members = ClusterConfiguration.Empty.With(Self);
    private static readonly SnapshotRequest Chunk = new(2, 2, Snapshot, 0, 0, 0, Members.Encode(), new byte[1]);

    private static readonly Dictionary<string, Action<RaftServer>> InvalidCalls = new()
    {
        ["MoveMember"] = s => s.MoveMember(1, null!, out _),
        ["SnapshotInstalled"] = s => s.SnapshotInstalled(Snapshot),
        ["SnapshotRejected"] = s => s.SnapshotRejected(Snapshot),
        ["SnapshotTaken"] = s => s.SnapshotTaken(Snapshot),
        ["EntriesApplied"] = s => s.EntriesApplied(9),
        ["Periodic"] = s => s.Periodic(TimeSpan.MaxValue),
        ["RecoverAlone"] = s => s.RecoverAlone(long.MaxValue),
        ["a founder's address"] = s => s.BootstrapTogether([Self with { Address = null! }]),
        ["a founder's role"] = s => s.BootstrapTogether([Self with { Role = (MemberRole)9 }]),
        ["a gap in entries"] = s => s.Receive(2, Append(LoneServer.Entry(3, 2), LoneServer.Entry(3, 4))),
        ["an entry's members"] = s => s.Receive(2, Append(new LogEntry(new(3, 2), EntryType.Configuration, 0, null))),
        ["a snapshot's members"] = s => s.Receive(2, Chunk with { Configuration = default }),
        ["a long chunk"] = s => s.Receive(2, Chunk with { Chunk = new byte[2] }),
    };

    private static IEnumerable<string> InvalidCallNames => InvalidCalls.Keys;

    [Test]
    public void AnInvalidArgument_ChangesNothing(
        [ValueSource(nameof(InvalidCallNames))] string call, [Values] bool leads)
    {
        RaftServer server = leads ? Founder() : Start(new MemoryLog());
        var before = (server.Term, server.Role, server.Cursors, server.State.Now);
        Assert.Catch(() => InvalidCalls[call](server));
        Assert.That((server.Term, server.Role, server.Cursors, server.State.Now), Is.EqualTo(before));
        Assert.That(server.Replicate, Throws.Nothing);
    }

    [Test]
    public void MissingEntriesApplied_IsNamed([Values] bool errs)
    {
        RaftServer server = Founder();
        server.Options = new RaftOptions { MaxUnappliedBytes = 1 };
        server.Propose(new byte[1], out EntryId id);
        server.LogSynced(id);
        if (!errs)
            server.EntriesApplied(id.Index - 1);

        AssertWarns(server, errs, "EntriesApplied");
    }

    [Test]
    public void ABurstAfterIdleTime_IsNoMistake_UntilItsReportIsOverdue([Values] bool errs)
    {
        RaftServer server = Founder();
        server.Options = new RaftOptions { MaxUnappliedBytes = 1 };
        server.EntriesApplied(server.Cursors.Committed);
        server.Periodic(TimeSpan.FromMinutes(1));
        for (int i = 0; i < 2; i++)
        {
            server.Propose(new byte[1], out EntryId id);
            server.LogSynced(id);
        }

        server.Periodic(TimeSpan.FromSeconds(errs ? 2 : 1));
        AssertWarns(server, errs, "EntriesApplied");
    }

    [Test]
    public void MissingSnapshotInstalled_IsNamed([Values] bool errs)
    {
        LoneServer host = new(2, 0);
        host.Server.Receive(2, Chunk);
        host.PassElectionTimeout();
        if (!errs)
            host.Server.SnapshotInstalled(Snapshot);

        AssertWarns(host.Server, errs, "SnapshotInstalled");
    }

    [Test]
    public void MissingPeriodic_IsNamed([Values] bool errs)
    {
        RaftServer server = Founder();
        for (int i = 0; i < 200; i++)
            server.Replicate();
        if (!errs)
            server.Periodic(TimeSpan.FromMilliseconds(10));

        AssertWarns(server, errs, "must call Periodic");
    }

    [Test]
    public void TotalTimeInPeriodic_IsNamed([Values] bool errs)
    {
        RaftServer server = Founder();
        for (int i = 0; i < 100; i++)
            server.Periodic(TimeSpan.FromMilliseconds(errs ? 10 * i : 5000 + (i % 5)));

        AssertWarns(server, errs, "not the total time");
    }

    [Test]
    public void AnEmptyLogWithoutALeader_IsNamed([Values] bool errs)
    {
        RaftServer server = errs ? Start(new MemoryLog()) : Founder();
        server.Periodic(TimeSpan.FromSeconds(2));
        AssertWarns(server, errs, "stored log.*Bootstrap");
    }

    [Test]
    public void ASnapshotWithoutMembers_IsNamed([Values] bool errs) => AssertWarns(
        Start(new MemoryLog(), 2, new RaftSnapshot(Snapshot, 0, errs ? ClusterConfiguration.Empty : Members)),
        errs, "ConfigurationAt");

    [Test]
    public void TheReceiversIdAsSender_IsNamed([Values] bool errs)
    {
        RaftServer server = new LoneServer(2, 0).Server;
        server.Receive(errs ? 1 : 2, Append());
        AssertWarns(server, errs, "sender's id");
    }

    [Test]
    public void AReusedPayload_IsNamed([Values] bool errs)
    {
        RaftServer server = Founder();
        byte[] payload = [1];
        server.Propose(payload, out EntryId id);
        payload[0] = (byte)(errs ? 2 : 1);
        server.LogSynced(id);
        AssertWarns(server, errs, "must not reuse");
    }

    [Test]
    public void ACodecWithoutTheType_IsNamed([Values] bool errs)
    {
        LoneServer host = new(2, 0);
        host.Append(2, First, 3, new(new(2, 2), errs ? default : EntryType.Noop, 0, null), LoneServer.Entry(2, 3));
        AssertWarns(host.Server, errs, "LogEntry.Type");
    }

    [Test]
    public void ASecondBootstrap_IsNamed([Values] bool errs)
    {
        RaftServer server = errs ? Founder() : Start(new MemoryLog());
        server.Receive(2, Append());
        AssertWarns(server, errs, "Bootstrap on only one");
    }

    [Test]
    public void ASnapshotsWrongTerm_IsNamed_IfACrashCouldExplainIt([Values] bool errs) =>
        AssertWarns(Start(CompactedLog(), 5, At(errs ? 3 : 2, 3)), errs, "term and index");

    [TestCase(3, 2)]
    [TestCase(1, 3)]
    [TestCase(6, 3)]
    public void ASnapshotsImpossibleTerm_IsRefused_BeforeTheLogIsDropped(long term, long index)
    {
        MemoryLog log = CompactedLog();
        AssertThrows(() => Start(log, 5, At(term, index)), "term and index");
        Assert.That(log.Last, Is.EqualTo(new EntryId(2, 4)));
    }

    [Test]
    public void Exceptions_NameTheHostsDuty()
    {
        AssertThrows(() => Start(CompactedLog(), 0, At(2, 2)), "PersistTermAndVote");
        AssertThrows(() => Start(CompactedLog(), 2), "must pass its latest snapshot");
        AssertThrows(() => Founder().EntriesApplied(9), "state is durable");
        RaftServer server = Founder();
        AssertThrows(() => server.Receive(2, Append() with { Term = server.Term }), "Bootstrap on only one");
        AssertThrows(server.Replicate, "two threads.*callback.*restart");
    }

    private static AppendRequest Append(params LogEntry[] entries) => new(3, 2, First, 0, 0, entries);

    private static RaftSnapshot At(long term, long index) => new(new SnapshotId(new(term, index), 1, 1), 0, Members);

    private static RaftServer Start(MemoryLog log, long term = 0, RaftSnapshot? snapshot = null) =>
        new(1, new RaftOptions(), log, new LoneServer(1, 0), new Random(1), new RaftRestart(1, term, 0, snapshot));

    private static RaftServer Founder()
    {
        MemoryLog log = new();
        RaftServer server = Start(log);
        server.Bootstrap("");
        server.LogSynced(log.Last);
        return server;
    }

    private static MemoryLog CompactedLog()
    {
        MemoryLog log = new();
        log.ResetTo(new EntryId(2, 2));
        log.Append(LoneServer.Entry(2, 3));
        log.Append(LoneServer.Entry(2, 4));
        return log;
    }

    private static void AssertWarns(RaftServer server, bool errs, string duty) =>
        Assert.That(string.Join('\n', server.Status().Warnings), Does.Match(errs ? duty : "^$"));

    private static void AssertThrows(Action call, string duty) =>
        Assert.That(() => call(), Throws.Exception.With.Message.Match(duty));
}
