namespace Redis.Server.Replica;

/// <summary>
/// The WATCH state that a follower forwards with a transaction. Before appending the transaction, the leader checks
/// that no entry after <paramref name="AppliedIndex"/> may have changed a watched key (<see cref="LegacyWatchCheck"/>).
/// Used only while the cluster has members of release 0.2.0.
/// </summary>
/// <param name="AppliedIndex">The follower's applied index, up to which the keys are unchanged.</param>
/// <param name="HasBlockedMoves">
/// Whether, at that index, a blocked command had a destination key, as BLMOVE does. Any later entry could wake that
/// command, which would then write a key that does not appear in the entry.
/// </param>
/// <param name="Watches">The watched keys.</param>
internal sealed record WatchCondition(long AppliedIndex, bool HasBlockedMoves, WatchSet Watches)
    : IProposalCondition
{
    /// <summary>
    /// A condition that always fails, because its applied index (-1) precedes the start of every log.
    /// </summary>
    public static WatchCondition Unmet { get; } = new(AppliedIndex: -1, HasBlockedMoves: false, new WatchSet());

    /// <summary>
    /// The encoded length. Layout, with sizes in bytes: applied index (8), <see cref="HasBlockedMoves"/> (1), earliest
    /// expiry (8), database count (4). Per database: its number (4), whether any key existed (1), key count (4). Per
    /// key: its length (4) and its bytes.
    /// </summary>
    public int Length
    {
        get
        {
            int length = 8 + 1 + 8 + 4;
            foreach (WatchedKeys keys in Watches.Databases)
            {
                length += 4 + 1 + 4;
                for (int i = 0; i < keys.Keys.Count; i++)
                    length += 4 + keys.Keys.KeyAt(i).Length;
            }

            return length;
        }
    }

    public void Write(Span<byte> destination)
    {
        ByteWriter writer = new ByteWriter(destination)
            .Put(AppliedIndex).Put((byte)(HasBlockedMoves ? 1 : 0)).Put(Watches.EarliestExpiry)
            .Put(Watches.Databases.Count);
        foreach (WatchedKeys keys in Watches.Databases)
        {
            writer = writer.Put(keys.Database).Put((byte)(keys.AnyExisted ? 1 : 0)).Put(keys.Keys.Count);
            for (int i = 0; i < keys.Keys.Count; i++)
                writer = writer.Put(keys.Keys.KeyAt(i).Length).Put(keys.Keys.KeyAt(i));
        }
    }

    /// <exception cref="FormatException">The frame is damaged.</exception>
    public static WatchCondition Read(ReadOnlySpan<byte> bytes, out int length)
    {
        ByteReader reader = new(bytes, 0);
        (long applied, bool moves, long expiry) = (reader.Long(), reader.Byte() != 0, reader.Long());
        WatchSet watches = new();

        // The argument of Count is the minimum size of an item, for a bounds check.
        int databases = reader.Count(4 + 1 + 4);
        for (int i = 0; i < databases; i++)
        {
            (int database, bool anyExisted, int keys) = (reader.Int(), reader.Byte() != 0, reader.Count(4));
            for (int key = 0; key < keys; key++)
                watches.Add(database, reader.Take(reader.Int()), anyExisted, expiry);
        }

        length = bytes.Length - reader.Remaining;
        return new WatchCondition(applied, moves, watches);
    }
}
