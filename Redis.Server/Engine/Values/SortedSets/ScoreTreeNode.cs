namespace Redis.Server.Engine.Values;

/// <summary>
/// A leaf or branch of a <see cref="ScoreTree"/>. Between operations, every leaf but the root is non-empty and every
/// branch but the root has at least two children.
/// </summary>
internal abstract class ScoreTreeNode
{
    /// <summary>The number of entries in this subtree.</summary>
    public abstract int Size { get; }

    /// <summary>The number of items in this node: entries in a leaf, or children in a branch.</summary>
    public int Count { get; protected set; }

    /// <summary>
    /// The separator key: a lower bound for this subtree that is greater than all entries to its left. It is undefined
    /// for the leftmost branch of a level.
    /// </summary>
    public abstract ScoreEntry Lowest { get; set; }

    /// <summary>Whether this node has so few items that it should be merged with a sibling.</summary>
    /// <remarks>
    /// The threshold must not change. It determines the tree's shape, and in old log entries the result of a
    /// lexicographic range over unequal scores depends on that shape.
    /// </remarks>
    public bool IsUnderfull => Count < Capacity / 4;

    protected abstract int Capacity { get; }

    /// <summary>Adds an entry. Returns the new right sibling if the node was split.</summary>
    public abstract ScoreTreeNode? Insert(ScoredAddress entry, in EntryBound position);

    /// <summary>
    /// Removes up to <paramref name="count"/> entries, starting at <paramref name="rank"/> and stopping at the end of
    /// that leaf. Returns the number removed.
    /// </summary>
    public abstract int RemoveAt(int rank, int count);

    /// <summary>
    /// Merges the right sibling into this node if there is ample space, or else evens the two out. Returns true if the
    /// sibling is now empty and must be removed.
    /// </summary>
    public bool Balance(ScoreTreeNode right)
    {
        int total = Count + right.Count;
        if (total <= Capacity * 3 / 4)
        {
            MoveFromRight(right, right.Count);
            return true;
        }
        if (Count > total / 2)
            MoveToRight(right, Count - total / 2);
        else
            MoveFromRight(right, total / 2 - Count);
        return false;
    }

    /// <summary>Moves this node's last <paramref name="count"/> items to the front of the right sibling.</summary>
    protected abstract void MoveToRight(ScoreTreeNode right, int count);

    /// <summary>Moves the first <paramref name="count"/> items of the right sibling to the end of this node.</summary>
    protected abstract void MoveFromRight(ScoreTreeNode right, int count);

    protected static void MoveToRight<T>(T[] from, int fromCount, T[] to, int toCount, int moved)
    {
        Array.Copy(to, 0, to, moved, toCount);
        Array.Copy(from, fromCount - moved, to, 0, moved);
        Array.Clear(from, fromCount - moved, moved);
    }

    protected static void MoveFromRight<T>(T[] to, int toCount, T[] from, int fromCount, int moved)
    {
        Array.Copy(from, 0, to, toCount, moved);
        Array.Copy(from, moved, from, 0, fromCount - moved);
        Array.Clear(from, fromCount - moved, moved);
    }

    protected static void InsertAt<T>(T[] items, int count, int index, in T item)
    {
        Array.Copy(items, index, items, index + 1, count - index);
        items[index] = item;
    }

    protected static void RemoveAt<T>(T[] items, int count, int index, int removed)
    {
        Array.Copy(items, index + removed, items, index, count - index - removed);
        Array.Clear(items, count - removed, removed);
    }
}
