namespace Redis.Server.Engine.Values;

/// <summary>
/// The encoding of a large sorted set: a hash table from member to score, and a tree that orders the members by score.
/// The table and the tree share each member's bytes.
/// </summary>
internal sealed class SortedSetTable
{
    private readonly ElementTable<double> _scores;
    private readonly ScoreTree _order;

    // Compacting the table moves members' bytes. This callback updates their addresses in the tree.
    private readonly Action<double, long> _relocate;
    private long _memberBytes;

    public SortedSetTable()
        : this(new ElementTable<double>())
    {
    }

    private SortedSetTable(ElementTable<double> scores)
    {
        _scores = scores;
        _order = new ScoreTree(scores.Blocks);
        _relocate = _order.Relocate;
    }

    public int Count => _scores.Count;

    /// <summary>The nominal size, including 40 bytes for this object.</summary>
    public long MemoryBytes => 40 + _scores.NominalBytes + _order.MemoryBytes + _memberBytes;

    public ScoreTree Order => _order;

    /// <summary>The members and their scores, in the hash table's order rather than by score.</summary>
    public ElementTable<double> Members => _scores;

    /// <summary>The length of the longest member, computed in O(n).</summary>
    public int LongestMember
    {
        get
        {
            int longest = 0;
            for (int index = 0; index < _scores.Count; index++)
                longest = Math.Max(longest, _scores.KeyAt(index).Length);
            return longest;
        }
    }

    /// <summary>
    /// Returns a copy-on-write view of the members and scores. Its tree is empty, so enumerate it through
    /// <see cref="Members"/>.
    /// </summary>
    public SortedSetTable Freeze() => new(_scores.Freeze());

    /// <summary>Takes over a table, with the result of calling <see cref="Set"/> for each entry in turn.</summary>
    public static SortedSetTable FromScores(ElementTable<double> scores)
    {
        SortedSetTable table = new(scores);
        for (int index = 0; index < scores.Count; index++)
        {
            table._memberBytes += HeapSize.Array(scores.KeyAt(index).Length);
            table._order.Add(scores.ValueAt(index), scores.AddressAt(index));
        }
        return table;
    }

    public bool TryGetScore(ReadOnlySpan<byte> member, out double score)
    {
        int index = _scores.IndexOf(member);
        score = index < 0 ? 0 : _scores.ValueAt(index);
        return index >= 0;
    }

    /// <summary>Adds a member or updates its score. Returns whether it is new.</summary>
    public bool Set(ReadOnlySpan<byte> member, double score)
    {
        int index = _scores.GetOrAddIndex(member, out bool existed);
        double current = _scores.ValueAt(index);
        if (existed)
        {
            if (current.Equals(score))
                return false;
            _order.Remove(current, member);
        }
        else
        {
            _memberBytes += HeapSize.Array(member.Length);
        }
        _scores.SetValue(index, score);
        _order.Add(score, _scores.AddressAt(index));
        return !existed;
    }

    public bool Remove(ReadOnlySpan<byte> member)
    {
        int index = _scores.IndexOf(member);
        if (index < 0)
            return false;
        _order.Remove(_scores.ValueAt(index), member);
        RemoveFromTable(index);
        _scores.Compact(_relocate);
        return true;
    }

    public void RemoveRange(RankRange range)
    {
        // The bytes of removed members stay readable until Compact, so the tree can be updated after the table.
        ScoreTreeCursor cursor = _order.Seek(range.First);
        for (int left = range.Count; left > 0; left--)
        {
            RemoveFromTable(_scores.IndexAt(cursor.Entry.Address));
            cursor.MoveNext();
        }
        _order.RemoveRange(range.First, range.Count);
        _scores.Compact(_relocate, recyclesArrays: true);
    }

    private void RemoveFromTable(int index)
    {
        _memberBytes -= HeapSize.Array(_scores.KeyAt(index).Length);
        _scores.RemoveAt(index);
    }
}
