using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// An unrolled linked list, whose nodes are the listpacks of the RDB type "quicklist". Both ends are O(1), any index is
/// O(nodes). A very large element gets a node of its own, which the format calls "plain".
/// </summary>
/// <remarks>
/// DUMP exposes how the elements are divided into nodes, and a script can store its result, so the following rule must
/// never change. A new element joins its neighbour's node if it fits. Otherwise the list is cut at that point, and the
/// element joins the node beyond the cut, or else starts a node. The result equals Redis's.
/// <para>
/// A node's Pack and Elements are the same listpack, but Pack first copies it if a snapshot shares it.
/// </para>
/// </remarks>
internal sealed class QuickList : RedisObject
{
    // The minimum of list-max-listpack-size.
    private const int MinFill = -5;

    // A node's object and the header of its array.
    private const int CountedBytesPerNode = 96;

    // The nominal sizes of the objects.
    private const long ListObjectBytes = 72;
    private const long NodeObjectBytes = 56;

    private int _fill;
    private QuickListNode? _head;
    private QuickListNode? _tail;
    private int _count;

    // The total capacity of the nodes' listpacks, and the part of it that is in use. Each node remembers what it has
    // contributed, as AccountedCapacity and AccountedSize.
    private long _totalCapacity;
    private long _totalSize;

    // Whether a node's listpack may still point into the key's record instead of owning its memory.
    private bool _isInRecord;

    /// <summary>Creates an empty list.</summary>
    /// <param name="fill">list-max-listpack-size: elements per node, or -1 to -5 for 4 to 64 kB per node.</param>
    public QuickList(int fill) => _fill = fill;

    public override RedisType Type => RedisType.List;

    public override ValueSerializer Serializer => ListSerializer.Instance;

    /// <summary>As since Redis 7.2, a list that fits in one node reports the listpack encoding.</summary>
    public override string Encoding => FitsOneListPack ? "listpack" : "quicklist";

    private bool FitsOneListPack => _head == _tail && (_head == null || _head.IsWithin(_fill));

    public override int Count => _count;

    public override long MemoryBytes => ListObjectBytes + (NodeObjectBytes * NodeCount) + _totalCapacity;

    // For maxmemory: the elements as if they were one listpack, plus the overhead of each further node.
    public override long CountedBytes =>
        CountedSize.OfPack(_totalSize) + (CountedBytesPerNode * Math.Max(NodeCount - 1L, 0));

    public int NodeCount { get; private set; }

    public override int FreeEffort => NodeCount;

    /// <summary>The list-max-listpack-size in effect when the list was created.</summary>
    public int Fill => _fill;

    public QuickListNode? Head => _head;

    public QuickListCursor First => FirstIn(_head);

    public QuickListCursor Last =>
        _tail == null ? default : new QuickListCursor(_tail, _tail.Count - 1, _tail.Pack.Last);

    /// <summary>Gives a list that was just loaded the <see cref="Fill"/> that it was saved with.</summary>
    public void RestoreFill(int fill) => _fill = fill;

    public override void TrimExcess()
    {
        // Once the spare capacity exceeds a fifth of the list, trim each node that has more than an eighth to spare.
        if (_totalCapacity - _totalSize <= CountedBytes / 5)
            return;

        for (QuickListNode? node = _head; node != null; node = node.Next)
        {
            if (node.AccountedCapacity - node.AccountedSize > node.AccountedSize / 8)
            {
                node.Pack.Trim();
                UpdateByteTotals(node);
            }
        }
    }

    public override RedisObject Clone()
    {
        QuickList clone = new(_fill);
        for (QuickListNode? node = _head; node != null; node = node.Next)
            clone.AppendPack(node.Elements.Clone(), node.IsPlain);
        return clone;
    }

