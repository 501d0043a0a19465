using System.Buffers.Binary;

// Raft.Storage compiles this file too.
#if RAFT_CORE
namespace Raft.Core.Codec;
#else
using Raft.Core;

namespace Raft.Storage.Links;
#endif

/// <summary>The kinds of Raft's messages. The values are part of the wire format.</summary>
internal enum MessageKind : byte
{
    VoteRequest = 1,
    VoteReply = 2,
    AppendRequest = 3,
    AppendReply = 4,
    SnapshotRequest = 5,
    SnapshotReply = 6,
    TimeoutNow = 7,
    ReadIndexRequest = 8,
    ReadIndexReply = 9,
}

/// <summary>
/// Encodes and decodes Raft's messages. A frame consists of its length (4 bytes), its kind (1 byte) and its fields, all
/// little-endian. The length does not count its own 4 bytes. New fields are only ever appended, because earlier
/// releases ignore trailing bytes. A trailing field that is absent reads as 0.
/// </summary>
/// <remarks>
/// Some frames also carry the sender's status: its wall clock, its flags, or the "snapshot permit", which names the
/// node that may save a snapshot now. The Read methods leave the reader at the status, for their caller. They therefore
/// only peek at the fields of Raft that follow it.
/// <code>
/// frame            status                 fields of Raft after the status
/// VoteReply        wall clock
/// AppendRequest    snapshot permit        QuietFor, Announced
/// AppendReply      wall clock, flags      RunId, Lease
/// ReadIndexReply   the leader's time
/// </code>
/// </remarks>
internal static class MessageCodec
{
    /// <summary>Length and kind.</summary>
    public const int HeaderSize = 5;

    // Each sum lists the sizes of the fields in the order in which they are written.
    public const int VoteRequestSize = HeaderSize + 8 + 4 + 16 + 1;
    public const int VoteReplySize = HeaderSize + 8 + 1 + 8 + 8;
    public const int SnapshotReplySize = HeaderSize + 8 + SnapshotIdSize + 8 + 1 + 8 + 8;
    public const int TimeoutNowSize = HeaderSize + 8 + 4;
    public const int ReadIndexRequestSize = HeaderSize + 8 + 8;

    /// <summary>The largest valid frame length. A larger one indicates corruption.</summary>
    public const int MaxFrameSize = (1 << 30) + (1 << 20);

    private const int LengthFieldSize = sizeof(int);

    // Term, timestamp, type and payload length.
    private const int EntryHeaderSize = 8 + 8 + 1 + 4;

    // The snapshot's last entry (term and index), size and checksum.
    private const int SnapshotIdSize = 16 + 8 + 8;

    // Term, leader, previous entry, commit index, heartbeat round and entry count.
    private const int AppendHeaderSize = 8 + 4 + 16 + 8 + 8 + 4;

    // The last entry that the follower has acknowledged, and the snapshot permit.
    private const int MinAppendTailSize = 16 + 8;

    // The bits of a byte of flags, in the order of the arguments of Flags.
    private const int FirstFlag = 1;
    private const int SecondFlag = 2;

    public static int LengthOf(in AppendRequest message)
    {
        int length = HeaderSize + AppendHeaderSize + TailSize(message);
        foreach (ref readonly LogEntry entry in message.Entries.Span)
            length = checked(length + EntryHeaderSize + entry.Payload.Length);

        return length;
    }

    public static int LengthOf(in AppendReply message) =>
        HeaderSize + 8 + 1 + 8 + 16 + 8 + 8 + 8 + 8 + (HasRunIdOrLease(message) ? 8 + 8 : 0);

    public static int LengthOf(in SnapshotRequest message) => checked(
        HeaderSize + 8 + 4 + SnapshotIdSize + 8 + 8 + 8 + 4 + message.Configuration.Length + message.Chunk.Length);

    public static int LengthOfReadIndexReply(long leaderTime) => HeaderSize + 8 + 8 + 8 + (leaderTime == 0 ? 0 : 8);

    public static void Write(Span<byte> frame, in VoteRequest m) =>
        Begin(frame, MessageKind.VoteRequest).Put(m.Term).Put(m.Candidate).Put(m.LastEntry)
            .Put(Flags(m.IsPreVote, m.IsTransfer)).End();

