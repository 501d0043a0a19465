using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Encodes the header of a log entry whose transaction depends on WATCH. From this header, every node decides in the
/// same way whether a watched key has changed. If the nodes cannot tell, the entry has no effect, and the client's node
/// may propose the transaction again as a new attempt.
/// </summary>
/// <remarks>
/// Layout: the entry kind (1 byte); the attempt number (1); the log index up to which no watched key has changed (8);
/// the earliest expiry time of a watched key (8); the length of the keys (4); the keys. The transaction follows. All
/// members must support <see cref="GroupVersion.ReplicatedWatches"/>. The kind
/// <see cref="EntryPayload.WatchedRecently"/> is always attempt 0, and has <see cref="WatchClause.CapacityBits"/> in
/// place of that number.
/// </remarks>
internal static class WatchedPayload
{
    private const int IndexAt = 1 + 1;
    private const int KeysLengthAt = IndexAt + 8 + 8;
    private const int KeysAt = KeysLengthAt + 4;

    /// <summary>
    /// Builds the header of the first attempt. No watched key has changed up to the index <paramref name="applied"/>.
    /// </summary>
    public static byte[] Header(WatchSet watches, long applied, byte? capacityBits)
    {
        byte[] keys = watches.EncodeKeys();
        byte[] header = new byte[KeysAt + keys.Length];
        new ByteWriter(header).Put(capacityBits is null ? EntryPayload.Watched : EntryPayload.WatchedRecently)
            .Put(capacityBits.GetValueOrDefault()).Put(applied).Put(watches.EarliestExpiry).Put(keys.Length).Put(keys);
        return header;
    }

    /// <summary>
    /// Copies the payload for a retry: increments the attempt number, and sets the log index to
    /// <paramref name="index"/>, at which the previous attempt was applied.
    /// </summary>
    public static byte[] NextAttempt(ReadOnlySpan<byte> payload, long index)
    {
        byte[] next = payload.ToArray();
        new ByteWriter(next).Put(EntryPayload.Watched).Put((byte)(AttemptOf(payload) + 1)).Put(index);
        return next;
    }

    /// <summary>Removes the header from the payload and returns it; empty if there is none.</summary>
    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] is not (EntryPayload.Watched or EntryPayload.WatchedRecently))
            return default;

        int keysLength = new ByteReader(payload, KeysLengthAt).Int();
        ReadOnlySpan<byte> header = payload[..(KeysAt + keysLength)];
        payload = payload[header.Length..];
        return header;
    }

    public static WatchClause Read(ReadOnlyMemory<byte> header)
    {
        ByteReader reader = new(header.Span, IndexAt);
        return new WatchClause(
            Attempt: AttemptOf(header.Span),
            Index: reader.Long(),
            EarliestExpiry: reader.Long(),
            Keys: header[KeysAt..],
            CapacityBits: header.Span[0] == EntryPayload.WatchedRecently ? header.Span[1] : null);
    }

    private static byte AttemptOf(ReadOnlySpan<byte> header) => header[0] == EntryPayload.Watched ? header[1] : (byte)0;
}