    public override RedisObject Freeze()
    {
        QuickList frozen = new(_fill);
        for (QuickListNode? node = _head; node != null; node = node.Next)
        {
            frozen.Link(new QuickListNode(node.Share(), node.Count) { IsPlain = node.IsPlain }, frozen._tail,
                isAfter: true);
            frozen._count += node.Count;
        }

        return frozen;
    }

    /// <summary>Adds a node as loaded from a snapshot or a DUMP payload.</summary>
    public void AppendPack(ListPack pack, bool isPlain = false)
    {
        QuickListNode node = new(pack, pack.Count) { IsPlain = isPlain };
        Link(node, _tail, isAfter: true);
        _count += node.Count;
    }

    /// <summary>
    /// Creates a list from one validated listpack. The tag is its <see cref="Fill"/>, as <see cref="Pack"/> encoded it.
    /// </summary>
    public static QuickList FromPack(ListPack pack, byte tag)
    {
        QuickList list = new(tag + MinFill) { _isInRecord = true };
        list.AppendPack(pack);
        return list;
    }

    /// <summary>
    /// Returns the bytes to store in the key's record, and a one-byte tag that encodes the list's Fill. Returns
    /// <c>default</c> unless the list is a single listpack.
    /// </summary>
    public override PackedValue Pack()
    {
        int tag = _fill - MinFill;
        bool isOneListPack = NodeCount == 1 && !_head!.IsPlain;
        if (!isOneListPack || tag is < 0 or > byte.MaxValue)
            return default;
        return new PackedValue(RecordKind.List, _head!.Pack.Bytes, (byte)tag);
    }

    public override void DetachFromRecord()
    {
        if (!_isInRecord)
            return;

        for (QuickListNode? node = _head; node != null; node = node.Next)
        {
            node.Pack.Detach();
            UpdateByteTotals(node);
        }

        _isInRecord = false;
    }

