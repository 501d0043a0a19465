namespace Redis.Server.Engine;

/// <summary>
/// Walks the entries of a stream between two ids, forward or backward, and the fields of each. The stream must not
/// change meanwhile. Each node is a listpack that starts with a "master entry", whose field names later entries can
/// reuse (see <see cref="StreamNode"/>).
/// </summary>
internal ref struct StreamCursor
{
    private readonly IdTable<StreamNode> _nodes;
    private readonly StreamId _from;
    private readonly StreamId _to;
    private readonly bool _isReverse;
    private readonly int _offsetBefore; // the offset of the marked entry, or 0 without a mark
    private IdPosition _place;
    private bool _isLoaded;

    // The current node: its id, its listpack, and the positions of the first master field and of the 0 that ends the
    // master entry.
    private StreamId _master;
    private ListPack _pack;
    private int _masterFields;
    private int _firstName;
    private int _masterEnd;

    // The current entry: the positions of its next element and of the next master field, and the fields remaining.
    private int _next;
    private int _name;
    private int _remainingFields;
    private bool _hasSameFields;

    public StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamId to, bool isReverse)
        : this(nodes, from, to, isReverse, nodes.SeekBack(isReverse ? to : from))
    {
        if (!isReverse && nodes.IsNone(_place))
            _place = nodes.First;
    }

    /// <summary>
    /// Creates a forward cursor that resumes after a saved position (a mark), which must still be valid.
    /// </summary>
    public StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamBookmark before)
        : this(nodes, from, StreamId.Max, isReverse: false, before.NodePosition) => _offsetBefore = before.Offset;

    private StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamId to, bool isReverse, IdPosition place)
    {
        _nodes = nodes;
        _from = from;
        _to = to;
        _isReverse = isReverse;
        _place = place;
    }

    /// <summary>The entry's id.</summary>
    public StreamId Id { get; private set; }

    /// <summary>Number of fields, each with a value.</summary>
    public int FieldCount { get; private set; }

    /// <summary>The field's name.</summary>
    public PackedElement Field { get; private set; }

    /// <summary>The field's value.</summary>
    public PackedElement Value { get; private set; }

    /// <summary>The position of the current entry's node.</summary>
    public readonly IdPosition Node => _place;

    /// <summary>The position of the current entry's flags in its node.</summary>
    public int Position { get; private set; }

    /// <summary>
    /// Skips the current entry's fields and returns a mark for it, given the stream's count of removed nodes.
    /// </summary>
    public StreamBookmark Bookmark(long removedNodeCount)
    {
        SkipFields();
        return new StreamBookmark(Id, _master, _place, _next - _masterEnd, removedNodeCount);
    }

    /// <summary>Advances to the next entry that is not deleted. Returns false at the end.</summary>
    public bool MoveNext()
    {
        while (true)
        {
            int flags = _isLoaded ? _isReverse ? PreviousEntryPosition() : NextEntryPosition() : ListPack.None;
            if (flags == ListPack.None)
            {
                if (!LoadNode())
                    return false;
                continue;
            }

            bool exists = ReadEntry(flags);
            if (_isReverse ? Id < _from : Id > _to)
                return false;
            if (exists && Id >= _from && Id <= _to)
                return true;
        }
    }

    /// <summary>Advances to the entry's next field. Returns false at the end.</summary>
    public bool MoveNextField()
    {
        if (_remainingFields == 0)
            return false;
        _remainingFields--;
        if (_hasSameFields)
        {
            Field = _pack[_name];
            _name = _pack.Next(_name);
        }
        else
        {
            Field = _pack[_next];
            _next = _pack.Next(_next);
        }

        Value = _pack[_next];
        _next = _pack.Next(_next);
        return true;
    }

    /// <summary>
    /// Returns the position of the next entry's flags, starting with the node's first entry. Returns
    /// <see cref="ListPack.None"/> at the end of the node.
    /// </summary>
    private int NextEntryPosition()
    {
        if (Position == ListPack.None)
            return _pack.Next(_masterEnd);
        SkipFields();
        return _pack.Next(_next); // skip the entry's trailing element count
    }

    private void SkipFields()
    {
        for (int elements = _hasSameFields ? _remainingFields : 2 * _remainingFields; elements > 0; elements--)
            _next = _pack.Next(_next);
        _remainingFields = 0;
    }

    /// <summary>
    /// Returns the position of the previous entry's flags, starting with the node's last entry. Returns
    /// <see cref="ListPack.None"/> at the start of the node.
    /// </summary>
    private readonly int PreviousEntryPosition()
    {
        int count = Position == ListPack.None ? _pack.Last : _pack.Previous(Position);
        if (count == _masterEnd)
            return ListPack.None;
        int position = count;
        for (long elements = _pack.IntegerAt(count); elements > 0; elements--)
            position = _pack.Previous(position);
        return position;
    }

    private bool LoadNode()
    {
        bool isFirst = !_isLoaded;
        if (!isFirst)
            _place = _isReverse ? _nodes.Previous(_place) : _nodes.Next(_place);
        if (_nodes.IsNone(_place))
            return false;
        _isLoaded = true;
        _master = _nodes.IdAt(_place);
        _pack = _nodes.ValueAt(_place).Pack;
        int position = _pack.Next(_pack.Next(_pack.First));
        _masterFields = (int)_pack.IntegerAt(position);
        _firstName = position = _pack.Next(position);
        for (int left = _masterFields; left > 0; left--)
            position = _pack.Next(position);
        _masterEnd = position;
        Position = ListPack.None;
        if (isFirst && _offsetBefore > 0)
            Position = _next = _masterEnd + _offsetBefore;
        else if (isFirst && !_isReverse && _master < _from)
            SeekFromNodeEnd();
        return true;
    }

    /// <summary>
    /// Seeks to the start of the range from the node's end if that is nearer, since most readers want the newest
    /// entries.
    /// </summary>
    private void SeekFromNodeEnd()
    {
        ReadEntry(PreviousEntryPosition());
        bool isNearEnd = Id < _from || (Id.Milliseconds != _master.Milliseconds
            ? _from.Milliseconds - _master.Milliseconds > (Id.Milliseconds - _master.Milliseconds) / 2
            : _from.Sequence - _master.Sequence > (Id.Sequence - _master.Sequence) / 2);
        while (isNearEnd && Id >= _from)
        {
            int before = PreviousEntryPosition();
            isNearEnd = before != ListPack.None;
            if (isNearEnd)
                ReadEntry(before);
        }

        if (!isNearEnd)
            Position = ListPack.None; // scan from the start of the node instead
    }

    /// <summary>Reads an entry's header and returns whether the entry is live.</summary>
    private bool ReadEntry(int position)
    {
        Position = position;
        long flags = _pack.IntegerAt(position);
        position = _pack.Next(position);
        Id = _nodes.ValueAt(_place).IdAt(position, _master);
        position = _pack.Next(_pack.Next(position));
        _hasSameFields = (flags & StreamNode.SameFields) != 0;
        FieldCount = _masterFields;
        if (!_hasSameFields)
        {
            FieldCount = (int)_pack.IntegerAt(position);
            position = _pack.Next(position);
        }

        _name = _firstName;
        _next = position;
        _remainingFields = FieldCount;
        return (flags & StreamNode.Deleted) == 0;
    }
}
