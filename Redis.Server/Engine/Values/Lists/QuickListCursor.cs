using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Points to one element of a <see cref="QuickList"/>. The default value points to no element. Any change to the list
/// invalidates the cursor.
/// </summary>
internal readonly struct QuickListCursor
{
    private readonly QuickListNode? _node;

    public QuickListCursor(QuickListNode node, int index, int position)
    {
        _node = node;
        Index = index;
        Position = position;
    }

    public bool IsValid => _node != null;

    public QuickListNode Node => _node!;

    /// <summary>The element's index within its node.</summary>
    public int Index { get; }

    /// <summary>The element's byte offset in the node's listpack.</summary>
    public int Position { get; }

    public PackedElement Element => _node!.Elements[Position];

    public QuickListCursor Next()
    {
        int position = _node!.Elements.Next(Position);
        if (position != ListPack.None)
            return new QuickListCursor(_node, Index + 1, position);
        QuickListNode? next = _node.Next;
        return next == null ? default : new QuickListCursor(next, 0, next.Elements.First);
    }

    public QuickListCursor Previous()
    {
        int position = _node!.Elements.Previous(Position);
        if (position != ListPack.None)
            return new QuickListCursor(_node, Index - 1, position);
        QuickListNode? previous = _node.Previous;
        return previous == null ? default : new QuickListCursor(previous, previous.Count - 1, previous.Elements.Last);
    }
}
