using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// The kinds of frame between nodes. The values are part of the wire format: 1 to 9 are Raft's messages, 10 to 12 are
/// reserved for the Redis server's request proxy, 13 to 16 forward proposals and query log progress, and 20 to 24
/// compare the members' state digests (<see cref="StateDigests"/>). 28 to 30 belong to <see cref="EntryHolds"/>, and
/// values of 32 and above to the protocol of <see cref="RaftNode{TResult}"/>.
/// </summary>
internal enum PeerFrame : byte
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

    /// <summary>Forwarded proposals, each with its proposal id.</summary>
    NamedProposals = 13,
    ProposalRefused = 14,

    /// <summary>Asks the leader up to which index each member has synced its log.</summary>
    SyncedRequest = 15,
    SyncedReply = 16,
    DigestRequest = 20,
    DigestReply = 21,

    /// <summary>The leader announces the digest that a majority has.</summary>
    DigestVerdict = 22,

    /// <summary>Asks the leader to start a comparison of digests.</summary>
    DigestWanted = 23,

    /// <summary>A member whose state differs from the majority's asks the leader for a snapshot.</summary>
    ReloadWanted = 24,

    /// <summary>Measures how quickly a member answers, and carries the sender's findings on slow members.</summary>
    Echo = 25,
    EchoReply = 26,

    /// <summary>
    /// The leader asks whether a member has stopped before an entry that crashes it (is held), or for its promise not
    /// to apply an entry that an operator wants to skip.
    /// </summary>
    HoldPoll = 28,
    HoldReport = 29,

    /// <summary>The leader refuses to skip an entry.</summary>
    SkipAnswer = 30,

    /// <summary>The handshake of a member's main connection.</summary>
    Greeting = 32,

    GreetingReply = 33,

    /// <summary>A request to join the cluster, or to remove a member.</summary>
    Question = 34,

    /// <summary>The reply to any membership request.</summary>
    Answer = 35,

    /// <summary>A proposal without a proposal id, forwarded by a follower of an earlier release.</summary>
    Proposal = 36,

    /// <summary>The leader's reply to <see cref="Proposal"/>.</summary>
    ProposalTaken = 37,

    /// <summary>The handshake of the extra connection that carries large frames.</summary>
    GreetingForLong = 38,

    /// <summary>The sender's address, which follows the handshake.</summary>
    Address = 39,

    /// <summary>A request to join that includes the cluster's name.</summary>
    NamedJoin = 40,

    /// <summary>The sender's protocol version.</summary>
    ProtocolSpoken = 41,

    /// <summary>The oldest protocol version that the cluster accepts.</summary>
    ProtocolRequired = 42,

    /// <summary>A membership request that includes a role (voter, learner or witness).</summary>
    ChangeRequest = 43,

    /// <summary>A request to join that includes the sender's application version.</summary>
    VersionedJoin = 44,

    /// <summary>Whether the sender has replayed its log, and which application versions it still needs.</summary>
    VersionReport = 45,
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
internal static class PeerCodec
{
    /// <summary>Length and kind.</summary>
    public const int HeaderSize = 5;

    public const int TimeoutNowSize = HeaderSize + sizeof(long) + sizeof(int);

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

    // In each Write, the sum lists the sizes of the fields in the order in which they are written.
    public static void Write(IFrameQueue queue, in VoteRequest message) =>
        queue.Append(HeaderSize + 8 + 4 + 16 + 1, message, static (span, in m) =>
        Begin(span, PeerFrame.VoteRequest).Put(m.Term).Put(m.Candidate).Put(m.LastEntry)
            .Put(Flags(m.IsPreVote, m.IsTransfer)).End());

    /// <summary>Writes a vote reply, followed by the sender's wall clock (<see cref="PeerClocks"/>).</summary>
    public static void Write(IFrameQueue queue, in VoteReply message, long time) =>
        queue.Append(HeaderSize + 8 + 1 + 8 + 8, (Message: message, Time: time), static (span, in m) =>
            Begin(span, PeerFrame.VoteReply).Put(m.Message.Term).Put(Flags(m.Message.IsPreVote, m.Message.Granted))
                .Put(m.Message.StoreId).Put(m.Time).End());

    /// <summary>Writes an append as head, last payload and tail (see <c>EncodeHeadAndTail</c>).</summary>
    public static void Write(IFrameQueue queue, in AppendRequest message, long snapshotPermit) =>
        queue.Append(LengthOf(message), (Message: message, Permit: snapshotPermit), static (span, in m) =>
    {
        ReadOnlySpan<byte> last = LastPayload(m.Message);
        int tail = TailSize(m.Message);
        int head = span.Length - last.Length - tail;
        WriteHead(span[..head], m.Message, span.Length);
        last.CopyTo(span[head..]);
        WriteTail(span[^tail..], m.Message, m.Permit);
    });

