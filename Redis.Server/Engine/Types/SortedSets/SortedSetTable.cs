using System.Runtime.CompilerServices;

namespace Redis.Server.Engine;

/// <summary>
/// The encoding of a large sorted set: a hash table from member to score, and a tree that orders the members by score.
/// The table and the tree share each member's byte array.
/// </summary>
internal sealed class SortedSetTable
{
    private readonly Dict<double> _scores;
    private readonly ScoreTree _order = new();
    private long _memberBytes;

    public SortedSetTable()
        : this(new Dict<double>())
    {
    }

    private SortedSetTable(Dict<double> scores) => _scores = scores;

    public int Count => _scores.Count;

    /// <summary>The estimated memory use, including 40 bytes for this object.</summary>
    public long MemoryBytes => 40 + _scores.TableBytes + _order.MemoryBytes + _memberBytes;

    public ScoreTree Order => _order;

    /// <summary>The members and their scores, in the hash table's order rather than by score.</summary>
    public Dict<double> Members => _scores;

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

    public bool TryGetScore(ReadOnlySpan<byte> member, out double score)
    {
        ref double found = ref _scores.Find(member);
        bool exists = !Unsafe.IsNullRef(ref found);
        score = exists ? found : 0;
        return exists;
    }

    /// <summary>Adds a member or updates its score. Returns whether it is new.</summary>
    public bool Set(ReadOnlySpan<byte> member, double score)
    {
        int index = _scores.GetOrAddIndex(member, out bool existed);
        byte[] key = _scores.KeyArrayAt(index);
        ref double current = ref _scores.ValueAt(index);
        if (existed)
        {
            if (current.Equals(score))
                return false;
            _order.Remove(current, member);
        }
        else
        {
            _memberBytes += HeapSize.Array(key.Length);
        }
        current = score;
        _order.Add(score, key);
        return !existed;
    }

    public bool Remove(ReadOnlySpan<byte> member)
    {
        int index = _scores.IndexOf(member);
        if (index < 0)
            return false;
        _order.Remove(_scores.ValueAt(index), member);
        RemoveFromTable(index);
        return true;
    }

    public void RemoveRange(RankRange range)
    {
        ScoreTreeCursor cursor = _order.Seek(range.First);
        for (int left = range.Count; left > 0; left--)
        {
            RemoveFromTable(_scores.IndexOf(cursor.Member));
            cursor.MoveNext();
        }
        _order.RemoveRange(range.First, range.Count);
    }

    private void RemoveFromTable(int index)
    {
        _memberBytes -= HeapSize.Array(_scores.KeyAt(index).Length);
        _scores.RemoveAt(index);
    }
}
