namespace Redis.Server.Engine.Values;

/// <summary>
/// A leaf of a <see cref="ScoreTree"/>. It holds sorted entries, and is linked to the neighbouring leaves.
/// </summary>
internal sealed class ScoreTreeLeaf(ElementBlocks members) : ScoreTreeNode
{
    private const int MaxEntries = 64;

    private ScoredAddress[] _entries = [];

    public ScoreTreeLeaf? Previous { get; private set; }

    public ScoreTreeLeaf? Next { get; private set; }

    public override int Size => Count;

    public override ScoreEntry Lowest
    {
        get => new(_entries[0].Score, MemberAt(0).ToArray()); // a copy, because a separator outlives its member
        set { } // only inner nodes store a separate lower bound
    }

    protected override int Capacity => MaxEntries;

    public ref ScoredAddress this[int index] => ref _entries[index];

    public ReadOnlySpan<byte> MemberAt(int index) => members.KeyAt(_entries[index].Address);

    /// <summary>
    /// Inserts an entry. Returns the new right sibling if the leaf had to be split, and otherwise null.
    /// </summary>
    public override ScoreTreeNode? Insert(ScoredAddress entry, in EntryBound position)
    {
        int at = CountBelow(position);
        if (Count < MaxEntries)
        {
            Insert(at, entry);
            return null;
        }
        ScoreTreeLeaf right = new(members) { Previous = this, Next = Next };
        if (Next != null)
            Next.Previous = right;
        int kept = EntriesKeptAtSplit(at);

        Next = right;
        MoveToRight(right, MaxEntries - kept);
        if (at > kept || kept == MaxEntries)
            right.Insert(at - kept, entry);
        else
            Insert(at, entry);
        return right;
    }

    /// <summary>
    /// Normally half of the entries stay in a leaf that splits. But sets are often filled in order, which would leave
    /// every leaf half empty. So at either end of the tree, the old entries stay together, and the new one is alone.
    /// </summary>
    private int EntriesKeptAtSplit(int insertAt)
    {
        if (insertAt == MaxEntries && Next == null)
            return MaxEntries;
        if (insertAt == 0 && Previous == null)
            return 0;
        return MaxEntries / 2;
    }

    /// <summary>
    /// Removes up to <paramref name="count"/> entries from a position on. Returns how many were removed.
    /// </summary>
    public override int RemoveAt(int rank, int count)
    {
        int removed = Math.Min(count, Count - rank);
        RemoveAt(_entries, Count, rank, removed);
        Count -= removed;
        Fit(Count);
        return removed;
    }

    public int CountBelow<TBound>(TBound bound) where TBound : IScoreBound, allows ref struct
    {
        int low = 0;
        int high = Count;
        while (low < high)
        {
            int middle = (low + high) >> 1;
            double score = _entries[middle].Score;
            if (bound.IsAbove(score, bound.NeedsMember(score) ? MemberAt(middle) : default))
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    protected override void MoveToRight(ScoreTreeNode right, int count)
    {
        ScoreTreeLeaf other = (ScoreTreeLeaf)right;
        other.Reserve(other.Count + count);
        MoveToRight(_entries, Count, other._entries, other.Count, count);
        Count -= count;
        other.Count += count;
        if (Count < MaxEntries / 2) // a leaf that splits in half is likely to fill again
            Fit(Count);
    }

    protected override void MoveFromRight(ScoreTreeNode right, int count)
    {
        ScoreTreeLeaf other = (ScoreTreeLeaf)right;
        Fit(Count + count);
        MoveFromRight(_entries, Count, other._entries, other.Count, count);
        Count += count;
        other.Count -= count;
        other.Fit(other.Count);
        if (other.Count > 0)
            return;
        // The right sibling is now empty, so it leaves the chain of leaves.
        Next = other.Next;
        if (Next != null)
            Next.Previous = this;
    }

    private void Insert(int index, ScoredAddress entry)
    {
        Reserve(Count + 1);
        InsertAt(_entries, Count++, index, entry);
    }

    /// <summary>
    /// A leaf that is half full grows to its final size at once. Smaller steps would leave more memory in gaps of the
    /// heap than they save.
    /// </summary>
    private void Reserve(int count)
    {
        if (count < MaxEntries / 2)
            Fit(count);
        else if (count > _entries.Length)
            Array.Resize(ref _entries, MaxEntries);
    }

    /// <summary>
    /// Resizes the array to just over this many entries, because a leaf may stay less than half full.
    /// </summary>
    private void Fit(int count)
    {
        int step = count < MaxEntries / 2 ? 4 : 8;
        if (count > _entries.Length || count <= _entries.Length - (2 * step))
            Array.Resize(ref _entries, Math.Min(MaxEntries, count + step));
    }
}
