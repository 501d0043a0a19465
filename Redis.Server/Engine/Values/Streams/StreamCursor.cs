using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Walks the entries of a stream between two ids, forward or backward, and the fields of each entry. The stream must
/// not change meanwhile. <see cref="StreamNode"/> has the layout.
/// </summary>
internal ref struct StreamCursor
{
    private readonly IdTable<StreamNode> _nodes;
    private readonly StreamId _from;
    private readonly StreamId _to;
    private readonly bool _isReverse;
    private readonly int _bookmarkOffset; // the offset of the bookmark to resume after; 0 if there is none
    private IdPosition _nodePosition;
    private bool _hasEnteredFirstNode;

    // The current node: its id, its listpack, and the positions of the first master field and of the 0 that ends the
    // master entry.
    private StreamId _nodeId;
    private ListPack _pack;
    private int _masterFieldCount;
    private int _firstMasterField;
    private int _masterEnd;

    // The current entry: the positions of its next element and of the next master field, and the fields remaining.
    private int _nextElement;
    private int _nextMasterField;
    private int _remainingFields;
    private bool _hasSameFields;

    public StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamId to, bool isReverse)
        : this(nodes, from, to, isReverse, nodes.SeekBack(isReverse ? to : from))
    {
        // SeekBack finds the node that could hold the id, and none if the id precedes all nodes.
        if (!isReverse && nodes.IsNone(_nodePosition))
            _nodePosition = nodes.First;
    }

    /// <summary>Creates a forward cursor that resumes after a bookmark, which must still be valid.</summary>
    public StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamBookmark before)
        : this(nodes, from, StreamId.Max, isReverse: false, before.NodePosition) => _bookmarkOffset = before.Offset;

    /// <summary>Creates a forward cursor that begins with a node's first entry, whatever its id.</summary>
    public StreamCursor(IdTable<StreamNode> nodes, IdPosition node)
        : this(nodes, StreamId.Min, StreamId.Max, isReverse: false, node)
    {
    }

    private StreamCursor(IdTable<StreamNode> nodes, StreamId from, StreamId to, bool isReverse, IdPosition place)
    {
        _nodes = nodes;
        _from = from;
        _to = to;
        _isReverse = isReverse;
        _nodePosition = place;
    }

    public StreamId Id { get; private set; }

    /// <summary>Number of fields, each with a value.</summary>
    public int FieldCount { get; private set; }

    public PackedElement Field { get; private set; }

    public PackedElement Value { get; private set; }

    public readonly IdPosition Node => _nodePosition;

    /// <summary>
    /// The position of the current entry's first element, its flags, in the node's listpack. It is ListPack.None until
    /// an entry of the node has been read.
    /// </summary>
    public int Position { get; private set; }

    /// <summary>
    /// Skips the current entry's fields and returns a bookmark for the entry. The bookmark is valid as long as the
    /// stream's count of removed nodes equals <paramref name="removedNodeCount"/>.
    /// </summary>
    public StreamBookmark Bookmark(long removedNodeCount)
    {
        SkipFields();
        return new StreamBookmark(Id, _nodeId, _nodePosition, _nextElement - _masterEnd, removedNodeCount);
    }

    /// <summary>Advances to the next entry that is not deleted. Returns false at the end.</summary>
    public bool MoveNext()
    {
        while (true)
        {
            int entryAt = ListPack.None;
            if (_hasEnteredFirstNode)
                entryAt = _isReverse ? PreviousEntryPosition() : NextEntryPosition();
            if (entryAt == ListPack.None)
            {
                if (!TryEnterNextNode())
                    return false;
                continue;
            }

            bool isLive = ReadEntry(entryAt);
            bool isPastRange = _isReverse ? Id < _from : Id > _to;
            if (isPastRange)
                return false;
            if (isLive && Id >= _from && Id <= _to)
                return true;
        }
    }

    /// <summary>Whether an entry of a new cursor's first node, deleted or not, follows one with a higher id.</summary>
    public bool FindDescendingId()
    {
        TryEnterNextNode();
        for (int at = NextEntryPosition(); at != ListPack.None; at = NextEntryPosition())
        {
            StreamId previous = Id;
            ReadEntry(at);
            if (Id < previous)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether the ids of a new cursor's first node ascend from the node's own id to at most a limit. Live entries are
    /// in order among themselves, so the search ends after the last deleted one.
    /// </summary>
    public bool AscendsUpTo(StreamId limit)
    {
        TryEnterNextNode();
        Id = _nodeId;
        int deletedLeft = _nodes.ValueAt(_nodePosition).DeletedEntries;
        for (int at = NextEntryPosition(); at != ListPack.None; at = NextEntryPosition())
        {
            StreamId previous = Id;
            bool isLive = ReadEntry(at);
            if (Id < previous)
                return false;
            if (!isLive)
                deletedLeft--;
            else if (deletedLeft == 0)
                break;
        }

        return Id <= limit;
    }

    public bool MoveNextField()
    {
        if (_remainingFields == 0)
            return false;
        _remainingFields--;
        if (_hasSameFields)
        {
            Field = _pack[_nextMasterField];
            _nextMasterField = _pack.Next(_nextMasterField);
        }
        else
        {
            Field = _pack[_nextElement];
            _nextElement = _pack.Next(_nextElement);
        }

        Value = _pack[_nextElement];
        _nextElement = _pack.Next(_nextElement);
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
        return _pack.Next(_nextElement); // skip the entry's trailing element count
    }

    private void SkipFields()
    {
        for (int elements = _hasSameFields ? _remainingFields : 2 * _remainingFields; elements > 0; elements--)
            _nextElement = _pack.Next(_nextElement);
        _remainingFields = 0;
    }

    /// <summary>
    /// Returns the position of the previous entry's flags, starting with the node's last entry. Returns
    /// <see cref="ListPack.None"/> at the start of the node.
    /// </summary>
    private readonly int PreviousEntryPosition()
    {
        int countAt = Position == ListPack.None ? _pack.Last : _pack.Previous(Position);
        if (countAt == _masterEnd)
            return ListPack.None;
        int position = countAt;
        for (long elements = _pack.IntegerAt(countAt); elements > 0; elements--)
            position = _pack.Previous(position);
        return position;
    }

    /// <summary>
    /// Moves to the first or the following node and reads its master entry. Returns false at the end.
    /// </summary>
    private bool TryEnterNextNode()
    {
        bool isFirst = !_hasEnteredFirstNode;
        if (!isFirst)
            _nodePosition = _isReverse ? _nodes.Previous(_nodePosition) : _nodes.Next(_nodePosition);
        if (_nodes.IsNone(_nodePosition))
            return false;

        _hasEnteredFirstNode = true;
        ReadMasterEntry();
        Position = ListPack.None;
        if (isFirst)
            SkipTowardsRangeStart();
        return true;
    }

    private void ReadMasterEntry()
    {
        _nodeId = _nodes.IdAt(_nodePosition);
        _pack = _nodes.ValueAt(_nodePosition).Pack;
        int position = _pack.Next(_pack.Next(_pack.First)); // skip the live and deleted counts
        _masterFieldCount = (int)_pack.IntegerAt(position);
        position = _pack.Next(position);
        _firstMasterField = position;
        for (int left = _masterFieldCount; left > 0; left--)
            position = _pack.Next(position);
        _masterEnd = position;
    }

    private void SkipTowardsRangeStart()
    {
        if (_bookmarkOffset > 0)
        {
            // A bookmark points at the last element of an entry, so continue as if that entry had just been read.
            _nextElement = _masterEnd + _bookmarkOffset;
            Position = _nextElement; // going forward, any value but None will do
        }
        else if (!_isReverse && _nodeId < _from)
        {
            SeekFromNodeEnd();
        }
    }

    /// <summary>
    /// If the ids suggest that the range starts in the second half of the node, walks backward from the node's end to
    /// the last entry before the range. This shortens the search for most readers, because they want the newest
    /// entries.
    /// </summary>
    private void SeekFromNodeEnd()
    {
        int lastEntry = PreviousEntryPosition();
        if (lastEntry == ListPack.None)
            return;

        ReadEntry(lastEntry);
        bool isNearEnd = Id < _from || StartsInSecondHalf(lastId: Id);
        if (!isNearEnd || !TryWalkBackToRangeStart())
            Position = ListPack.None; // scan from the start of the node instead
    }

    /// <summary>Moves to the last entry before the range. Returns false if this node has no such entry.</summary>
    private bool TryWalkBackToRangeStart()
    {
        while (Id >= _from)
        {
            int before = PreviousEntryPosition();
            if (before == ListPack.None)
                return false;
            ReadEntry(before);
        }

        return true;
    }

    private readonly bool StartsInSecondHalf(StreamId lastId)
    {
        if (lastId.Milliseconds != _nodeId.Milliseconds)
            return _from.Milliseconds - _nodeId.Milliseconds > (lastId.Milliseconds - _nodeId.Milliseconds) / 2;
        return _from.Sequence - _nodeId.Sequence > (lastId.Sequence - _nodeId.Sequence) / 2;
    }

    /// <summary>Reads an entry's header and returns whether the entry is live.</summary>
    private bool ReadEntry(int position)
    {
        Position = position;
        long flags = _pack.IntegerAt(position);
        position = _pack.Next(position);
        Id = _nodes.ValueAt(_nodePosition).IdAt(position, _nodeId);
        position = _pack.Next(_pack.Next(position)); // skip the two halves of the id
        _hasSameFields = (flags & StreamNode.SameFields) != 0;
        FieldCount = _masterFieldCount;
        if (!_hasSameFields)
        {
            FieldCount = (int)_pack.IntegerAt(position);
            position = _pack.Next(position);
        }

        _nextMasterField = _firstMasterField;
        _nextElement = position;
        _remainingFields = FieldCount;
        return (flags & StreamNode.Deleted) == 0;
    }
}
