using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>Which entries and configurations the log retains after a snapshot.</summary>
public sealed class CompactionTests
{
    private const int Entries = 10;
    private const int PayloadBytes = 100;

    [TestCase(0, 8)]
    [TestCase(3, 5)]
    [TestCase(100, 0)]
    public void RetainedEntriesAreLimitedByTheOptions(int kept, long @base)
    {
        LoneServer server = Follower(new RaftOptions { KeptEntries = kept });
        server.Server.SnapshotTaken(At(server, 8));
        Assert.That(server.Base.Index, Is.EqualTo(@base));
        Assert.That(server.Server.Status().Snapshot, Is.EqualTo(At(server, 8)));
    }

    [TestCase(0, 8)]
    [TestCase(PayloadBytes - 1, 8)]
    [TestCase(PayloadBytes, 7)]
    [TestCase((3 * PayloadBytes) + 1, 5)]
    public void RetainedBytesAreLimitedByTheOptions(long kept, long @base)
    {
        LoneServer server = Follower(new RaftOptions { KeptBytes = kept });
        server.Server.SnapshotTaken(At(server, 8));
        Assert.That(server.Base.Index, Is.EqualTo(@base));
    }

    [Test]
    public void RetainedEntriesCountFromTheLatestSnapshot()
    {
        LoneServer server = Follower(new RaftOptions { KeptEntries = 2 });
        server.Server.SnapshotTaken(At(server, 4));
        Assert.That(server.Base.Index, Is.EqualTo(2));
        server.Server.SnapshotTaken(At(server, 9));
        Assert.That(server.Base.Index, Is.EqualTo(7));
    }

    [Test]
    public void OlderSnapshotChangesNothing()
    {
        LoneServer server = Follower(new RaftOptions { KeptEntries = 4 });
        server.Server.SnapshotTaken(At(server, 8));
        server.Server.SnapshotTaken(At(server, 5));
        Assert.That((server.Server.Status().Snapshot, server.Base.Index), Is.EqualTo(((SnapshotId?)At(server, 8), 4L)));
    }

    [Test]
    public void NewSnapshotOfTheSameEntryReplacesTheOneBeingSent()
    {
        LoneServer leader = new(2, 0);
        leader.Server.Options = leader.Server.Options with { KeptEntries = 0 };
        leader.BecomeLeader();
        Commit(leader);
        SnapshotId first = At(leader, leader.Last.Index);
        SnapshotId again = first with { Size = first.Size + 1, Checksum = first.Checksum + 1 };
        leader.Server.SnapshotTaken(first);
        leader.Server.SnapshotTaken(again);
        leader.Sent.Clear();
        leader.Server.Receive(3, new AppendReply(leader.Server.Term, false, 1, EntryId.None, 0, 3));
        Assert.That(leader.TakeReply<SnapshotRequest>().Snapshot, Is.EqualTo(again));
    }

    [Test]
    public void SnapshotOfUnappliedEntriesIsRefused()
    {
        LoneServer server = Follower(new RaftOptions(), committed: 7);
        Assert.That(() => server.Server.SnapshotTaken(At(server, 8)), Throws.TypeOf<RaftInvariantException>());
    }

    [Test]
    public void SnapshotOfAnEntryThatIsNotInTheLogIsRefused()
    {
        LoneServer server = Follower(new RaftOptions());
        Assert.That(() => server.Server.SnapshotTaken(new SnapshotId(new EntryId(1, 8), 1, 1)),
            Throws.TypeOf<RaftInvariantException>(), "entry 8 is of term 2");
    }

    [Test]
    public void ConfigurationsBeforeTheSnapshotAreDiscarded()
    {
        LoneServer server = Follower(new RaftOptions());
        Assert.That(server.Server.ConfigurationAt(1).Members, Has.Count.EqualTo(3));
        server.Server.SnapshotTaken(At(server, 8));
        Assert.That(server.Server.ConfigurationAt(8).Members, Has.Count.EqualTo(3));
        Assert.That(() => server.Server.ConfigurationAt(7), Throws.TypeOf<ArgumentOutOfRangeException>());
    }

