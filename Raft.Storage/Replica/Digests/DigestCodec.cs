using Raft.Storage.Links;

namespace Raft.Storage.Digests;

/// <summary>
/// Encodes and decodes the messages with which members compare digests of their states (<see cref="StateDigests"/>).
/// Numbers are little-endian. A digest is a flag that says whether there is one (1 byte), its version (8), its value
/// (16, the high half first) and its cost, which is the time taken to compute it, in TimeSpan ticks (8). A list of
/// members is a count and the ids (4 each). The flag is 2 instead of 1 if the digest is that of confirmed members
/// (<see cref="StateConfirmation"/>); release 0.3.0 reads both alike, and writes only 1.
/// </summary>
internal static class DigestCodec
{
    private const int DigestSize = 1 + 8 + 16 + 8;

    // The values of a digest's flag.
    private const byte Absent = 0;
    private const byte Unconfirmed = 1;
    private const byte Confirmed = 2;

    public static void WriteEmpty(IFrameQueue? queue, PeerFrame kind) => Write(queue, kind, []);

    /// <summary>
    /// Requests a snapshot that includes an entry. A leader that ignores the index takes the member for a diverged one,
    /// and sends the snapshot after a comparison.
    /// </summary>
    public static void WriteSnapshotWanted(IFrameQueue? queue, long index)
    {
        byte[] body = new byte[8];
        new ByteWriter(body).Put(index).End();
        Write(queue, PeerFrame.ReloadWanted, body);
    }

    /// <summary>Writes a request: the leader's term, and the log index at which to compute the digest.</summary>
    public static void WriteRequest(IFrameQueue? queue, long term, long index)
    {
        byte[] body = new byte[8 + 8];
        new ByteWriter(body).Put(term).Put(index).End();
        Write(queue, PeerFrame.DigestRequest, body);
    }

    /// <summary>Writes a reply: the log index and the digest.</summary>
    public static void WriteReply(IFrameQueue? queue, long index, ComputedDigest? digest, bool isConfirmed)
    {
        byte[] body = new byte[8 + DigestSize];
        Put(new ByteWriter(body).Put(index), digest, isConfirmed).End();
        Write(queue, PeerFrame.DigestReply, body);
    }

    /// <summary>
    /// Writes a verdict, which is the leader's result of a comparison: the outcome (1 byte), the log index, the members
    /// that agree, the members that differ, the majority's digest, and the highest cost in ticks.
    /// </summary>
    public static void WriteVerdict(IFrameQueue? queue, DigestVerdict verdict)
    {
        (ComparisonOutcome outcome, long index, IReadOnlyList<int> agreeing, IReadOnlyList<int> differing) =
            verdict.Comparison;
        int listBytes = 4 * (2 + agreeing.Count + differing.Count); // two counts, and the ids
        byte[] body = new byte[1 + 8 + listBytes + DigestSize + 8];
        ByteWriter writer = Put(Put(new ByteWriter(body).Put((byte)outcome).Put(index), agreeing), differing);
        Put(writer, verdict.Majority, isConfirmed: true).Put(verdict.Cost.Ticks).End();
        Write(queue, PeerFrame.DigestVerdict, body);
    }

    /// <summary>Reads the fields in the order of <see cref="WriteVerdict"/>. Drops an unconfirmed digest.</summary>
    public static DigestVerdict ReadVerdict(ref ByteReader reader)
    {
        ComparisonOutcome outcome = (ComparisonOutcome)reader.Byte();
        long index = reader.Long();
        int[] agreeing = ReadIds(ref reader);
        int[] differing = ReadIds(ref reader);
        StateComparison comparison = new(outcome, index, agreeing, differing);
        (ComputedDigest? majority, bool isConfirmed) = ReadDigest(ref reader);
        TimeSpan cost = new(reader.Long());
        return new DigestVerdict(comparison, isConfirmed ? majority : null, cost);
    }

    public static (ComputedDigest? Digest, bool IsConfirmed) ReadDigest(ref ByteReader reader)
    {
        byte flag = reader.Byte();

        // Version, value and cost are present even if the flag says that there is no digest.
        ComputedDigest digest = new(
            reader.Long(), new UInt128((ulong)reader.Long(), (ulong)reader.Long()), new TimeSpan(reader.Long()));
        return (flag != Absent ? digest : null, flag == Confirmed);
    }

    private static int[] ReadIds(ref ByteReader reader)
    {
        int[] ids = new int[reader.Count(sizeof(int))];
        for (int i = 0; i < ids.Length; i++)
            ids[i] = reader.Int();

        return ids;
    }

    private static ByteWriter Put(ByteWriter writer, IReadOnlyList<int> ids)
    {
        writer = writer.Put(ids.Count);
        foreach (int id in ids)
            writer = writer.Put(id);

        return writer;
    }

    private static ByteWriter Put(ByteWriter writer, ComputedDigest? digest, bool isConfirmed)
    {
        (long version, UInt128 value, TimeSpan cost) = digest.GetValueOrDefault();
        int status = Absent;
        if (digest is not null)
            status = isConfirmed ? Confirmed : Unconfirmed;
        return writer.Put((byte)status).Put(version)
            .Put((long)(ulong)(value >> 64)).Put((long)(ulong)value).Put(cost.Ticks);
    }

    /// <summary>
    /// Queues a frame: length (4 bytes), kind (1), body. The queue is null if there is no link to the peer, and the
    /// frame is then dropped.
    /// </summary>
    private static void Write(IFrameQueue? queue, PeerFrame kind, byte[] body) =>
        queue?.Append(PeerCodec.HeaderSize + body.Length, (kind, body), static (span, in frame) =>
            new ByteWriter(span).Put(span.Length - sizeof(int)).Put((byte)frame.kind).Put(frame.body).End());
}
