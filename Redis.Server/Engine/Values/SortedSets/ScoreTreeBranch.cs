namespace Redis.Server.Engine.Values;

/// <summary>
/// An inner node of a <see cref="ScoreTree"/>. For each child, the node stores the size and the lower bound of that
/// child's subtree. Count is the number of children, and Size the number of entries in the subtree.
/// </summary>
internal sealed class ScoreTreeBranch : ScoreTreeNode
{
    private const int MaxChildren = 32;

    private readonly ScoreTreeNode[] _children = new ScoreTreeNode[MaxChildren];
    private readonly int[] _sizes = new int[MaxChildren];
    private readonly ScoreEntry[] _lowerBounds = new ScoreEntry[MaxChildren];
    private int _size;

    public ScoreTreeBranch(ScoreTreeNode left, ScoreTreeNode right)
    {
        InsertChild(0, left, default); // a search never reads the first child's lower bound
        InsertChild(1, right, right.Lowest);
    }

    private ScoreTreeBranch()
    {
    }

    public override int Size => _size;

    public ScoreTreeNode OnlyChild => _children[0];

    public override ScoreEntry Lowest
    {
        get => _lowerBounds[0];
        set => _lowerBounds[0] = value;
    }

    protected override int Capacity => MaxChildren;

    /// <summary>
    /// Returns the child that contains a rank, and makes <paramref name="rank"/> relative to that child.
    /// </summary>
    public ScoreTreeNode ChildAt(ref int rank) => _children[IndexOf(ref rank)];

    public ScoreTreeNode ChildAround(in EntryBound position) => _children[IndexBelow(position)];

    /// <summary>Adds an entry. Returns the new right sibling if this node had to be split, otherwise null.</summary>
    public override ScoreTreeNode? Insert(ScoredAddress entry, in EntryBound position)
    {
        int index = IndexBelow(position);
        ScoreTreeNode? split = _children[index].Insert(entry, position);
        _size++;
        if (split == null)
        {
            _sizes[index]++;
            return null;
        }
        // The child was split. Subtract the entries of its new sibling, because InsertChild adds them again.
        _sizes[index] = _children[index].Size;
        _size -= split.Size;
        if (Count < MaxChildren)
        {
            InsertChild(index + 1, split, split.Lowest);
            return null;
        }
        ScoreTreeBranch right = new();
        // Normally split this node in half. If the child that was split is the last child, keep this node nearly full
        // instead, which suits ascending inserts.
        int kept = index == MaxChildren - 1 ? MaxChildren - 1 : MaxChildren / 2;
        MoveToRight(right, MaxChildren - kept);
        if (index + 1 > kept)
            right.InsertChild(index + 1 - kept, split, split.Lowest);
        else
            InsertChild(index + 1, split, split.Lowest);
        return right;
    }

    public override int RemoveAt(int rank, int count)
    {
        int index = IndexOf(ref rank);
        int removed = _children[index].RemoveAt(rank, count);
        _sizes[index] -= removed;
        _size -= removed;
        if (_children[index].IsUnderfull)
            BalanceChildren(Math.Max(index - 1, 0));
        return removed;
    }

    /// <summary>Returns the child in which a bound lies, and the number of entries to the left of that child.</summary>
    public (ScoreTreeNode Child, int Below) ChildOf<TBound>(TBound bound) where TBound : IScoreBound, allows ref struct
    {
        int index = IndexBelow(bound);
        int below = 0;
        foreach (int size in _sizes.AsSpan(0, index))
            below += size;
        return (_children[index], below);
    }

    protected override void MoveToRight(ScoreTreeNode right, int count)
    {
        ScoreTreeBranch other = (ScoreTreeBranch)right;
        TransferSize(other, SizeOf(Count - count, count));
        MoveToRight(_children, Count, other._children, other.Count, count);
        MoveToRight(_sizes, Count, other._sizes, other.Count, count);
        MoveToRight(_lowerBounds, Count, other._lowerBounds, other.Count, count);
        Count -= count;
        other.Count += count;
    }

    protected override void MoveFromRight(ScoreTreeNode right, int count)
    {
        ScoreTreeBranch other = (ScoreTreeBranch)right;
        TransferSize(other, -other.SizeOf(0, count));
        MoveFromRight(_children, Count, other._children, other.Count, count);
        MoveFromRight(_sizes, Count, other._sizes, other.Count, count);
        MoveFromRight(_lowerBounds, Count, other._lowerBounds, other.Count, count);
        Count += count;
        other.Count -= count;
    }

    private void TransferSize(ScoreTreeBranch other, int moved)
    {
        _size -= moved;
        other._size += moved;
    }

    private int SizeOf(int first, int count)
    {
        int size = 0;
        foreach (int part in _sizes.AsSpan(first, count))
            size += part;
        return size;
    }

    /// <summary>
    /// Returns the index of the child that contains a rank, and makes the rank relative to that child.
    /// </summary>
    private int IndexOf(ref int rank)
    {
        int index = 0;
        for (; rank >= _sizes[index]; index++)
            rank -= _sizes[index];
        return index;
    }

    /// <summary>
    /// Returns the index of the child that contains <paramref name="bound"/>: the last one that begins before it.
    /// </summary>
    private int IndexBelow<TBound>(TBound bound) where TBound : IScoreBound, allows ref struct
    {
        int low = 0;
        int high = Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) >> 1;
            ref readonly ScoreEntry entry = ref _lowerBounds[middle];
            if (bound.IsAbove(entry.Score, bound.NeedsMember(entry.Score) ? entry.Member : null))
                low = middle;
            else
                high = middle - 1;
        }
        return low;
    }

    private void InsertChild(int index, ScoreTreeNode child, in ScoreEntry lowest)
    {
        InsertAt(_children, Count, index, child);
        InsertAt(_sizes, Count, index, child.Size);
        InsertAt(_lowerBounds, Count, index, lowest);
        Count++;
        _size += child.Size;
    }

    /// <summary>Rebalances or merges the child at <paramref name="left"/> and its right sibling.</summary>
    private void BalanceChildren(int left)
    {
        int right = left + 1;
        // Pass the separator key down, because the right child needs it when its first child moves.
        _children[right].Lowest = _lowerBounds[right];
        bool isMerged = _children[left].Balance(_children[right]);
        if (isMerged)
        {
            _sizes[left] += _sizes[right];
            RemoveAt(_children, Count, right, 1);
            RemoveAt(_sizes, Count, right, 1);
            RemoveAt(_lowerBounds, Count, right, 1);
            Count--;
            return;
        }
        _sizes[left] = _children[left].Size;
        _sizes[right] = _children[right].Size;
        _lowerBounds[right] = _children[right].Lowest;
    }
}