    [Test]
    public void SnapshotCoversUnsyncedEntriesAndTheLeaderIsNotified()
    {
        LoneServer server = new(2, 0);
        server.Server.Receive(2,
            new AppendRequest(2, 2, new EntryId(1, 1), 3, 0, new[] { LoneServer.Entry(2, 2), LoneServer.Entry(2, 3) }));
        server.Sent.Clear();
        server.Server.SnapshotTaken(At(server, 3));
        Assert.That(server.TakeReply<AppendReply>().Match, Is.EqualTo(3));
        Assert.That(server.Server.Cursors.Synced, Is.EqualTo(3));
    }

    [Test]
    public void SnapshotTransferToAnUnresponsivePeerDoesNotBlockCompaction()
    {
        LoneServer leader = SendingASnapshot(out _);
        Assert.That(leader.Take<SnapshotRequest>(), Is.Not.Empty, "node 3 lacks everything");
        for (int i = 0; i < 5; i++)
        {
            leader.Server.Periodic(leader.Server.Options.ElectionTimeout / 3);
            leader.Server.Propose(new byte[1], out _);
            Commit(leader);
        }

        leader.Server.SnapshotTaken(At(leader, leader.Last.Index));
        Assert.That(leader.Base, Is.EqualTo(leader.Last), "node 3 was not heard for an election timeout");
    }

    [TestCase(-1, true)]
    [TestCase(0, false)]
    public void SnapshotTransferRetainsLaterEntriesForAnElectionTimeout(int milliseconds, bool isHeld)
    {
        LoneServer leader = SendingASnapshot(out SnapshotId first);
        leader.Server.Periodic(TimeSpan.Zero);
        leader.Server.Periodic(leader.Server.Options.ElectionTimeout / 2);
        leader.Server.Propose(new byte[1], out _);
        Commit(leader);
        leader.Server.Periodic((leader.Server.Options.ElectionTimeout / 2) + TimeSpan.FromMilliseconds(milliseconds));
        leader.Server.SnapshotTaken(At(leader, leader.Last.Index));
        Assert.That(leader.Base, Is.EqualTo(isHeld ? first.Last : leader.Last));
    }

    [TestCase(6, 8)]
    [TestCase(8, 6)]
    public void TheLog_IsKeptForThePeerThatIsFurthestBehind_WhenTwoCatchUp(long ofNode2, long ofNode3)
    {
        LoneServer leader = Follower(new RaftOptions { KeptEntries = 0 });
        SnapshotId sent = At(leader, 4);
        leader.Server.SnapshotTaken(sent);
        leader.Server.Periodic(TimeSpan.Zero);
        leader.BecomeLeader();
        long term = leader.Server.Term;
        foreach ((int peer, long match) in new[] { (2, ofNode2), (3, ofNode3) })
        {
            leader.Server.Receive(peer, new AppendReply(term, false, Entries, EntryId.None, 0, peer));
            leader.Server.Receive(peer, new SnapshotReply(term, sent, sent.Size, Installed: true, 0, peer));
            leader.Server.Receive(peer, new AppendReply(term, true, match, default, 0, peer));
        }

        leader.Server.SnapshotTaken(At(leader, Entries));
        Assert.That(leader.Base.Index, Is.EqualTo(6));
    }

    /// <summary>
    /// Creates a leader that retains no entries before its snapshot, and whose peer 3 has an empty log.
    /// </summary>
    private static LoneServer SendingASnapshot(out SnapshotId snapshot)
    {
        LoneServer leader = new(2, 0);
        leader.Server.Options = leader.Server.Options with { KeptEntries = 0 };
        leader.BecomeLeader();
        Commit(leader);
        snapshot = At(leader, leader.Last.Index);
        leader.Server.SnapshotTaken(snapshot);
        leader.Server.Receive(3, new AppendReply(leader.Server.Term, false, 1, EntryId.None, 0, 3));
        return leader;
    }

    private static SnapshotId At(LoneServer server, long index) =>
        new(new EntryId(server.TermAt(index), index), 10, (ulong)index);

    /// <summary>
    /// Creates a follower with ten entries: the configuration in term 1, then nine with payloads in term 2.
    /// </summary>
    private static LoneServer Follower(RaftOptions options, long committed = Entries)
    {
        LoneServer server = new(2, 0);
        server.Server.Options = options;
        server.Append(2, new EntryId(1, 1), committed,
            [.. Enumerable.Range(2, Entries - 1)
                .Select(i => LoneServer.Entry(2, i) with { Payload = new byte[PayloadBytes] })]);
        return server;
    }

    private static void Commit(LoneServer leader)
    {
        leader.Server.Replicate();
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, leader.Last.Index, default, 0, 2));
    }
}
