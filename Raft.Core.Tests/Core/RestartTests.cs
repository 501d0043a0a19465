using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>
/// How a restarted server reconciles its log and snapshot, which a power cut may have left out of step.
/// </summary>
public sealed class RestartTests
{
    private static readonly ClusterConfiguration Members =
        ClusterConfiguration.Empty.With(new Member(1, IsVoter: true, "here", 1));

    [Test]
    public void LogThatContainsTheSnapshotsLastEntryIsKept()
    {
        MemoryLog log = Log(1, 1, 2, 2);
        RaftServer server = Restart(log, new EntryId(1, 2));
        Assert.That((log.Base, log.Last), Is.EqualTo((EntryId.None, new EntryId(2, 4))));
        Assert.That(server.Cursors, Is.EqualTo(new LogCursors(4, 4, 2, 2)));
    }

    [TestCase(2, 3)]
    [TestCase(2, 4)]
    [TestCase(1, 5)]
    public void LogThatLacksTheSnapshotsEntryIsDropped(long term, long index)
    {
        // The log has up to four uncommitted entries of term 1: longer than the snapshot, as long, and shorter.
        MemoryLog log = Log(1, 1, 1, 1);
        EntryId covered = new(term, index);
        RaftServer server = Restart(log, covered);
        Assert.That((log.Base, log.Last), Is.EqualTo((covered, covered)));
        Assert.That(server.Cursors, Is.EqualTo(new LogCursors(index, index, index, index)));
    }

    [Test]
    public void LatestConfigurationOfSnapshotAndLogIsUsed()
    {
        MemoryLog log = Log(1, 1);
        Assert.That(Restart(log, new EntryId(1, 2)).Configuration.Members, Has.Count.EqualTo(1));
        log.Append(new LogEntry(new EntryId(1, 3), EntryType.Configuration, 0,
            Members.With(new Member(2, IsVoter: false, "there")).Encode()));
        Assert.That(Restart(log, new EntryId(1, 2)).Configuration.Members, Has.Count.EqualTo(2));
    }

    private static MemoryLog Log(params ReadOnlySpan<long> terms)
    {
        MemoryLog log = new();
        foreach (long term in terms)
            log.Append(LoneServer.Entry(term, log.Last.Index + 1));

        return log;
    }

    private static RaftServer Restart(MemoryLog log, EntryId covered)
    {
        RaftSnapshot snapshot = new(new SnapshotId(covered, 10, 1), 0, Members);
        return new RaftServer(1, new RaftOptions(), log, new LoneServer(1, 0), new Random(1),
            new RaftRestart(1, 3, 0, snapshot));
    }
}
