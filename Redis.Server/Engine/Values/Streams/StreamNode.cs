using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Consecutive entries of a stream in one listpack, byte for byte as in Redis (t_stream.c).</summary>
/// <remarks>
/// <para>
/// The listpack begins with a header, which Redis calls the master entry: the number of live entries, the number of
/// deleted entries, the field count, the field names, and a 0.
/// </para>
/// <para>
/// Each stream entry then has: flags; its id, as milliseconds and sequence deltas from the node's id; the field count;
/// the fields and values; and the number of these elements, for walking backwards. If the field names equal the
/// master's, the field count and the names are omitted. A deleted entry stays in place, and is only flagged.
/// </para>
/// </remarks>
internal struct StreamNode
{
    public const long Deleted = 1;

    /// <summary>Flag of an entry whose fields are the master's.</summary>
    public const long SameFields = 2;

    /// <summary>The elements before an entry's fields: flags, milliseconds and sequence.</summary>
    public const int FixedElements = 3;

    private ListPack _pack;

    // The copy-on-write generation of the stream's node table in which the listpack was created or last copied. If the
    // table's generation differs, a copy of the table may share the listpack.
    private int _generation;

    public StreamNode(ListPack pack, int generation)
    {
        _pack = pack;
        _generation = generation;
    }

    public readonly ListPack Pack => _pack;

    /// <summary>The number of entries that are not deleted.</summary>
    public readonly int Entries => (int)_pack.IntegerAt(_pack.First);

    /// <summary>Whether the node has not even a deleted entry, which Redis does not accept.</summary>
    public readonly bool IsEmpty => Entries == 0 && DeletedEntries == 0;

    public readonly bool HasDeletedEntries => DeletedEntries > 0;

    public readonly long MemoryBytes => HeapSize.Array(_pack.Capacity);

    public readonly int DeletedEntries => (int)_pack.IntegerAt(_pack.Next(_pack.First));

    /// <summary>
    /// Creates a node by writing the master entry, with the field names of <paramref name="pairs"/>, into an empty
    /// listpack. The caller then appends the first entry.
    /// </summary>
    public static StreamNode CreateWithMasterEntry(CommandArgs pairs, int generation, ListPack pack)
    {
        int fields = pairs.Count / 2;
        int size = ListPack.SizeOf(fields) + 3 * ListPack.SizeOf(0);
        for (int i = 0; i < pairs.Count; i += 2)
            size += ListPack.SizeOf(pairs[i]);
        // Besides the field names there are four elements: live count, deleted count, field count and the final 0.
        PackedWriter master = new(pack.Extend(fields + 4, size, capacity: size + pairs.TotalLength));
        master.Add(0);
        master.Add(0);
        master.Add(fields);
        for (int i = 0; i < pairs.Count; i += 2)
            master.Add(pairs[i]);
        master.Add(0);
        return new StreamNode(pack, generation);
    }

    /// <summary>Whether an entry of this size must start a new node.</summary>
    public readonly bool IsFull(long length, DataOptions options)
    {
        long limit = options.StreamNodeMaxBytes is > 0 and < StreamValue.MaxEntryBytes
            ? options.StreamNodeMaxBytes : StreamValue.MaxEntryBytes;
        return _pack.Size + length >= limit
            || (options.StreamNodeMaxEntries > 0 && Entries + DeletedEntries >= options.StreamNodeMaxEntries);
    }

    /// <summary>Whether the listpack belongs to this copy-on-write generation and so is not shared.</summary>
    public readonly bool IsUnshared(int generation) => _generation == generation;

    /// <summary>Moves the listpack to an array of its own.</summary>
    public void Detach(int generation)
    {
        _pack = _pack.Clone();
        _generation = generation;
    }

    /// <summary>Appends an entry whose id is given as deltas from the node's id.</summary>
    public void Append(long milliseconds, long sequence, CommandArgs pairs)
    {
        int fields = pairs.Count / 2;
        bool hasSameFields = HasFieldsOf(pairs);
        // In pairs, field names and values alternate. If the names equal the master's, only the values are stored.
        int firstStored = hasSameFields ? 1 : 0;
        int step = hasSameFields ? 2 : 1;
        int elements = FixedElements + fields + (hasSameFields ? 0 : fields + 1);
        // The flags take the same space whatever their value.
        int size = ListPack.SizeOf(SameFields) + ListPack.SizeOf(milliseconds) + ListPack.SizeOf(sequence)
            + ListPack.SizeOf(elements) + (hasSameFields ? 0 : ListPack.SizeOf(fields));
        for (int i = firstStored; i < pairs.Count; i += step)
            size += ListPack.SizeOf(pairs[i]);

        PackedWriter entry = new(_pack.Extend(elements + 1, size, capacity: 0));
        entry.Add(hasSameFields ? SameFields : 0);
        entry.Add(milliseconds);
        entry.Add(sequence);
        if (!hasSameFields)
            entry.Add(fields);
        for (int i = firstStored; i < pairs.Count; i += step)
            entry.Add(pairs[i]);
        entry.Add(elements);
        _pack.Replace(_pack.First, new PackedElement(Entries + 1));
    }

    /// <summary>
    /// Flags the entry at a position as deleted, which moves no bytes. Call <see cref="CountDeleted"/> afterwards.
    /// </summary>
    public void MarkDeleted(int position) =>
        _pack.Replace(position, new PackedElement(_pack.IntegerAt(position) | Deleted));

