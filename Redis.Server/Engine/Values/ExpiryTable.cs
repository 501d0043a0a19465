namespace Redis.Server.Engine.Values;

/// <summary>The expiry times of a large hash's fields, indexed both by name and by time.</summary>
internal sealed class ExpiryTable : FieldExpiries
{
    private readonly ElementTable<long> _times;
    private readonly ScoreTree _order;
    private Action<long, long>? _relocate;

    // Set only in the read-only view that Freeze makes for a snapshot. Its _order is empty, and cannot give Earliest.
    private long? _frozenEarliest;

    public ExpiryTable()
        : this(new ElementTable<long>())
    {
    }

    private ExpiryTable(ElementTable<long> times)
    {
        _times = times;
        _order = new ScoreTree(times.Blocks);
    }

    public override int Count => _times.Count;

    public override long Earliest => Count == 0 ? long.MaxValue : _frozenEarliest ?? (long)_order.Seek(0).Score;

    /// <summary>The name that expires soonest.</summary>
    public ReadOnlySpan<byte> EarliestName => _order.Seek(0).Member;

    /// <summary>Whether the table has shrunk so far that a clone would need much less memory.</summary>
    public bool IsSparse => _times.IsSparse;

    /// <inheritdoc cref="HashTable{TItem}.Shape"/>
    public TableShape Shape => _times.Shape;

    protected override long NominalTableBytes => _times.NominalBytes;

    protected override long NameBytes => _times.Blocks.LiveBytes;

    public override ReadOnlySpan<byte> NameAt(int index) => _times.KeyAt(index);

    public override long TimeAt(int index) => _times.ValueAt(index);

    public override long TimeOf(ReadOnlySpan<byte> name)
    {
        int index = _times.IndexOf(name);
        return index < 0 ? -1 : _times.ValueAt(index);
    }

    public void Set(ReadOnlySpan<byte> name, long time)
    {
        int index = _times.GetOrAddIndex(name, out bool existed);
        long current = _times.ValueAt(index);
        if (existed && current == time)
            return;
        if (existed)
            _order.Remove(current, name);
        _times.SetValue(index, time);
        // The tree's scores are doubles. Unix times in milliseconds are far below 2^53, so they convert exactly.
        _order.Add(time, _times.AddressAt(index));
    }

    public override bool Remove(ReadOnlySpan<byte> name)
    {
        int index = _times.IndexOf(name);
        if (index < 0)
            return false;
        _order.Remove(_times.ValueAt(index), name);
        _times.RemoveAt(index);

        // The tree refers to names by their addresses, so it must follow those that compaction moves.
        _relocate ??= (time, address) => _order.Relocate(time, address);
        _times.Compact(_relocate);
        return true;
    }

    public override int CountExpired(long now) => _order.CountBelow(new ScoreBound(now, isAfter: false));

    /// <summary>Returns a view of the present times, readable by name and by index, but not in time order.</summary>
    public ExpiryTable Freeze() => new(_times.Freeze(isSearchable: true)) { _frozenEarliest = Earliest };

    /// <summary>Ends the use of a view from Freeze, so that the live table stops saving old entries for it.</summary>
    public void MarkRead() => _times.MarkRead(Count);

    public override void TrimExcess() => _times.TrimExcess();

    /// <inheritdoc cref="HashTable{TItem}.Reshape"/>
    public void Reshape(TableShape shape) => _times.Reshape(shape);

    public static ExpiryTable CopyOf(FieldExpiries times)
    {
        ExpiryTable copy = new();
        for (int index = 0; index < times.Count; index++)
            copy.Set(times.NameAt(index), times.TimeAt(index));
        return copy;
    }
}

/// <summary>Is told of each expired field before a hash removes it.</summary>
internal interface IFieldExpiryObserver
{
    void OnFieldExpiring(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field);
}
