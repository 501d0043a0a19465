using System.Buffers;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>The wire format of Raft messages. Nodes of other releases read it, so it must never change.</summary>
public sealed class RaftFrameTests
{
    private static readonly EntryId Some = new(2, 9);

    private readonly ArrayBufferWriter<byte> _bytes = new();
    private readonly RaftFrameReader _reader = new();

    [SetUp]
    public void Begin() => _bytes.ResetWrittenCount();

    [Test]
    public void EncodingOfEveryMessageIsStable()
    {
        RaftFrameWriter writer = new(_bytes);
        writer.Write(new VoteRequest(3, 1, Some, IsPreVote: true, IsTransfer: false));
        AssertWritten("1E000000010300000000000000010000000200000000000000090000000000000001");
        writer.Write(new VoteReply(3, IsPreVote: true, Granted: true, 7));
        AssertWritten("1A0000000203000000000000000307000000000000000000000000000000");
        LogEntry entry = new(new EntryId(3, 10), EntryType.Application, 5, new byte[] { 1, 2 });
        writer.Write(new AppendRequest(3, 1, Some, 8, 4, new[] { entry }) { Acknowledged = Some });
        AssertWritten(
            "600000000303000000000000000100000002000000000000000900000000000000080000000000000004000000000000" +
            "000100000003000000000000000500000000000000000200000001020200000000000000090000000000000000000000" +
            "00000000");
        writer.Write(new AppendReply(3, Success: true, 9, Some, 4, 7));
        AssertWritten(
            "420000000403000000000000000109000000000000000200000000000000090000000000000004000000000000000700" +
            "00000000000000000000000000000000000000000000");
        writer.Write(new SnapshotRequest(3, 1, new SnapshotId(Some, 6, 5), 4, 3, 2, new byte[] { 1 }, new byte[] { 2 }));
        AssertWritten(
            "4B0000000503000000000000000100000002000000000000000900000000000000060000000000000005000000000000" +
            "00040000000000000003000000000000000200000000000000010000000102");
        writer.Write(new SnapshotReply(3, new SnapshotId(Some, 6, 5), 4, Installed: true, 3, 7));
        AssertWritten(
            "420000000603000000000000000200000000000000090000000000000006000000000000000500000000000000040000" +
            "00000000000103000000000000000700000000000000");
        writer.Write(new TimeoutNow(3, 1));
        AssertWritten("0D00000007030000000000000001000000");
        writer.Write(new ReadIndexRequest(3, 5));
        AssertWritten("110000000803000000000000000500000000000000");
        writer.Write(new ReadIndexReply(3, 5, 9));
        AssertWritten("1900000009030000000000000005000000000000000900000000000000");
    }

    [Test]
    public void MessagesRoundTripBetweenServers()
    {
        LoneServer server = new(2, 0);
        AppendRequest request = new(2, 2, new EntryId(1, 1), 1, 1, new[] { LoneServer.Entry(2, 2) });
        Deliver(server, 2, w => w.Write(request with { QuietFor = TimeSpan.FromSeconds(7) }));
        server.Sync();
        AppendReply reply = server.Take<AppendReply>()[^1];
        Assert.That((reply.Match, reply.IsQuiet), Is.EqualTo((2L, true)));
        Deliver(server, 3, w => w.Write(new VoteRequest(3, 3, Some, IsPreVote: false, IsTransfer: true)));
        Assert.That(server.TakeReply<VoteReply>().Granted, Is.True, "handed over");

        server.BecomeLeader();
        server.Sent.Clear();
        Deliver(server, 2, w => w.Write(new AppendReply(4, true, 3, default, 1, 2) { IsQuiet = true }));
        server.Sync();
        Assert.That(server.Server.Cursors.Committed, Is.EqualTo(3));
        Deliver(server, 2, w => w.Write(new ReadIndexRequest(4, 5)));
        Deliver(server, 3, w => w.Write(new AppendReply(4, false, 2, default, server.Server.BeginRound(), 3)));
        Assert.That(server.Take<ReadIndexReply>()[0], Is.EqualTo(new ReadIndexReply(4, 5, 3)));
    }

    [Test]
    public void AnAnnouncement_FollowsTheFieldsOfEarlierReleases([Values(0, 7)] int quietSeconds)
    {
        LoneServer server = new(2, 0, 2);
        AppendRequest plain = new(2, 2, server.Last, 1, 1, default) { QuietFor = TimeSpan.FromSeconds(quietSeconds) };
        new RaftFrameWriter(_bytes).Write(plain);
        string fields = Convert.ToHexString(_bytes.WrittenSpan[4..]);

        Deliver(server, 2, w => w.Write(plain with { Announced = 2 }));

        Assert.That(Convert.ToHexString(_bytes.WrittenSpan[4..]), Does.StartWith(fields));
        Assert.That(server.TakeReply<AppendReply>().IsQuiet, Is.EqualTo(quietSeconds > 0));
        Assert.That(server.Server.Cursors.Committed, Is.EqualTo(2));
    }

    [Test]
    public void CorruptFrameDoesNotReachTheServer()
    {
        LoneServer server = new(2, 0);
        new RaftFrameWriter(_bytes).Write(new TimeoutNow(2, 2));
        byte[] frame = _bytes.WrittenSpan.ToArray();
        Assert.That(RaftFrameReader.LengthOf(frame.AsSpan(0, 4)), Is.Zero, "more has to come");
        Assert.That(RaftFrameReader.LengthOf(frame), Is.EqualTo(frame.Length));
        Assert.That(() => _reader.Deliver(server.Server, 2, frame.AsMemory(0, 9)), Throws.TypeOf<FormatException>());
        frame[4] = 99;
        Assert.That(() => _reader.Deliver(server.Server, 2, frame), Throws.TypeOf<FormatException>());
        frame[3] = 0x70;
        Assert.That(() => RaftFrameReader.LengthOf(frame), Throws.TypeOf<FormatException>());
        server.Server.Periodic(TimeSpan.Zero);
        Assert.That(server.Sent, Is.Empty);
    }

    private void AssertWritten(string expected)
    {
        Assert.That(Convert.ToHexString(_bytes.WrittenSpan), Is.EqualTo(expected));
        _bytes.ResetWrittenCount();
    }

    private void Deliver(LoneServer server, int from, Action<RaftFrameWriter> write)
    {
        _bytes.ResetWrittenCount();
        write(new RaftFrameWriter(_bytes));
        _reader.Deliver(server.Server, from, _bytes.WrittenSpan.ToArray());
    }
}
