namespace Raft.Storage.Store;

/// <summary>What the writes of one entry would add to a store.</summary>
/// <param name="Bytes">The change of the store's size.</param>
/// <param name="Rows">The new rows outside small tables, less the removed rows.</param>
/// <param name="Writes">The number of the writes.</param>
/// <param name="MayDrain">Whether one of them removes a row, or sets a lease.</param>
internal readonly record struct Growth(long Bytes, int Rows, int Writes, bool MayDrain)
{
    /// <summary>Adds a write, by the cost of its row before and after it, which is 0 if the row is absent.</summary>
    public Growth With(long before, long after, bool isTableSmall = false, bool isLease = false)
    {
        int added = before == 0 && after > 0 && !isTableSmall ? 1 : 0;
        int removed = before > 0 && after == 0 ? 1 : 0;
        bool mayDrain = MayDrain || isLease || removed > 0;
        return new Growth(Bytes + after - before, Rows + added - removed, Writes + 1, mayDrain);
    }
}

/// <summary>
/// How large a store may become, as the sum of its items' <see cref="StoreItem.Cost"/>. This is replicated state, so
/// that all nodes refuse the same entries, and so these rules are frozen.
/// </summary>
/// <remarks>
/// To remove a job, a worker may first have to add a lease, or to write its name into the job. So a reserve beyond the
/// limit takes modest writes that change or move rows, or add them to small tables. Ordinary load may be of that
/// kind too. So the second half is kept for entries that remove a row, or set a <i>lease</i>: an expiring row of a
/// small table.
/// </remarks>
/// <param name="Bytes">The size at which the store is full.</param>
/// <param name="ReserveEnd">The size at which the reserve is used up.</param>
internal readonly record struct SizeLimit(long Bytes, long ReserveEnd)
{
    public const long Unlimited = long.MaxValue;

    public static readonly SizeLimit None = new(Unlimited, Unlimited);

    private const long MinReserve = 64 * 1024;
    private const long MaxReservePerWrite = 1024;
    private const long MinHistoryBytes = 4 * 1024 * 1024;

    // The shortest write, of an empty value with an empty key, has 17 bytes in its entry. Each index may mark its row.
    private const int MaxCostPerEntryByte = ((1 + StoredTable.MaxStoredIndexes) * StoreItem.Overhead / 17) + 1;

    /// <summary>What the history may cost. It keeps replaced values, which the size does not count.</summary>
    public long HistoryBytes => Math.Max(Bytes / 16, MinHistoryBytes);

    private long Reserve => ReserveFor(Bytes);

    public static byte[] EntryFor(long bytes)
    {
        byte[] entry = new byte[1 + sizeof(long)];
        new ByteWriter(entry).Put((byte)StoreEntryKind.Limit).Put(bytes).End();
        return entry;
    }

    /// <summary>
    /// The limit after an entry of <see cref="EntryFor"/>. A store that is above it already keeps a reserve too, but
    /// gains none by further entries.
    /// </summary>
    public SizeLimit After(ReadOnlySpan<byte> entry, long size)
    {
        long bytes = new ByteReader(entry, from: 1).Long();
        if (bytes > Unlimited / 2)
            return None;

        long reserve = ReserveFor(bytes);
        return new SizeLimit(bytes, Math.Max(bytes + reserve, Math.Min(ReserveEnd, size + reserve)));
    }

    /// <summary>Whether an entry of this length could make a store of this size exceed the limit.</summary>
    public bool IsWithinReach(long size, int entryLength) => size + ((long)MaxCostPerEntryByte * entryLength) > Bytes;

    public bool IsSmall(StoredTable? table) => (table?.Bytes ?? 0) < Reserve / 4;

    public bool Admits(Growth growth, long size)
    {
        bool mayUseReserve = growth.Rows <= 0 && growth.Bytes <= MaxReservePerWrite * growth.Writes;
        long allowed =
            !mayUseReserve ? Bytes
            : growth.MayDrain ? ReserveEnd
            : ReserveEnd - (Reserve / 2);
        return growth.Bytes <= 0 || size + growth.Bytes <= allowed;
    }

    private static long ReserveFor(long bytes) => Math.Max(bytes / 32, MinReserve);
}