    public override void AddTo(ref Digest digest)
    {
        for (QuickListCursor cursor = First; cursor.IsValid; cursor = cursor.Next())
            digest.Add(cursor.Element);
    }

    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        for (QuickListCursor cursor = First; cursor.IsValid; cursor = cursor.Next())
            yield return digest.Value.Add(cursor.Element);
    }

    public void Push(ListEnd end, ReadOnlySpan<byte> text, DataOptions options)
    {
        if (end == ListEnd.Head)
            PushHead(text, options);
        else
            PushTail(text, options);
    }

    /// <summary>The first or the last element; invalid when the list is empty.</summary>
    public QuickListCursor At(ListEnd end) => end == ListEnd.Head ? First : Last;

    public void PushHead(ReadOnlySpan<byte> text, DataOptions options) =>
        AddBetween(null, _head, text, IsPlain(text, options));

    public void PushTail(ReadOnlySpan<byte> text, DataOptions options) =>
        AddBetween(_tail, null, text, IsPlain(text, options));

    /// <summary>
    /// The element at <paramref name="index"/>, from the end when negative; invalid when there is none.
    /// </summary>
    public QuickListCursor Seek(long index)
    {
        if (index < 0)
            index += Count;
        if (index < 0 || index >= Count)
            return default;
        QuickListNode node;
        if (index < _count / 2)
        {
            for (node = _head!; index >= node.Count; node = node.Next!)
                index -= node.Count;
            return new QuickListCursor(node, (int)index, node.Elements.Seek((int)index));
        }
        long fromEnd = Count - 1 - index;
        for (node = _tail!; fromEnd >= node.Count; node = node.Previous!)
            fromEnd -= node.Count;
        int within = node.Count - 1 - (int)fromEnd;
        return new QuickListCursor(node, within, node.Elements.Seek(within));
    }

    /// <summary>Inserts next to <paramref name="at"/>, which is invalid afterwards.</summary>
    public void Insert(QuickListCursor at, ReadOnlySpan<byte> text, bool isAfter, DataOptions options)
    {
        QuickListNode node = at.Node;
        bool isPlain = IsPlain(text, options);
        int index = at.Index + (isAfter ? 1 : 0);
        bool isAtEdge = index <= 0 || index >= node.Count;
        if (!isPlain && QuickListNode.AllowsInsert(node, _fill, text.Length))
            AddToNode(node, index, text);
        else if (isAtEdge)
            AddBeside(node, isAfter, text, isPlain);
        else
            CutAndAdd(node, index, isAfter, text, isPlain);
    }

    private void CutAndAdd(QuickListNode node, int index, bool isAfter, ReadOnlySpan<byte> text, bool isPlain)
    {
        // 'node' keeps the part with the cursor's element, so the new element belongs between 'node' and 'beyond'.
        QuickListNode beyond = Cut(node, index, keepsFront: isAfter);
        if (isPlain)
        {
            AddBeside(node, isAfter, text, isPlain);
            return;
        }

        AddToNode(beyond, isAfter ? 0 : beyond.Count, text);
        MergeAround(node);
    }

    /// <summary>Replaces an element, in place unless it changes between packed and plain.</summary>
    public void Replace(QuickListCursor at, ReadOnlySpan<byte> text, DataOptions options)
    {
        QuickListNode node = at.Node;
        if (node.IsPlain == IsPlain(text, options))
        {
            node.Pack.Replace(at.Position, PackedElement.FromText(text));
            UpdateByteTotals(node);
            return;
        }

        // The new element goes into another node, which leaves the old element last in this node.
        Insert(at, text, isAfter: true, options);
        Remove(new QuickListCursor(node, node.Count - 1, node.Pack.Last));
    }

    /// <summary>Removes an element and returns the next one in the given direction.</summary>
    public QuickListCursor Remove(QuickListCursor at, bool isForward = true)
    {
        QuickListNode node = at.Node;

        // The removal moves no earlier element, so the previous one can be found first.
        QuickListCursor following = isForward ? default : at.Previous();
        int position = node.Pack.Remove(at.Position);
        OnNodeResized(node, added: -1);
        _count--;
        if (isForward)
            following = position == ListPack.None ? FirstIn(node.Next) : new QuickListCursor(node, at.Index, position);
        if (node.Count == 0)
            Unlink(node);
        return following;
    }

    /// <summary>
    /// Removes <paramref name="count"/> elements from <paramref name="start"/> on; whole nodes at once.
    /// </summary>
    public void RemoveRange(long start, long count)
    {
        QuickListCursor cursor = Seek(start);
        while (cursor.IsValid && count > 0)
        {
            QuickListNode node = cursor.Node;
            int removed = (int)Math.Min(count, node.Count - cursor.Index);
            QuickListNode? next = node.Next;
            if (removed == node.Count)
            {
                Unlink(node);
            }
            else
            {
                node.Pack.RemoveRange(cursor.Position, removed);
                OnNodeResized(node, -removed);
            }
            _count -= removed;
            count -= removed;
            cursor = FirstIn(next);
        }
    }

    private static bool IsPlain(ReadOnlySpan<byte> text, DataOptions options) =>
        text.Length >= options.QuickListPackedThreshold;

    private static QuickListCursor FirstIn(QuickListNode? node) =>
        node == null ? default : new QuickListCursor(node, 0, node.Pack.First);

    private void AddBeside(QuickListNode node, bool isAfter, ReadOnlySpan<byte> text, bool isPlain)
    {
        if (isAfter)
            AddBetween(node, node.Next, text, isPlain);
        else
            AddBetween(node.Previous, node, text, isPlain);
    }

    /// <summary>Adds an element at the boundary of two nodes. Null stands for an end of the list.</summary>
    private void AddBetween(QuickListNode? front, QuickListNode? back, ReadOnlySpan<byte> text, bool isPlain)
    {
        if (!isPlain && QuickListNode.AllowsInsert(front, _fill, text.Length))
        {
            AddToNode(front!, front!.Count, text);
        }
        else if (!isPlain && QuickListNode.AllowsInsert(back, _fill, text.Length))
        {
            AddToNode(back!, 0, text);
        }
        else
        {
            QuickListNode node = new(ListPack.Create(), 0) { IsPlain = isPlain };
            Link(node, front ?? back, isAfter: front != null);
            AddToNode(node, 0, text);
        }
    }

    private void AddToNode(QuickListNode node, int index, ReadOnlySpan<byte> text)
    {
        ref ListPack pack = ref node.Pack;
        if (index == node.Count)
            pack.Append(PackedElement.FromText(text));
        else
            pack.InsertBefore(index == 0 ? pack.First : pack.Seek(index), PackedElement.FromText(text));
        OnNodeResized(node, added: 1);
        _count++;
    }

    /// <summary>Cuts a node before an index, and returns the new node that holds one of the two parts.</summary>
    private QuickListNode Cut(QuickListNode node, int index, bool keepsFront)
    {
        QuickListNode twin = new(node.Pack.Clone(), node.Count);
        Link(twin, node, isAfter: keepsFront);
        QuickListNode front = keepsFront ? node : twin;
        QuickListNode back = keepsFront ? twin : node;
        front.Pack.RemoveRange(front.Pack.Seek(index), int.MaxValue);
        OnNodeResized(front, index - front.Count);
        back.Pack.RemoveRange(back.Pack.First, index);
        OnNodeResized(back, -index);
        return twin;
    }

    /// <summary>
    /// Merges nodes that fit together, among a cut node and its two neighbours on each side. The outer pairs are tried
    /// first.
    /// </summary>
    private void MergeAround(QuickListNode center)
    {
        TryMerge(center.Previous?.Previous, center.Previous);
        TryMerge(center.Next, center.Next?.Next);
        QuickListNode? previous = center.Previous;
        QuickListNode survivor = TryMerge(previous, center) ? previous! : center;
        TryMerge(survivor, survivor.Next);
    }

    /// <summary>Merges <paramref name="second"/> into <paramref name="first"/> if the result fits.</summary>
    private bool TryMerge(QuickListNode? first, QuickListNode? second)
    {
        if (!QuickListNode.AllowsMerge(first, second, _fill))
            return false;
        first!.Pack.AppendAll(second!.Pack);
        OnNodeResized(first, second.Count);
        Unlink(second);
        return true;
    }

    private void Link(QuickListNode node, QuickListNode? anchor, bool isAfter)
    {
        node.Previous = isAfter ? anchor : anchor?.Previous;
        node.Next = isAfter ? anchor?.Next : anchor;
        if (node.Previous == null)
            _head = node;
        else
            node.Previous.Next = node;
        if (node.Next == null)
            _tail = node;
        else
            node.Next.Previous = node;
        NodeCount++;
        node.AccountedCapacity = node.AccountedSize = 0;
        UpdateByteTotals(node);
    }

    private void Unlink(QuickListNode node)
    {
        if (node.Previous == null)
            _head = node.Next;
        else
            node.Previous.Next = node.Next;
        if (node.Next == null)
            _tail = node.Previous;
        else
            node.Next.Previous = node.Previous;
        NodeCount--;
        _totalCapacity -= node.AccountedCapacity;
        _totalSize -= node.AccountedSize;
    }

    /// <summary>Adds to the node's count, and updates the list's byte totals. The caller updates _count.</summary>
    private void OnNodeResized(QuickListNode node, int added)
    {
        node.Count += added;
        UpdateByteTotals(node);
    }

    private void UpdateByteTotals(QuickListNode node)
    {
        _totalCapacity += node.Pack.Capacity - node.AccountedCapacity;
        node.AccountedCapacity = node.Pack.Capacity;
        _totalSize += node.Pack.Size - node.AccountedSize;
        node.AccountedSize = node.Pack.Size;
    }
}