    public static int LengthOf(in AppendRequest message)
    {
        int length = HeaderSize + AppendHeaderSize + TailSize(message);
        foreach (ref readonly LogEntry entry in message.Entries.Span)
            length = checked(length + EntryHeaderSize + entry.Payload.Length);

        return length;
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
    public static void Write(IFrameQueue queue, in AppendReply message, long time, PeerStatusFlags flags) =>
        queue.Append(HeaderSize + 8 + 1 + 8 + 16 + 8 + 8 + 8 + 8 + (HasRunIdOrLease(message) ? 8 + 8 : 0),
            (Message: message, Time: time, Status: (long)flags), static (span, in m) =>
            {
                ByteWriter writer = Begin(span, PeerFrame.AppendReply).Put(m.Message.Term)
                    .Put(Flags(m.Message.Success, m.Message.Success && m.Message.IsQuiet))
                    .Put(m.Message.Match).Put(m.Message.Hint)
                    .Put(m.Message.Round).Put(m.Message.StoreId).Put(m.Time).Put(m.Status);
                if (HasRunIdOrLease(m.Message))
                    writer = writer.Put(m.Message.RunId).Put(m.Message.Lease.Ticks);

                writer.End();
            });

    public static void Write(IFrameQueue queue, in SnapshotRequest message)
    {
        int length = checked(HeaderSize + 8 + 4 + SnapshotIdSize + 8 + 8 + 8 + 4 + message.Configuration.Length +
            message.Chunk.Length);
        queue.Append(length, message, static (span, in m) =>
            Begin(span, PeerFrame.SnapshotRequest).Put(m.Term).Put(m.Leader).Put(m.Snapshot).Put(m.Offset).Put(m.Round)
                .Put(m.Time)
                .Put(m.Configuration.Length).Put(m.Configuration.Span).Put(m.Chunk.Span).End());
    }

    public static void Write(IFrameQueue queue, in SnapshotReply message) =>
        queue.Append(HeaderSize + 8 + SnapshotIdSize + 8 + 1 + 8 + 8, message, static (span, in m) =>
        Begin(span, PeerFrame.SnapshotReply).Put(m.Term).Put(m.Snapshot).Put(m.Received).Put(Flags(m.Installed, false))
            .Put(m.Round).Put(m.StoreId).End());

    public static void Write(IFrameQueue queue, in TimeoutNow message) =>
        queue.Append(TimeoutNowSize, message, static (span, in m) => Write(span, m));

    public static void Write(Span<byte> frame, in TimeoutNow message) =>
        Begin(frame, PeerFrame.TimeoutNow).Put(message.Term).Put(message.Leader).End();

    public static void Write(IFrameQueue queue, in ReadIndexRequest message) =>
        queue.Append(HeaderSize + 8 + 8, message, static (span, in m) =>
        Begin(span, PeerFrame.ReadIndexRequest).Put(m.Term).Put(m.ReadId).End());

    /// <summary>Writes a read-index reply, followed by the leader's wall clock unless that is 0.</summary>
    public static void Write(IFrameQueue queue, in ReadIndexReply message, long leaderTime = 0) => queue.Append(
        HeaderSize + 8 + 8 + 8 + (leaderTime == 0 ? 0 : 8), (Reply: message, Time: leaderTime), static (span, in m) =>
    {
        ByteWriter writer =
            Begin(span, PeerFrame.ReadIndexReply).Put(m.Reply.Term).Put(m.Reply.ReadId).Put(m.Reply.Index);
        if (m.Time != 0)
            writer = writer.Put(m.Time);

        writer.End();
    });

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

    public static PeerFrame Kind(ReadOnlySpan<byte> frame) => (PeerFrame)frame[LengthFieldSize];

    /// <summary>
    /// The sender's term, from the start of a frame that may be long. Null for other kinds, or too few bytes.
    /// </summary>
    public static long? TermOfLongFrame(ReadOnlyMemory<byte> start)
    {
        if (start.Length < HeaderSize + sizeof(long))
            return null;

        PeerFrame kind = Kind(start.Span);
        bool mayBeLong = kind is PeerFrame.AppendRequest or PeerFrame.SnapshotRequest or PeerFrame.NamedProposals;
        return mayBeLong ? Open(start).Long() : null;
    }

    /// <summary>Returns a reader at the frame's first field.</summary>
    public static ByteReader Open(ReadOnlyMemory<byte> frame) => new(frame, HeaderSize);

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
    public static ByteWriter Begin(Span<byte> span, PeerFrame kind) => Begin(span, kind, span.Length);

    /// <summary>Writes the header of a frame that continues beyond the span.</summary>
    public static ByteWriter Begin(Span<byte> span, PeerFrame kind, int frameLength) =>
        new ByteWriter(span).Put(frameLength - LengthFieldSize).Put((byte)kind);

    /// <summary>
    /// Writes an append up to the payload of its last entry, which the caller copies or sends itself.
    /// </summary>
    private static void WriteHead(Span<byte> head, in AppendRequest m, int frameLength)
    {
        ByteWriter writer = Begin(head, PeerFrame.AppendRequest, frameLength).Put(m.Term).Put(m.Leader).Put(m.Previous)
            .Put(m.Committed).Put(m.Round).Put(m.Entries.Length);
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
