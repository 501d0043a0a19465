using Raft.Storage;
using Redis.Server.Data;

namespace Redis.Server.Entries;

/// <summary>
/// The header of a transaction that depends on WATCH (<see cref="WatchClause"/>), from
/// <see cref="GroupVersion.ReplicatedWatches"/> on: kind, attempt (1 byte), index, earliest expiry (8 bytes each), length
/// of the keys (4 bytes), the keys. The payload follows.
/// </summary>
internal static class WatchedPayload
{
    private const int KeysAt = 1 + 1 + 8 + 8 + 4;

    /// <summary>The header of the first attempt.</summary>
    /// <param name="watches">The client's keys.</param>
    /// <param name="applied">An index up to which none of them has changed.</param>
    public static byte[] Header(WatchSet watches, long applied)
    {
        byte[] keys = watches.EncodeKeys();
        byte[] header = new byte[KeysAt + keys.Length];
        new ByteWriter(header).Put(EntryPayload.Watched).Put((byte)0).Put(applied).Put(watches.EarliestExpiry)
            .Put(keys.Length).Put(keys);
        return header;
    }

    /// <summary>The payload that follows an undecided attempt, whose entry has <paramref name="index"/>.</summary>
    public static byte[] NextAttempt(ReadOnlySpan<byte> payload, long index)
    {
        byte[] next = payload.ToArray();
        new ByteWriter(next).Put(EntryPayload.Watched).Put((byte)(payload[1] + 1)).Put(index);
        return next;
    }

    /// <summary>Removes the header from the payload and returns it; empty if there is none.</summary>
    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] != EntryPayload.Watched)
            return default;

        ReadOnlySpan<byte> header = payload[..(KeysAt + new ByteReader(payload, KeysAt - 4).Int())];
        payload = payload[header.Length..];
        return header;
    }

    public static WatchClause Read(ReadOnlyMemory<byte> header)
    {
        ByteReader reader = new(header, 1);
        return new WatchClause(reader.Byte(), reader.Long(), reader.Long(), header[KeysAt..]);
    }
}
