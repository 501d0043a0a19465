using System.Text;

namespace Raft.Storage.Store;

/// <summary>Where an index has a row. Entries and snapshots have these numbers.</summary>
internal enum IndexPart : byte
{
    /// <summary>Its writer did not know the index, so its key is unknown.</summary>
    Dirty = 0,

    /// <summary>Under its key.</summary>
    Keyed = 1,

    /// <summary>The selector has thrown, so it has no key.</summary>
    Failed = 2,

    /// <summary>Nowhere, because the selector has returned null.</summary>
    LeftOut = 3,
}

/// <summary>What a row stores for one index, so that any build can remove the row without the selector.</summary>
/// <param name="Part">Where the index has the row.</param>
/// <param name="Text">The key; empty unless the row has one.</param>
/// <param name="Index">The <see cref="StoredIndex.Id"/>; 0 for none.</param>
internal readonly record struct IndexKey(IndexPart Part, string Text = "", int Index = 0)
{
    public static IndexKey Dirty => new(IndexPart.Dirty);

    public static IndexKey Failed => new(IndexPart.Failed);

    /// <summary>Whether a selector has returned this.</summary>
    public bool IsKnown => Part is IndexPart.Keyed or IndexPart.LeftOut;

    /// <summary>The bytes that count for it. This decides entries, so it is frozen.</summary>
    public long Cost => Part == IndexPart.LeftOut ? 0 : StoreItem.CostOf(Text, valueLength: 0);

    public static IndexKey Of(string? key) => key is null ? new(IndexPart.LeftOut) : new(IndexPart.Keyed, key);

    /// <summary>Reads the form that an entry has: the part (1 byte), and the text if there is one.</summary>
    public static IndexKey Read(ref ByteReader reader)
    {
        IndexPart part = (IndexPart)reader.Byte();
        return new(part, part == IndexPart.Keyed ? Encoding.UTF8.GetString(reader.Take(reader.Int())) : "");
    }

    public bool IsSameAs(IndexKey other) => Part == other.Part && Text == other.Text;
}

/// <summary>The replicated state of one index, which belongs to its <see cref="StoredTable"/>.</summary>
/// <remarks>
/// An <i>entry</i> is a copy of its row that has the index's key in place of the table's name. It shares the row's
/// value and has its stamp and expiry. So a scan needs no look-up, skips expired rows, and is validated together with
/// the values that it has returned. A row that is older than the index is in no part until the fill <i>covers</i> it.
/// </remarks>
/// <param name="name">The name.</param>
/// <param name="generation">The stamp of the commit that has added it, which tells it from a dropped namesake.</param>
/// <param name="id">
/// Stands for the generation in the rows' keys. It is local, since a snapshot has no outdated keys.
/// </param>
internal sealed class StoredIndex(string name, long generation, int id)
{
    private Part _dirty = new(ItemTree<ByIndexKey>.Empty, 0);
    private Part _keyed = new(ItemTree<ByIndexKey>.Empty, 0);
    private Part _failed = new(ItemTree<ByIndexKey>.Empty, 0);

    public string Name => name;

    public long Generation => generation;

    public int Id => id;

    /// <summary>Whether it covers all rows. From then on, a build that declares it as unique enforces that.</summary>
    public bool IsFilled { get; set; }

    public long Bytes { get; private set; }

    public long Entries => _keyed.Count;

    public long DirtyRows => _dirty.Count;

    /// <summary>
    /// The session that has last given a row its key, and how many rows have got theirs. This only keeps nodes from
    /// doing the same work, so no snapshot has it.
    /// </summary>
    public (long Session, long Rows) LatestFill { get; set; }

    /// <summary>Rises when a row's key changes. This only spares a needless audit, so no snapshot has it.</summary>
    public long Changes { get; private set; }

    public StoredIndex Copy() => (StoredIndex)MemberwiseClone();

    /// <summary>Null if the index does not cover the row.</summary>
    public IndexKey? KeyOf(StoreItem? row)
    {
        foreach (IndexKey key in row?.Keys ?? [])
        {
            if (key.Index == id)
                return key;
        }

        return null;
    }

    /// <summary>The entries of a part that have not expired by a time. Only those of keyed rows have a key.</summary>
    public IEnumerable<StoreItem> Scan(IndexPart part, IndexRange range, long time, bool descending = false) =>
        range.Scan(PartOf(part).Entries, descending, time);

    public bool HasAny(IndexPart part, IndexRange range, long time) => range.HasAny(PartOf(part).Entries, time);

    /// <summary>Moves a row's entry. Returns whether that has changed which rows are dirty.</summary>
    public bool Replace(StoreItem? former, StoreItem? row, object owner)
    {
        IndexKey? before = KeyOf(former);
        IndexKey? after = KeyOf(row);
        bool stays = before is { } one && after is { } other && one.IsSameAs(other);
        if (!stays && before is { Part: not IndexPart.LeftOut } removed)
        {
            ref Part part = ref PartOf(removed.Part);
            part = new(part.Entries.Remove(new ByIndexKey(removed.Text, former!.Key), owner, out _), part.Count - 1);
        }

        if (after is { Part: not IndexPart.LeftOut } added && !(stays && former!.Stamp == row!.Stamp))
        {
            ref Part part = ref PartOf(added.Part);
            part = new(part.Entries.Set(EntryOf(row!, added.Text), owner, out _), part.Count + (stays ? 0 : 1));
        }

        Changes += stays ? 0 : 1;
        Bytes += (after?.Cost ?? 0) - (before?.Cost ?? 0);
        return before?.Part == IndexPart.Dirty || after?.Part == IndexPart.Dirty;
    }

    public static StoreItem EntryOf(StoreItem row, string key) =>
        new(key, row.Key, row.Value, Stamp: row.Stamp, ExpiresAt: row.ExpiresAt);

    private ref Part PartOf(IndexPart part) =>
        ref part == IndexPart.Keyed ? ref _keyed : ref part == IndexPart.Dirty ? ref _dirty : ref _failed;

    private readonly record struct Part(ItemTree<ByIndexKey> Entries, long Count);
}
