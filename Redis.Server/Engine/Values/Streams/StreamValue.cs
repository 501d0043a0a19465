using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A Redis stream and its consumer groups. Entries are ordered by id and packed into "nodes" (listpacks of consecutive
/// entries) exactly as in Redis, so that the same commands produce the same DUMP payload. Unlike other collections, a
/// stream is not deleted when it becomes empty.
/// </summary>
/// <remarks>
/// A node is keyed by the id of the first entry added to it, even after that entry is deleted. A deleted entry is only
/// flagged, and keeps its bytes until the whole node is removed. Copies of a stream share nodes, so change a node's
/// entries only between BeginNodeChange and EndNodeChange.
/// </remarks>
internal sealed class StreamValue : RedisObject
{
    /// <summary>The maximum total size of an entry's fields and values.</summary>
    public const long MaxEntryBytes = 1 << 30;

    // A stream has three sizes:
    // - MemoryBytes is the nominal size, which MEMORY USAGE reports in the oldest logs.
    // - CountedBytes is what counts towards maxmemory.
    // - EstimatedHeapBytes approximates the real allocation, which TrimExcess keeps close to CountedBytes.
    // The first two each add up an overhead, the nodes, and what tables and groups have recorded in _memory.
    private const int OverheadBytes = 200;
    private const int CountedOverheadBytes = CountedSize.Stream;
    private const int CountedNodeBytes = 72; // beyond the node's listpack

    // The object overhead that MemoryBytes omits, once for the stream and once for each group.
    private const int UnreportedBytes = 240;

    private readonly MemoryCounter _memory = new();
    private readonly IdTable<StreamNode> _nodes;
    private readonly NodeBlocks _blocks; // allocates the nodes' bytes, in a large stream as slices of shared arrays
    private readonly NameTable<StreamGroup> _groups;
    private int _count;

    // The nodes' share of MemoryBytes, by their capacity, and of CountedBytes, by the bytes in use.
    private long _nodeBytes;
    private long _countedNodeBytes;

    // The ExcessBytes that the last TrimExcess could not free. It tries again only when the excess has grown.
    private long _unfreeableExcess;

    // Counts the nodes removed or replaced so far. A bookmark is valid only while this count is unchanged.
    private long _removedNodeCount;

    public StreamValue()
    {
        _nodes = new IdTable<StreamNode>(_memory);
        _blocks = new NodeBlocks(_nodes);
        _groups = new NameTable<StreamGroup>();
    }

    private StreamValue(StreamValue other)
    {
        _nodes = other._nodes.Share(_memory);
        _blocks = other._blocks.Share(_nodes);
        _groups = new NameTable<StreamGroup>(other._groups.Select(group => group.Share(_memory)));
        _count = other._count;
        _nodeBytes = other._nodeBytes;
        _countedNodeBytes = other._countedNodeBytes;
        Producers = other.Producers?.Share(_memory);
        FirstId = other.FirstId;
        LastId = other.LastId;
        MaxDeletedId = other.MaxDeletedId;
        EntriesAdded = other.EntriesAdded;
    }

    public override RedisType Type => RedisType.Stream;

    public override ValueSerializer Serializer => StreamSerializer.Instance;

    public override string Encoding => "stream";

    public override int Count => _count;

    public override long MemoryBytes => OverheadBytes + _nodeBytes + _memory.Bytes;

    public override long CountedBytes => CountedOverheadBytes + _countedNodeBytes + _memory.CountedBytes;

    /// <summary>The id of the first entry; 0-0 when there is none.</summary>
    public StreamId FirstId { get; private set; }

    /// <summary>The highest id so far. A new entry must have a higher id.</summary>
    public StreamId LastId { get; set; }

    /// <summary>The highest id of a deleted entry; trimming does not count.</summary>
    public StreamId MaxDeletedId { get; set; }

    public long EntriesAdded { get; set; }

    /// <summary>
    /// The deduplication state of XADD IDMP (each producer's recent idempotency ids), or null if there is none.
    /// </summary>
    public StreamProducers? Producers { get; private set; }

    public int NodeCount => _nodes.Count;

    /// <summary>The consumer groups, sorted by name. Only AddGroup and RemoveGroup may change the table.</summary>
    public NameTable<StreamGroup> Groups => _groups;

    public IdTable<StreamNode> Nodes => _nodes;

    private long EstimatedHeapBytes => MemoryBytes + (UnreportedBytes * (1L + _groups.Count)) + _blocks.UnusedBytes;

    // A stream that reuses the arrays of its nodes is allowed one node's worth of spare capacity.
    private int AllowedSpareBytes => _blocks.ReusesNodes ? NodeBlocks.DefaultNodeSize : 0;

    private long ExcessBytes => EstimatedHeapBytes - CountedBytes - AllowedSpareBytes;

    /// <summary>Adds an entry. Its id has to be higher than <see cref="LastId"/>.</summary>
    /// <remarks>Fields and values alternate in pairs, and have at most <see cref="MaxEntryBytes"/>.</remarks>
    public void Append(StreamId id, CommandArgs pairs, DataOptions options, int groupVersion = GroupVersion.Newest)
    {
        // After a lower XSETID, a new node would precede the last one, and so would never get an entry.
        bool mustStayInLastNode = !FollowsAllNodes(id) && groupVersion >= GroupVersion.WholeSnapshots
            && !TryRemoveNodesFrom(id);
        bool hasSpace = _nodes.Count > 0 && !_nodes.ValueAt(_nodes.Last).IsFull(pairs.TotalLength, options);
        if (!hasSpace && !mustStayInLastNode)
            AddNode(id, pairs);
        IdPosition last = _nodes.Last;
        StreamId nodeId = _nodes.IdAt(last);
        long millisecondsDelta = unchecked((long)(id.Milliseconds - nodeId.Milliseconds));
        long sequenceDelta = unchecked((long)(id.Sequence - nodeId.Sequence));
        ref StreamNode node = ref BeginNodeChange(last);
        node.Append(millisecondsDelta, sequenceDelta, pairs);
        EndNodeChange(node);
        _count++;
        if (_count == 1)
            FirstId = id;
        LastId = id;
        EntriesAdded++;
    }

    public StreamProducers GetOrCreateProducers() => Producers ??= new StreamProducers(_memory);

    /// <summary>An empty stream with the configured limits for XADD IDMP.</summary>
    public static StreamValue Create(DataOptions options)
    {
        StreamValue stream = new();
        if (options.StreamIdmp != (StreamProducers.DefaultDuration, StreamProducers.DefaultMaxSize))
            stream.GetOrCreateProducers().Configure(options.StreamIdmp.Duration, options.StreamIdmp.MaxSize);
        return stream;
    }

    public void DropDefaultProducers()
    {
        if (Producers is { IsDefault: true })
            Producers = null;
    }

    public bool Delete(StreamId id)
    {
        if (!RemoveEntry(id))
            return false;
        if (id > MaxDeletedId)
            MaxDeletedId = id;
        return true;
    }

    /// <summary>Whether all groups have read and acknowledged an entry.</summary>
    public bool IsAcknowledged(StreamId id)
    {
        foreach (StreamGroup group in _groups)
        {
            if (id > group.LastDeliveredId || group.TryFindPending(id, out _))
                return false;
        }

        return true;
    }

    /// <summary>Removes an entry without raising MaxDeletedId, as trimming requires.</summary>
    private bool RemoveEntry(StreamId id)
    {
        StreamCursor cursor = Range(id, id);
        if (!cursor.MoveNext())
            return false;
        if (_nodes.ValueAt(cursor.Node).Entries == 1)
            RemoveNode(cursor.Node);
        else
            DeleteWithin(cursor.Node, cursor.Position);
        _count--;
        if (id == FirstId)
            UpdateFirstId();
        return true;
    }

    /// <summary>
    /// Trims the oldest entries, and returns their number. Their ids are added to <paramref name="removed"/>, if given.
    /// A rule with ACKED (trim only what all groups have acknowledged) requires that list, and it must be empty.
    /// </summary>
    public long Trim(in StreamTrim rule, List<StreamId>? removed = null, int groupVersion = GroupVersion.Newest)
    {
        int before = _count;
        if (rule.References == StreamReferences.Acknowledged)
            TrimAcknowledged(rule, removed!);
        else
            TrimOldest(rule, removed);
        if (_count == before)
            return 0;

        // MINID spares a node whose last entry is high enough, even if that entry is deleted.
        if (groupVersion >= GroupVersion.SoundStreams && _nodes.Count > 0 && HasNoLiveEntry(_nodes.First))
            RemoveNode(_nodes.First);
        UpdateFirstId();
        return before - _count;
    }

    /// <summary>
    /// Removes the oldest nodes until their total counted size is within the limit. The last node stays.
    /// </summary>
    public void TrimToBytes(long maxBytes)
    {
        while (_countedNodeBytes > maxBytes && _nodes.Count > 1)
        {
            _count -= _nodes.ValueAt(_nodes.First).Entries;
            RemoveNode(_nodes.First);
            UpdateFirstId();
        }
    }

    /// <summary>Lets new nodes reuse the arrays of removed ones (<see cref="NodeBlocks.ReusesNodes"/>).</summary>
    public void ReuseNodes() => _blocks.ReusesNodes = true;

    public bool Contains(StreamId id) => Range(id, id).MoveNext();

    /// <summary>The entries between two ids, both included.</summary>
    public StreamCursor Range(StreamId from, StreamId to) => new(_nodes, from, to, isReverse: false);

    /// <summary>The entries that are new to a group.</summary>
    public StreamCursor UndeliveredTo(StreamGroup group)
    {
        StreamBookmark saved = group.LastDeliveredBookmark;
        if (!group.LastDeliveredId.TryNext(out StreamId first))
            return Range(StreamId.Max, StreamId.Min); // an empty range
        // Resume from the group's bookmark if it is still valid. Otherwise search for the first undelivered entry.
        bool isValid = saved.Id == group.LastDeliveredId && saved.RemovedNodeCount == _removedNodeCount
            && _nodes.IsAt(saved.NodePosition, saved.Node);
        return isValid ? new StreamCursor(_nodes, first, saved) : Range(first, StreamId.Max);
    }

    /// <summary>
    /// Skips the fields of a cursor's current entry and returns the entry's position, from which a later read can
    /// resume without scanning the node.
    /// </summary>
    public StreamBookmark Bookmark(ref StreamCursor at) => at.Bookmark(_removedNodeCount);

    /// <summary>The entries between two ids, inclusive, newest first.</summary>
    public StreamCursor ReverseRange(StreamId from, StreamId to) => new(_nodes, from, to, isReverse: true);

    public StreamGroup? FindGroup(ReadOnlySpan<byte> name) => _groups.Find(name);

    /// <summary>Adds a group. Returns null if the name is taken.</summary>
    public StreamGroup? AddGroup(ReadOnlySpan<byte> name, StreamId lastDelivered, long entriesRead)
    {
        if (_groups.Find(name) is not null)
            return null;
        StreamGroup added = new(name, _memory) { LastDeliveredId = lastDelivered, EntriesRead = entriesRead };
        _groups.TryAdd(added);
        return added;
    }

    public bool RemoveGroup(ReadOnlySpan<byte> name)
    {
        StreamGroup? removed = _groups.Remove(name);
        removed?.ReleaseMemory();
        return removed is not null;
    }

    /// <summary>
    /// Adds a node loaded from an RDB file; call UpdateFirstId after the last one. Returns false if its id already
    /// exists. The stream must then be discarded, because its counts include the rejected node.
    /// </summary>
    public bool TryLoadNode(StreamId id, ListPack pack)
    {
        StreamNode node = new(pack, _nodes.Generation);
        AddSizeOf(node);
        _count += node.Entries;
        return _nodes.TryAdd(id, node);
    }

    /// <summary>Whether <see cref="Align"/> may change anything.</summary>
    public bool NeedsAlignment(int groupVersion) =>
        Producers is not null || _groups.Any(static group => group.LastReleaseSequence > 0)
        || this.NeedsRebuild(groupVersion) || _countedNodeBytes != SumCountedNodeBytes();

    /// <summary>Gives the stream a form that depends only on what every earlier snapshot has kept of it.</summary>
    public void Align(DataOptions options, int groupVersion)
    {
        if (this.NeedsRebuild(groupVersion))
            RebuildNodes(options);

        _countedNodeBytes = SumCountedNodeBytes(); // a node whose id was taken has been counted too
        Producers?.DropIndex();
        foreach (StreamGroup group in _groups)
            group.RenumberReleases(static index => index + 1, last: group.ReleasedCount);
    }

    public bool HasNoLiveEntry(IdPosition node) => _nodes.ValueAt(node).Entries == 0;

    /// <summary>The id of a node's last entry, deleted or not, which Redis also uses to trim by MINID.</summary>
    public StreamId LastIdOf(IdPosition place) => _nodes.ValueAt(place).LastIdFrom(_nodes.IdAt(place));

    /// <summary>
    /// Keeps only a node's live entries, under its own id or an unused one. A node that has none is removed.
    /// </summary>
    public void RewriteNode(IdPosition place, StreamId newId)
    {
        if (HasNoLiveEntry(place))
        {
            RemoveNode(place);
            return;
        }

        StreamId id = _nodes.IdAt(place);
        ref StreamNode node = ref BeginNodeChange(place);
        _blocks.OnNodeLeaving(node);
        node.RemoveDeletedEntries(id, newId);
        EndNodeChange(node);
        _removedNodeCount++; // the other entries have moved, so no bookmark is valid
        if (newId != id)
        {
            StreamNode moved = node;
            _nodes.RemoveAt(place);
            _nodes.TryAdd(newId, moved);
        }
    }

    public void UpdateFirstId()
    {
        StreamCursor first = Range(StreamId.Min, StreamId.Max);
        FirstId = first.MoveNext() ? first.Id : StreamId.Min;
    }

    /// <summary>Frees spare capacity, and reserves less from now on. Unlike Trim, it removes no entries.</summary>
    public override void TrimExcess()
    {
        _blocks.SavesMemory = true;

        // This runs after every change, so it must rarely copy.
        long excess = ExcessBytes;
        _unfreeableExcess = Math.Min(_unfreeableExcess, excess);
        bool isLarge = excess > CountedBytes / 5;
        bool hasGrown = excess > _unfreeableExcess + (CountedBytes / 16);
        if (isLarge && hasGrown)
        {
            FreeSpareCapacity();
            _unfreeableExcess = ExcessBytes;
        }
    }

    private void FreeSpareCapacity()
    {
        long sizeChangeOfNodes = _blocks.TrimExcess(_nodeBytes);
        _nodeBytes += sizeChangeOfNodes;
        bool lastNodeHasOwnArray = _nodes.Count > 0 && !_nodes.ValueAt(_nodes.Last).Pack.IsSlice;
        if (lastNodeHasOwnArray)
        {
            ref StreamNode last = ref BeginNodeChange(_nodes.Last);
            last.Trim();
            EndNodeChange(last);
        }

        _nodes.TrimExcess();
        Producers?.All.TrimExcess();
        foreach (StreamGroup group in _groups)
            group.TrimExcess();
    }

    public override RedisObject Clone() => new StreamValue(this);

    public override RedisObject Freeze() => new StreamValue(this);

    public override void AddTo(ref Digest digest)
    {
        StreamDigest.AddEntries(ref digest, this, StreamId.Min, int.MaxValue, out _);
        StreamDigest.AddMetadata(ref digest, this);
    }

    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        const int entriesPerStep = 256;
        StreamId? next = StreamId.Min;
        while (next is { } first)
            yield return StreamDigest.AddEntries(ref digest.Value, this, first, entriesPerStep, out next);

        StreamDigest.AddMetadata(ref digest.Value, this);
    }

    /// <summary>
    /// Returns a node for modification, after copying it if a copy of the stream may share it. It subtracts the node's
    /// size from the stream's sizes, and EndNodeChange must follow to add the new size.
    /// </summary>
    private ref StreamNode BeginNodeChange(IdPosition place)
    {
        ref StreamNode node = ref _nodes.ValueForWrite(place);
        SubtractSizeOf(node);

        // Each copy of the stream raises the table's generation, so a node of an earlier generation may be shared.
        if (!node.IsUnshared(_nodes.Generation))
        {
            _blocks.OnNodeLeaving(node);
            node.Detach(_nodes.Generation);
        }

        return ref node;
    }

    private void EndNodeChange(in StreamNode node) => AddSizeOf(node);

    private bool FollowsAllNodes(StreamId id) => _nodes.Count == 0 || id > _nodes.IdAt(_nodes.Last);

    /// <summary>Removes the nodes from an id on. Returns false if one of them still has entries.</summary>
    private bool TryRemoveNodesFrom(StreamId id)
    {
        while (!FollowsAllNodes(id))
        {
            if (_nodes.ValueAt(_nodes.Last).Entries > 0)
                return false;
            RemoveNode(_nodes.Last);
        }

        return true;
    }

    private void RebuildNodes(DataOptions options)
    {
        StreamValue former = new(this);
        while (_nodes.Count > 0)
            RemoveNode(_nodes.Last);
        _count = 0;
        FirstId = StreamId.Min;

        // Each node is dropped once it is copied, because the heap may not hold the stream twice.
        for (IdTable<StreamNode> rest = former._nodes; rest.Count > 0; rest.RemoveAt(rest.First))
            AppendEntries(new StreamCursor(rest, rest.First), rest.ValueAt(rest.First).Entries, options);

        LastId = former.LastId;
        EntriesAdded = former.EntriesAdded;
    }

    private void AppendEntries(StreamCursor at, int count, DataOptions options)
    {
        using RespWriter pairs = new();
        for (; count > 0 && at.MoveNext(); count--, pairs.Clear())
        {
            pairs.ArrayHeader(2 * at.FieldCount);
            while (at.MoveNextField())
            {
                pairs.BulkString(at.Field);
                pairs.BulkString(at.Value);
            }

            Append(at.Id, RequestParser.ArgsOf(pairs.Written.ToArray()), options);
        }
    }

    private long SumCountedNodeBytes()
    {
        long bytes = 0;
        for (IdPosition at = _nodes.First; !_nodes.IsNone(at); at = _nodes.Next(at))
            bytes += (long)_nodes.ValueAt(at).Pack.Size + CountedNodeBytes;
        return bytes;
    }

    private void AddNode(StreamId id, CommandArgs pairs)
    {
        if (_nodes.Count > 0)
        {
            ref StreamNode full = ref BeginNodeChange(_nodes.Last);
            _blocks.SealNode(ref full); // releases its unused capacity
            EndNodeChange(full);
        }

        ListPack pack = _nodes.Count > 0 ? _blocks.AllocateNode(pairs.TotalLength, _nodeBytes) : ListPack.Create();
        StreamNode node = StreamNode.CreateWithMasterEntry(pairs, _nodes.Generation, pack);
        AddSizeOf(node);
        _nodes.TryAdd(id, node);
    }

    private void RemoveNode(IdPosition place)
    {
        StreamId id = _nodes.IdAt(place);
        StreamNode removed = _nodes.ValueAt(place);
        SubtractSizeOf(removed);
        _nodes.RemoveAt(place);

        // To free a nearly empty array, the allocator may move the other nodes in it, which can change their capacity.
        long sizeChangeOfOtherNodes = _blocks.OnNodeRemoved(id, removed, _nodeBytes);
        _nodeBytes += sizeChangeOfOtherNodes;
        _removedNodeCount++;
    }

    private void AddSizeOf(in StreamNode node)
    {
        _nodeBytes += node.MemoryBytes;
        _countedNodeBytes += (long)node.Pack.Size + CountedNodeBytes;
    }

    private void SubtractSizeOf(in StreamNode node)
    {
        _nodeBytes -= node.MemoryBytes;
        _countedNodeBytes -= (long)node.Pack.Size + CountedNodeBytes;
    }

    private void DeleteWithin(IdPosition place, int position)
    {
        ref StreamNode node = ref BeginNodeChange(place);
        node.MarkDeleted(position);
        node.CountDeleted(1);
        EndNodeChange(node);
    }

    /// <summary>Removes whole nodes from the start, and then single entries.</summary>
    private void TrimOldest(in StreamTrim rule, List<StreamId>? removed)
    {
        int before = _count;
        while (_nodes.Count > 0 && !HasReachedMaxLength(rule))
        {
            int entries = _nodes.ValueAt(_nodes.First).Entries;
            if (ExceedsLimit(rule, removals: before - _count + entries))
                break;
            if (CanTrimNode(_nodes.First, entries, rule))
            {
                if (removed is not null)
                    CollectIdsOfFirstNode(removed);
                RemoveNode(_nodes.First);
                _count -= entries;
                continue;
            }

            // As in Redis, "~" spares a partial node only with KEEPREF, the default.
            bool trimsOnlyWholeNodes = rule.IsApproximate && rule.References == StreamReferences.Keep;
            if (!trimsOnlyWholeNodes)
                TrimWithinFirstNode(rule, removed);
            break;
        }
    }

    private void CollectIdsOfFirstNode(List<StreamId> ids)
    {
        StreamCursor cursor = Range(StreamId.Min, StreamId.Max);
        while (cursor.MoveNext() && cursor.Node == _nodes.First)
            ids.Add(cursor.Id);
    }

    private bool HasReachedMaxLength(in StreamTrim rule) => rule.IsByLength && _count <= rule.MaxLength;

    private static bool ExceedsLimit(in StreamTrim rule, int removals) => rule.Limit > 0 && removals > rule.Limit;

    /// <summary>Whether the rule allows removing a whole node with this many entries.</summary>
    private bool CanTrimNode(IdPosition node, int entries, in StreamTrim rule) =>
        rule.IsByLength ? _count - entries >= rule.MaxLength : LastIdOf(node) < rule.MinId;

    /// <summary>Whether trimming stops before an entry, given the number of entries that the stream has left.</summary>
    private static bool IsTrimmedEnough(in StreamTrim rule, int remaining, StreamId next) =>
        rule.IsByLength ? remaining <= rule.MaxLength : next >= rule.MinId;

    /// <summary>Trims with ACKED, skipping the entries that a group still needs.</summary>
    private void TrimAcknowledged(in StreamTrim rule, List<StreamId> removed)
    {
        // Removing a node invalidates all positions, so each following node is found by its id.
        StreamId next = StreamId.Min;
        for (IdPosition node = _nodes.First; !_nodes.IsNone(node); node = _nodes.Seek(next))
        {
            StreamId id = _nodes.IdAt(node);
            int entries = _nodes.ValueAt(node).Entries;
            if (ExceedsLimit(rule, removals: removed.Count + entries))
                break;

            TrimAcknowledgedInNode(node, rule, removed);
            if (HasReachedMaxLength(rule) || !id.TryNext(out next))
                break;
        }
    }

    private void TrimAcknowledgedInNode(IdPosition node, in StreamTrim rule, List<StreamId> removed)
    {
        // The entries are selected first, because removing one invalidates the cursor.
        int firstSelected = removed.Count;
        StreamCursor cursor = Range(_nodes.IdAt(node), StreamId.Max);
        while (cursor.MoveNext() && cursor.Node == node)
        {
            int selected = removed.Count - firstSelected;
            if (IsTrimmedEnough(rule, remaining: _count - selected, cursor.Id))
                break;
            if (IsAcknowledged(cursor.Id))
                removed.Add(cursor.Id);
        }

        for (int i = firstSelected; i < removed.Count; i++)
            RemoveEntry(removed[i]);
    }

    // MarkDeleted moves no bytes, so the cursor stays valid. CountDeleted may move them, and must follow the loop.
    private void TrimWithinFirstNode(in StreamTrim rule, List<StreamId>? removed)
    {
        IdPosition first = _nodes.First;
        ref StreamNode node = ref BeginNodeChange(first);
        int deletedCount = 0;
        for (StreamCursor at = Range(StreamId.Min, StreamId.Max); at.MoveNext() && at.Node == first; deletedCount++)
        {
            if (IsTrimmedEnough(rule, remaining: _count - deletedCount, at.Id))
                break;
            node.MarkDeleted(at.Position);
            removed?.Add(at.Id);
        }

        node.CountDeleted(deletedCount);
        EndNodeChange(node);
        _count -= deletedCount;
    }
}
