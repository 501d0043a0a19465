namespace Redis.Server.Engine;

/// <summary>
/// The header of a transaction that depends on WATCH (<see cref="WatchClause"/>). Layout: kind, attempt (1 byte), index
/// and earliest expiry (8 bytes each), length of the keys (4 bytes), keys, inner payload. Requires
/// <see cref="GroupVersion.ReplicatedWatches"/>.
/// </summary>
internal static class WatchedPayload
{
    private const int KeysAt = 1 + 1 + 8 + 8 + 4;

    /// <summary>Builds the header of the first attempt.</summary>
    /// <param name="watches">The client's watched keys.</param>
    /// <param name="applied">A log index up to which no watched key has changed.</param>
    public static byte[] Header(WatchSet watches, long applied)
    {
        byte[] keys = watches.EncodeKeys();
        byte[] header = new byte[KeysAt + keys.Length];
        new PayloadWriter(header).Put(EntryPayload.Watched).Put((byte)0).Put(applied).Put(watches.EarliestExpiry)
            .Put(keys.Length).Put(keys);
        return header;
    }

    /// <summary>Builds the retry of an undecided attempt that was applied at <paramref name="index"/>.</summary>
    public static byte[] NextAttempt(ReadOnlySpan<byte> payload, long index)
    {
        byte[] next = payload.ToArray();
        new PayloadWriter(next).Put(EntryPayload.Watched).Put((byte)(payload[1] + 1)).Put(index);
        return next;
    }

    /// <summary>Removes the header from the payload and returns it; empty if there is none.</summary>
    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (payload[0] != EntryPayload.Watched)
            return default;

        ReadOnlySpan<byte> header = payload[..(KeysAt + new PayloadReader(payload, KeysAt - 4).Int())];
        payload = payload[header.Length..];
        return header;
    }

    public static WatchClause Read(ReadOnlyMemory<byte> header)
    {
        PayloadReader reader = new(header.Span, 1);
        return new WatchClause(reader.Byte(), reader.Long(), reader.Long(), header[KeysAt..]);
    }
}