    /// <summary>Writes a vote reply, followed by the sender's wall clock.</summary>
    public static void Write(Span<byte> frame, in VoteReply m, long time) =>
        Begin(frame, MessageKind.VoteReply).Put(m.Term).Put(Flags(m.IsPreVote, m.Granted)).Put(m.StoreId).Put(time)
            .End();

    /// <summary>Writes an append as head, last payload and tail (see <c>EncodeHeadAndTail</c>).</summary>
    public static void Write(Span<byte> frame, in AppendRequest m, long snapshotPermit)
    {
        ReadOnlySpan<byte> last = LastPayload(m);
        int tail = TailSize(m);
        int head = frame.Length - last.Length - tail;
        WriteHead(frame[..head], m, frame.Length);
        last.CopyTo(frame[head..]);
        WriteTail(frame[^tail..], m, snapshotPermit);
    }

    /// <summary>
    /// Encodes the parts of a frame before and after its last entry's payload, which can then be sent without a copy.
    /// </summary>
    public static (byte[] Head, byte[] Tail) EncodeHeadAndTail(in AppendRequest message, long snapshotPermit)
    {
        int length = LengthOf(message);
        byte[] tail = new byte[TailSize(message)];
        byte[] head = new byte[length - LastPayload(message).Length - tail.Length];
        WriteHead(head, message, length);
        WriteTail(tail, message, snapshotPermit);
        return (head, tail);
    }

    /// <summary>
    /// Writes an append reply, followed by the sender's wall clock and status flags. The run id and the lease come
    /// last, unless both are zero.
    /// </summary>
    public static void Write(Span<byte> frame, in AppendReply m, long time, long status)
    {
        ByteWriter writer = Begin(frame, MessageKind.AppendReply).Put(m.Term)
            .Put(Flags(m.Success, m.Success && m.IsQuiet)).Put(m.Match).Put(m.Hint).Put(m.Round).Put(m.StoreId)
            .Put(time).Put(status);
        if (HasRunIdOrLease(m))
            writer = writer.Put(m.RunId).Put(m.Lease.Ticks);

        writer.End();
    }

    public static void Write(Span<byte> frame, in SnapshotRequest m) =>
        Begin(frame, MessageKind.SnapshotRequest).Put(m.Term).Put(m.Leader).Put(m.Snapshot).Put(m.Offset).Put(m.Round)
            .Put(m.Time).Put(m.Configuration.Length).Put(m.Configuration.Span).Put(m.Chunk.Span).End();

    public static void Write(Span<byte> frame, in SnapshotReply m) =>
        Begin(frame, MessageKind.SnapshotReply).Put(m.Term).Put(m.Snapshot).Put(m.Received)
            .Put(Flags(m.Installed, false)).Put(m.Round).Put(m.StoreId).End();

    public static void Write(Span<byte> frame, in TimeoutNow m) =>
        Begin(frame, MessageKind.TimeoutNow).Put(m.Term).Put(m.Leader).End();

    public static void Write(Span<byte> frame, in ReadIndexRequest m) =>
        Begin(frame, MessageKind.ReadIndexRequest).Put(m.Term).Put(m.ReadId).End();

    /// <summary>Writes a read-index reply, followed by the leader's wall clock unless that is 0.</summary>
    public static void Write(Span<byte> frame, in ReadIndexReply m, long leaderTime)
    {
        ByteWriter writer = Begin(frame, MessageKind.ReadIndexReply).Put(m.Term).Put(m.ReadId).Put(m.Index);
        if (leaderTime != 0)
            writer = writer.Put(leaderTime);

        writer.End();
    }

    /// <summary>
    /// Returns the total length of the frame that starts at the first byte, or 0 if its header is incomplete.
    /// </summary>
    /// <exception cref="FormatException">The length is invalid.</exception>
    public static int FrameLength(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length < HeaderSize)
            return 0;