    /// <summary>Updates the master entry's counts for newly flagged entries.</summary>
    public void CountDeleted(int marked)
    {
        int liveCountAt = _pack.First;
        _pack.Replace(liveCountAt, new PackedElement(Entries - marked));
        _pack.Replace(_pack.Next(liveCountAt), new PackedElement(DeletedEntries + marked));
    }

    /// <summary>
    /// Copies the master entry and the live entries to a listpack of the node's own, with deltas from its new id.
    /// </summary>
    public void RemoveDeletedEntries(StreamId nodeId, StreamId newId)
    {
        int deletedCountAt = _pack.Next(_pack.First);
        int at = _pack.Next(deletedCountAt);
        long fields = _pack.IntegerAt(at);
        ListPack live = ListPack.Create();
        live.Append(_pack[_pack.First]);
        live.Append(new PackedElement(0L));

        // The rest of the master entry is the field count, the field names and the final 0.
        for (long left = fields + 2; left > 0; left--, at = _pack.Next(at))
            live.Append(_pack[at]);

        while (at != ListPack.None)
        {
            int element = at;
            _ = TrySkipEntry(_pack, ref at, fields, out long flags);
            if ((flags & Deleted) != 0)
                continue;

            int idAt = _pack.Next(element);
            StreamId id = IdAt(idAt, nodeId);
            live.Append(new PackedElement(flags));
            live.Append(new PackedElement(unchecked((long)(id.Milliseconds - newId.Milliseconds))));
            live.Append(new PackedElement(unchecked((long)(id.Sequence - newId.Sequence))));
            for (element = _pack.Next(_pack.Next(idAt)); element != at; element = _pack.Next(element))
                live.Append(_pack[element]);
        }

        _pack = live;
    }

    /// <summary>Returns the id of the last entry, deleted or not, given the node's id.</summary>
    public readonly StreamId LastIdFrom(StreamId nodeId)
    {
        // The last element is the entry's element count. Step back to the milliseconds, its second element.
        int position = _pack.Last;
        for (long elements = _pack.IntegerAt(position) - 1; elements > 0; elements--)
            position = _pack.Previous(position);
        return IdAt(position, nodeId);
    }

    /// <summary>Decodes the entry id whose milliseconds delta is at a position.</summary>
    public readonly StreamId IdAt(int position, StreamId nodeId) => new(
        unchecked(nodeId.Milliseconds + (ulong)_pack.IntegerAt(position)),
        unchecked(nodeId.Sequence + (ulong)_pack.IntegerAt(_pack.Next(position))));

    /// <summary>Gives up the unused capacity of a node in a shared block. Returns the offset of its end.</summary>
    public int ShrinkSlice() => _pack.ShrinkSlice();

    /// <summary>Releases the listpack's unused capacity if that is worth a copy.</summary>
    public void Trim()
    {
        if (_pack.Capacity - _pack.Size > _pack.Size / 16)
            _pack.Trim();
    }

    /// <summary>Whether an untrusted listpack is a well-formed stream node.</summary>
    public static bool IsValid(ListPack pack, bool mayBeEmpty)
    {
        // The master entry: the live count, the deleted count, the field count, the field names, and a 0.
        int at = pack.First;
        if (!TryReadNumber(pack, ref at, out long entries) || !TryReadNumber(pack, ref at, out long deleted))
            return false;
        if (!TryReadNumber(pack, ref at, out long fields) || fields < 0 || !TrySkip(pack, ref at, fields))
            return false;
        if (!TryReadNumber(pack, ref at, out long end) || end != 0)
            return false;
        if (at == ListPack.None && !mayBeEmpty)
            return false;

        while (at != ListPack.None)
        {
            if (!TrySkipEntry(pack, ref at, masterFields: fields, out long flags))
                return false;
            if ((flags & Deleted) == 0)
                entries--;
            else
                deleted--;
        }

        return entries == 0 && deleted == 0;
    }

    /// <summary>Moves past one entry. Returns false if it is malformed.</summary>
    private static bool TrySkipEntry(ListPack pack, ref int at, long masterFields, out long flags)
    {
        if (!TryReadNumber(pack, ref at, out flags))
            return false;
        bool hasId = TryReadNumber(pack, ref at, out _) && TryReadNumber(pack, ref at, out _);
        if (!hasId)
            return false;

        int headerElements = FixedElements;
        long dataElements = masterFields;
        if ((flags & SameFields) == 0)
        {
            if (!TryReadNumber(pack, ref at, out long fieldCount) || fieldCount is < 0 or > int.MaxValue)
                return false;
            headerElements++;
            dataElements = 2 * fieldCount;
        }

        return TrySkip(pack, ref at, dataElements)
            && TryReadNumber(pack, ref at, out long elements) && elements == headerElements + dataElements;
    }

    private static bool TryReadNumber(ListPack pack, ref int at, out long number)
    {
        number = 0;
        if (at == ListPack.None || !pack[at].IsInteger)
            return false;
        number = pack[at].Integer;
        at = pack.Next(at);
        return true;
    }

    private static bool TrySkip(ListPack pack, ref int at, long elements)
    {
        for (; elements > 0 && at != ListPack.None; elements--)
            at = pack.Next(at);
        return elements == 0;
    }

    private readonly bool HasFieldsOf(CommandArgs pairs)
    {
        int position = _pack.Next(_pack.Next(_pack.First)); // the master entry's field count
        if (_pack.IntegerAt(position) != pairs.Count / 2)
            return false;
        for (int i = 0; i < pairs.Count; i += 2)
        {
            position = _pack.Next(position);
            if (!_pack[position].EqualsText(pairs[i]))
                return false;
        }

        return true;
    }
}
