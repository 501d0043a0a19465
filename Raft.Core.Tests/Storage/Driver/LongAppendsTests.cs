using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>A long append uses a separate connection, and must not block later appends forever.</summary>
public sealed class LongAppendsTests
{
    private const int Long = 1000;

    private Lane _lane = null!;
    private LongAppends _appends = null!;

    [SetUp]
    public void Open()
    {
        _lane = new Lane();
        _appends = new LongAppends(() => _lane, Long);
    }

    [TearDown]
    public void Close()
    {
        _appends.Dispose();
        _lane.Dispose();
    }

    [Test]
    public void Heartbeats_ReplaceLaterAppends_UntilALongAppendIsAcknowledged()
    {
        Assert.That(_appends.Route(Append(after: 4, size: 10), snapshotPermit: 0).Entries.Length, Is.EqualTo(1));
        Assert.That(_lane.Frames, Is.Zero);

        AppendRequest instead = _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        Assert.That((instead.Entries.Length, instead.Previous.Index, _lane.Frames), Is.EqualTo((0, 5, 1)));
        instead = _appends.Route(Append(after: 6, size: 10), snapshotPermit: 0);
        Assert.That((instead.Entries.Length, instead.Previous.Index, _lane.Frames), Is.EqualTo((0, 5, 2)));

        _appends.OnReply(Reply(success: true, match: 6));
        Assert.That(_appends.Route(Append(after: 7, size: 10), snapshotPermit: 0).Entries.Length, Is.EqualTo(1));
    }

    /// <summary>
    /// The follower has the entry, but its reply was lost with its connection. Heartbeats name the entry before the
    /// long one, so Raft resends the append, which must not be held back forever.
    /// </summary>
    [Test]
    public void ALostAcknowledgement_IsRequestedAgain()
    {
        _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        _appends.OnReply(Reply(success: true, match: 5));
        AppendRequest instead = _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        Assert.That((instead.Entries.Length, _lane.Frames), Is.EqualTo((0, 2)));
        Assert.That(_lane.LastHasEntries, Is.False, "what it carries already is not sent twice");

        _appends.OnReply(Reply(success: true, match: 6));
        Assert.That(_appends.Route(Append(after: 6, size: 10), snapshotPermit: 0).Entries.Length, Is.EqualTo(1));
    }

    [Test]
    public void Nothing_OvertakesTheLastOfSeveralLongEntries()
    {
        AppendRequest two = Append(after: 5, size: Long);
        two = two with { Entries = (LogEntry[])[two.Entries.Span[0], Append(after: 6, size: Long).Entries.Span[0]] };
        _appends.Route(two, snapshotPermit: 0);
        Assert.That(_lane.Frames, Is.EqualTo(2), "neither payload is copied");

        _appends.OnReply(Reply(success: true, match: 6));
        AppendRequest instead = _appends.Route(Append(after: 7, size: 10), snapshotPermit: 0);
        Assert.That((instead.Entries.Length, instead.Previous.Index, instead.Committed), Is.EqualTo((0, 6, 6)));

        _appends.OnReply(Reply(success: false, match: 6));
        _appends.Route(Append(after: 6, size: Long), snapshotPermit: 0);
        Assert.That(_lane.LastHasEntries, "the rejected one is sent again");
    }

    [Test]
    public void AFormerLeader_FinishesALongAppendOnlyForItsSuccessor([Values] bool isSuccessor)
    {
        Assert.That(_appends.TryFollow(new TimeoutNow(1, 1)), Is.False);
        _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        if (isSuccessor)
            Assert.That((_appends.TryFollow(new TimeoutNow(1, 1)), _lane.Frames), Is.EqualTo((true, 2)));

        _appends.Abandon();

        Assert.That(_lane.HasEnded, Is.Not.EqualTo(isSuccessor));
    }

    [Test]
    public void WhenTheSecondConnectionHasEnded_NothingIsHeldBack()
    {
        _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        _lane.Dispose();
        Assert.That(_appends.Route(Append(after: 6, size: 10), snapshotPermit: 0).Previous.Index, Is.EqualTo(6));
    }

    [Test]
    public void AfterARefusedSecondConnection_TheFirstCarriesAll_UntilOneIsAccepted()
    {
        _lane.WasAccepted = false;
        _appends.Route(Append(after: 5, size: Long), snapshotPermit: 0);
        _lane.Dispose();
        _lane = new Lane { WasAccepted = false };

        Assert.That(_appends.Route(Append(after: 5, size: Long), snapshotPermit: 0).Entries.Length, Is.EqualTo(1));
        Assert.That(_appends.Route(Append(after: 6, size: Long), snapshotPermit: 0).Entries.Length, Is.EqualTo(1));
        Assert.That(_lane.Frames, Is.Zero);

        _lane.WasAccepted = true;
        Assert.That(_appends.Route(Append(after: 7, size: Long), snapshotPermit: 0).Entries.Length, Is.Zero);
        Assert.That(_lane.LastHasEntries);
    }

    private static AppendRequest Append(long after, int size) => new(
        1, 1, new EntryId(1, after), after, 1,
        new[] { new LogEntry(new EntryId(1, after + 1), EntryType.Application, 0, new byte[size]) });

    private static AppendReply Reply(bool success, long match) => new(1, success, match, EntryId.None, 1, 1);

    private sealed class Lane : IFrameLane
    {
        public int Frames { get; private set; }

        public bool LastHasEntries { get; private set; }

        public bool HasEnded { get; private set; }

        public bool WasAccepted { get; set; } = true;

        public void Send(byte[] head, ReadOnlyMemory<byte> payload, byte[] tail)
        {
            Frames++;
            LastHasEntries = !payload.IsEmpty;
        }

        public void Dispose() => HasEnded = true;
    }
}