        int length = BinaryPrimitives.ReadInt32LittleEndian(bytes);
        return length is > 0 and <= MaxFrameSize
            ? length + LengthFieldSize : throw new FormatException($"A peer frame of {length} bytes.");
    }

    public static MessageKind Kind(ReadOnlySpan<byte> frame) => (MessageKind)frame[LengthFieldSize];

    /// <summary>Decodes a whole frame, and passes its message to a server.</summary>
    /// <exception cref="FormatException">The frame is malformed. The server is unchanged.</exception>
    public static void Deliver(RaftServer server, int from, ReadOnlyMemory<byte> frame, ref LogEntry[] entries)
    {
        if (frame.Length < HeaderSize || FrameLength(frame.Span) != frame.Length)
            throw new FormatException("Not one whole frame.");

        ByteReader reader = new(frame, HeaderSize);
        Dispatch(server, from, Kind(frame.Span), ref reader, ref entries);
    }

    /// <summary>Like <see cref="Deliver"/>, for a frame whose header has been read.</summary>
    public static void Dispatch(
        RaftServer server, int from, MessageKind kind, ref ByteReader reader, ref LogEntry[] entries)
    {
        switch (kind)
        {
            case MessageKind.AppendRequest:
                server.Receive(from, ReadAppendRequest(ref reader, ref entries));
                break;
            case MessageKind.AppendReply:
                server.Receive(from, ReadAppendReply(ref reader));
                break;
            case MessageKind.VoteRequest:
                server.Receive(from, ReadVoteRequest(ref reader));
                break;
            case MessageKind.VoteReply:
                server.Receive(from, ReadVoteReply(ref reader));
                break;
            case MessageKind.SnapshotRequest:
                server.Receive(from, ReadSnapshotRequest(ref reader));
                break;
            case MessageKind.SnapshotReply:
                server.Receive(from, ReadSnapshotReply(ref reader));
                break;
            case MessageKind.TimeoutNow:
                server.Receive(from, ReadTimeoutNow(ref reader));
                break;
            case MessageKind.ReadIndexRequest:
                server.Receive(from, ReadReadIndexRequest(ref reader));
                break;
            case MessageKind.ReadIndexReply:
                server.Receive(from, ReadReadIndexReply(ref reader));
                break;
            default:
                throw new FormatException($"A peer frame of unknown kind {(byte)kind}.");
        }
    }

    public static VoteRequest ReadVoteRequest(ref ByteReader reader)
    {
        long term = reader.Long();
        int candidate = reader.Int();
        EntryId last = reader.Id();
        byte flags = reader.Byte();
        return new VoteRequest(
            term, candidate, last, IsPreVote: (flags & FirstFlag) != 0, IsTransfer: (flags & SecondFlag) != 0);
    }

    public static VoteReply ReadVoteReply(ref ByteReader reader)
    {
        long term = reader.Long();
        byte flags = reader.Byte();
        long storeId = reader.Long();
        return new VoteReply(term, IsPreVote: (flags & FirstFlag) != 0, Granted: (flags & SecondFlag) != 0, storeId);
    }

    /// <summary>
    /// Reads an append. The payloads are slices of the frame, and the entries are stored in the reusable array
    /// <paramref name="entries"/>.
    /// </summary>
    public static AppendRequest ReadAppendRequest(ref ByteReader reader, ref LogEntry[] entries)
    {
        long term = reader.Long();
        int leader = reader.Int();
        EntryId previous = reader.Id();
        long committed = reader.Long();
        long round = reader.Long();
        int count = reader.Count(EntryHeaderSize);
        if (entries.Length < count)
            entries = new LogEntry[Math.Max(count, 64)];

        for (int i = 0; i < count; i++)
        {
            long entryTerm = reader.Long();
            long time = reader.Long();
            byte type = reader.Byte();
            ReadOnlyMemory<byte> payload = reader.Bytes(reader.Int());
            entries[i] = new LogEntry(new EntryId(entryTerm, previous.Index + 1 + i), (EntryType)type, time, payload);
        }

        EntryId acknowledged = new(reader.OptionalLong(), reader.OptionalLong());
        const int snapshotPermitSize = sizeof(long);
        return new AppendRequest(term, leader, previous, committed, round, entries.AsMemory(0, count))
        {
            Acknowledged = acknowledged,
            QuietFor = new TimeSpan(reader.PeekLongAt(snapshotPermitSize)),
            Announced = reader.PeekLongAt(snapshotPermitSize + sizeof(long)),
        };
    }

    public static AppendReply ReadAppendReply(ref ByteReader reader)
    {
        long term = reader.Long();
        byte flags = reader.Byte();
        const int clockAndFlagsSize = 2 * sizeof(long);

        // IsQuiet is only ever set together with Success, so any flag means success.
        return new AppendReply(
            term, Success: flags != 0, Match: reader.Long(), Hint: reader.Id(), Round: reader.Long(),
            StoreId: reader.Long())
        {
            IsQuiet = (flags & SecondFlag) != 0,
            RunId = reader.PeekLongAt(clockAndFlagsSize),
            Lease = new TimeSpan(reader.PeekLongAt(clockAndFlagsSize + sizeof(long))),
        };
    }

    public static SnapshotRequest ReadSnapshotRequest(ref ByteReader reader) => new(
        Term: reader.Long(), Leader: reader.Int(), Snapshot: reader.SnapshotId(), Offset: reader.Long(),
        Round: reader.Long(), Time: reader.Long(), Configuration: reader.Bytes(reader.Int()), Chunk: reader.Rest());

    public static SnapshotReply ReadSnapshotReply(ref ByteReader reader) => new(
        Term: reader.Long(), Snapshot: reader.SnapshotId(), Received: reader.Long(), Installed: reader.Byte() != 0,
        Round: reader.Long(), StoreId: reader.Long());

    public static TimeoutNow ReadTimeoutNow(ref ByteReader reader) => new(reader.Long(), reader.Int());

    public static ReadIndexRequest ReadReadIndexRequest(ref ByteReader reader) => new(reader.Long(), reader.Long());

    public static ReadIndexReply ReadReadIndexReply(ref ByteReader reader) =>
        new(reader.Long(), reader.Long(), reader.Long());

    /// <summary>Writes the header of a frame that fills the span.</summary>
    public static ByteWriter Begin(Span<byte> span, MessageKind kind) => Begin(span, kind, span.Length);

    /// <summary>Writes the header of a frame that continues beyond the span.</summary>
    public static ByteWriter Begin(Span<byte> span, MessageKind kind, int frameLength) =>
        new ByteWriter(span).Put(frameLength - LengthFieldSize).Put((byte)kind);

    /// <summary>
    /// Writes an append up to the payload of its last entry, which the caller copies or sends itself.
    /// </summary>
    private static void WriteHead(Span<byte> head, in AppendRequest m, int frameLength)
    {
        ByteWriter writer = Begin(head, MessageKind.AppendRequest, frameLength).Put(m.Term).Put(m.Leader)
            .Put(m.Previous).Put(m.Committed).Put(m.Round).Put(m.Entries.Length);
        ReadOnlySpan<LogEntry> entries = m.Entries.Span;
        for (int i = 0; i < entries.Length; i++)
        {
            ref readonly LogEntry entry = ref entries[i];
            writer = writer.Put(entry.Term).Put(entry.Time).Put((byte)entry.Type).Put(entry.Payload.Length);
            if (i < entries.Length - 1)
                writer = writer.Put(entry.Payload.Span);
        }

        writer.End();
    }

    /// <summary>
    /// The size of the fields after the entries. The last two are QuietFor (the heartbeat interval of an idle leader)
    /// and Announced (the index for a follower commit). Of these, trailing zeros are left out.
    /// </summary>
    private static int TailSize(in AppendRequest m)
    {
        if (m.Announced > 0)
            return MinAppendTailSize + (2 * sizeof(long));
        return m.QuietFor > TimeSpan.Zero ? MinAppendTailSize + sizeof(long) : MinAppendTailSize;
    }

    /// <summary>Writes the fields after the entries, which older releases ignore.</summary>
    private static void WriteTail(Span<byte> tail, in AppendRequest m, long snapshotPermit)
    {
        ByteWriter writer = new ByteWriter(tail).Put(m.Acknowledged).Put(snapshotPermit);

        // The fields have fixed positions, so QuietFor is written even if it is zero when Announced follows it.
        // TailSize has allowed for that in the length of the span.
        if (tail.Length > MinAppendTailSize)
            writer = writer.Put(m.QuietFor.Ticks);

        if (m.Announced > 0)
            writer = writer.Put(m.Announced);

        writer.End();
    }

    private static bool HasRunIdOrLease(in AppendReply m) => m.RunId != 0 || m.Lease != TimeSpan.Zero;

    private static ReadOnlySpan<byte> LastPayload(in AppendRequest message) =>
        message.Entries.IsEmpty ? default : message.Entries.Span[^1].Payload.Span;

    private static byte Flags(bool first, bool second) => (byte)((first ? FirstFlag : 0) | (second ? SecondFlag : 0));
}
