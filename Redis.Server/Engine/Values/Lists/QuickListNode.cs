using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A node of a <see cref="QuickList"/>: a size-limited listpack, or a single large ("plain") element.
/// </summary>
/// <remarks>
/// As in Redis, <c>fill</c> is list-max-listpack-size: a positive value limits the number of elements, and -1 to -5
/// limit the size to 4, 8, 16, 32 or 64 KB.
/// </remarks>
internal sealed class QuickListNode
{
    /// <summary>The overhead that Redis assumes for an entry.</summary>
    private const int EntryOverhead = 8;

    /// <summary>The size limit of a node, in bytes, when list-max-listpack-size is a number of elements.</summary>
    private const int SizeSafetyLimit = 8192;

    private ListPack _pack;
    private bool _isShared;

    public QuickListNode(ListPack pack, int count)
    {
        _pack = pack;
        Count = count;
    }

    /// <summary>
    /// Whether the node holds one large element and accepts no others. Redis's RDB format stores such an element
    /// without a listpack around it.
    /// </summary>
    public bool IsPlain { get; init; }

    /// <summary>The node's size in bytes, as Redis counts it.</summary>
    public long Size => IsPlain ? _pack[_pack.First].AsText(stackalloc byte[Numbers.MaxIntegerLength]).Length
        : _pack.Size;

    /// <summary>
    /// The node's elements, for modification. If a snapshot still shares them (<see cref="Share"/>), they are copied
    /// first.
    /// </summary>
    public ref ListPack Pack
    {
        get
        {
            if (_isShared)
            {
                _pack = _pack.Clone();
                _isShared = false;
            }

            return ref _pack;
        }
    }

    /// <summary>The node's elements, for reading. They are not copied.</summary>
    public ref readonly ListPack Elements => ref _pack;

    public int Count { get; set; }

    /// <summary>The listpack's capacity when it was last added to the list's memory usage.</summary>
    public int AccountedCapacity { get; set; }

    /// <summary>The listpack's size at that time.</summary>
    public int AccountedSize { get; set; }

    public QuickListNode? Previous { get; set; }

    public QuickListNode? Next { get; set; }

    /// <summary>Returns the elements for a snapshot's copy of the list, and makes this node copy-on-write.</summary>
    public ListPack Share()
    {
        _isShared = true;
        return _pack;
    }

    /// <summary>
    /// Whether an element of <paramref name="length"/> bytes may be added to <paramref name="node"/>.
    /// </summary>
    public static bool AllowsInsert(QuickListNode? node, int fill, int length) =>
        node is { IsPlain: false } && Allows(fill, (long)node._pack.Size + length + EntryOverhead, node.Count + 1);

    /// <summary>
    /// Whether two neighbours may become one. Merging saves one listpack header and one end byte.
    /// </summary>
    public static bool AllowsMerge(QuickListNode? first, QuickListNode? second, int fill) =>
        first is { IsPlain: false } && second is { IsPlain: false }
        && Allows(fill, (long)first._pack.Size + second._pack.Size - ListPack.HeaderSize - 1,
            first.Count + second.Count);

    /// <summary>Whether this is a packed node within the size limit.</summary>
    public bool IsWithin(int fill) => !IsPlain && Allows(fill, _pack.Size, Count);

    private static bool Allows(int fill, long size, int count) => fill < 0
        ? size <= 2048L << Math.Min(-fill, 5) // 4 KB for -1, doubling up to 64 KB for -5
        : size <= SizeSafetyLimit && count <= fill;
}
