namespace Redis.Server.Engine.Values;

/// <summary>
/// The ordered index of a large sorted set: a B+ tree of (score, member) whose branches store subtree counts. Finding a
/// rank, the entry at a rank, or the start of a score or member range is O(log n). It uses less memory than a skip list
/// and needs no random numbers.
/// </summary>
/// <param name="members">Holds the members' bytes, to which the leaves refer by address.</param>
internal sealed class ScoreTree(ElementBlocks members)
{
    private ScoreTreeNode _root = new ScoreTreeLeaf(members);

    public int Count { get; private set; }

    /// <summary>
    /// The estimated size of the tree without the members' bytes, assuming that leaves are two-thirds full.
    /// </summary>
    public long MemoryBytes => MemoryBytesOf(Count);

    public static long MemoryBytesOf(int count) => 160 + count * 24L;

    /// <summary>Adds an entry, which must not exist yet.</summary>
    public void Add(double score, long address)
    {
        EntryBound position = new(score, members.KeyAt(address));
        ScoreTreeNode? right = _root.Insert(new(score, address), position); // non-null if the root was split
        if (right != null)
            _root = new ScoreTreeBranch(_root, right);
        Count++;
    }

    /// <summary>Points an entry to a new copy of its member. The former copy must still be readable.</summary>
    public void Relocate(double score, long address)
    {
        EntryBound position = new(score, members.KeyAt(address));
        ScoreTreeNode node = _root;
        while (node is ScoreTreeBranch branch)
            node = branch.ChildAround(position);

        // The entry follows the last one below it, perhaps in the next leaf.
        ScoreTreeLeaf leaf = (ScoreTreeLeaf)node;
        ScoreTreeCursor cursor = new(leaf, leaf.CountBelow(position) - 1);
        cursor.MoveNext();
        cursor.Entry = new ScoredAddress(score, address);
    }

    /// <summary>Removes an entry. Returns false if it does not exist.</summary>
    public bool Remove(double score, ReadOnlySpan<byte> member)
    {
        int rank = RankOf(score, member);
        if (rank < 0)
            return false;
        RemoveRange(rank, 1);
        return true;
    }

    /// <summary>Removes <paramref name="count"/> entries from <paramref name="rank"/> on, a leaf at a time.</summary>
    public void RemoveRange(int rank, int count)
    {
        while (count > 0)
        {
            int removed = _root.RemoveAt(rank, count);
            count -= removed;
            Count -= removed;
            while (_root is ScoreTreeBranch { Count: 1 } branch)
                _root = branch.OnlyChild;
        }
    }

    /// <summary>Returns the number of smaller entries, or -1 if the entry does not exist.</summary>
    public int RankOf(double score, ReadOnlySpan<byte> member)
    {
        int rank = CountBelow(new EntryBound(score, member));
        if (rank == Count)
            return -1;
        ScoreTreeCursor cursor = Seek(rank);
        return cursor.Score == score && cursor.Member.SequenceEqual(member) ? rank : -1;
    }

    /// <summary>How many entries lie below <paramref name="bound"/>.</summary>
    public int CountBelow<TBound>(TBound bound)
        where TBound : IScoreBound, allows ref struct
    {
        ScoreTreeNode node = _root;
        int count = 0;
        while (node is ScoreTreeBranch branch)
        {
            (node, int below) = branch.ChildOf(bound);
            count += below;
        }

        return count + ((ScoreTreeLeaf)node).CountBelow(bound);
    }

    /// <summary>
    /// Counts the entries below a bound by binary search over the ranks. With unequal scores, the members are not in
    /// lexicographic order, and the result of <see cref="CountBelow"/> depends on the tree's shape. Loading a snapshot
    /// changes that shape. This method gives the same result for every shape.
    /// </summary>
    public int SearchByRank(LexBound bound)
    {
        int low = 0, high = Count;
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            ScoreTreeCursor entry = Seek(middle);
            if (bound.IsAbove(entry.Score, entry.Member))
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    /// <summary>The entry of <paramref name="rank"/>, which must exist.</summary>
    public ScoreTreeCursor Seek(int rank)
    {
        ScoreTreeNode node = _root;
        while (node is ScoreTreeBranch branch)
            node = branch.ChildAt(ref rank);
        return new ScoreTreeCursor((ScoreTreeLeaf)node, rank);
    }
}
