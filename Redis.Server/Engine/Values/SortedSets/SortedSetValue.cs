using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A sorted set. It is a listpack while it is small. Once it outgrows the listpack limits, it becomes a hash table plus
/// a tree ordered by score, and never converts back.
/// </summary>
internal sealed class SortedSetValue : RedisObject
{
    private SortedSetPack _pack;
    private SortedSetTable? _table;

    private SortedSetValue(ListPack pack) => _pack = new SortedSetPack(pack);

    private SortedSetValue(SortedSetTable table) => _table = table;

    public override RedisType Type => RedisType.SortedSet;

    public override ValueSerializer Serializer => SortedSetSerializer.Instance;

    public override string Encoding => _table == null ? "listpack" : "skiplist";

    public override int Count => _table?.Count ?? _pack.Count;

    // The nominal size, in which 40 bytes stand for this object itself.
    public override long MemoryBytes => 40 + (_table?.MemoryBytes ?? HeapSize.Array(_pack.Pack.Capacity));

    public override long CountedBytes => _table == null
        ? CountedSize.OfPack(_pack.Pack.Size)
        : CountedSize.OrderedTable + _table.Members.Blocks.LiveBytes + ((long)Count * CountedSize.OrderedEntry);

    public override bool IsSparse => _table?.Members.IsSparse == true;

    /// <summary>The listpack of a small set, for RDB; null once it is a table.</summary>
    public ListPack? Packed => _table == null ? _pack.Pack : null;

    /// <summary>The table of a large set; null while it is a listpack.</summary>
    public SortedSetTable? Table => _table;

    /// <summary>
    /// An empty set that expects <paramref name="entries"/> members of at most <paramref name="longest"/> bytes.
    /// </summary>
    public static SortedSetValue Create(DataOptions options, int entries, int longest)
    {
        return entries > options.ZsetMaxListpackEntries || longest > options.ZsetMaxListpackValue
            ? new SortedSetValue(new SortedSetTable())
            : new SortedSetValue(ListPack.Create());
    }

    /// <summary>Creates a sorted set from a validated listpack.</summary>
    public static SortedSetValue FromPack(ListPack pack) => new(pack);

    /// <summary>
    /// Creates a sorted set from <paramref name="table"/>, converted to a listpack if it fits, as ZUNIONSTORE does in
    /// Redis.
    /// </summary>
    public static SortedSetValue FromTable(SortedSetTable table, DataOptions options)
    {
        if (table.Count > options.ZsetMaxListpackEntries || table.LongestMember > options.ZsetMaxListpackValue)
            return new SortedSetValue(table);
        SortedSetValue set = new(ListPack.Create());
        ScoreTreeCursor cursor = table.Order.Seek(0);
        for (int left = table.Count; left > 0; left--, cursor.MoveNext())
            set._pack.Append(cursor.Score, cursor.Member);
        return set;
    }

    public bool TryGetScore(ReadOnlySpan<byte> member, out double score)
    {
        if (_table != null)
            return _table.TryGetScore(member, out score);
        int position = _pack.Find(member);
        score = position == ListPack.None ? 0 : _pack.ScoreAt(position);
        return position != ListPack.None;
    }

    /// <summary>Adds a member or updates its score. Returns whether it is new.</summary>
    public bool Set(ReadOnlySpan<byte> member, double score, DataOptions options)
    {
        if (_table != null)
            return _table.Set(member, score);
        int position = _pack.Find(member);
        if (position != ListPack.None)
        {
            if (!_pack.ScoreAt(position).Equals(score))
            {
                _pack.RemoveAt(position);
                _pack.Add(score, member);
            }
            return false;
        }
        if (_pack.Count + 1 > options.ZsetMaxListpackEntries || member.Length > options.ZsetMaxListpackValue)
        {
            ConvertToTable();
            return _table!.Set(member, score);
        }
        _pack.Add(score, member);
        return true;
    }

    public bool Remove(ReadOnlySpan<byte> member)
    {
        if (_table != null)
            return _table.Remove(member);
        int position = _pack.Find(member);
        if (position == ListPack.None)
            return false;
        _pack.RemoveAt(position);
        return true;
    }

    public void RemoveRange(RankRange range)
    {
        if (range.Count == 0)
            return;
        if (_table == null)
            _pack.RemoveRange(range);
        else if (range.Count == _table.Count)
            _table = new SortedSetTable();
        else
            _table.RemoveRange(range);
    }

    /// <summary>Returns a member's rank, or -1 if it does not exist.</summary>
    public int RankOf(ReadOnlySpan<byte> member)
    {
        if (_table != null)
            return _table.TryGetScore(member, out double score) ? _table.Order.RankOf(score, member) : -1;
        int position = _pack.Find(member);
        return position == ListPack.None ? -1 : _pack.RankAt(position);
    }

    /// <summary>The ranks of the members whose scores lie in the range.</summary>
    public RankRange Within(ScoreRange range) => range.IsEmpty ? RankRange.Empty : Within(range.Start, range.End);

    /// <summary>
    /// The ranks of the members in a lexicographic range. If the scores are unequal, the result is unspecified, as in
    /// Redis, but it must be the same on all replicas.
    /// </summary>
    public RankRange Within(LexRange range)
    {
        if (range.IsEmpty)
            return RankRange.Empty;
        // With unequal scores, descending the tree gives a result that depends on its shape, which differs between
        // nodes. A binary search over ranks does not. SearchesByRank is false only under old group versions.
        if (range.SearchesByRank && _table is { Count: > 0 } && HasUnequalScores())
            return RankRange.Between(_table.Order.SearchByRank(range.Start), _table.Order.SearchByRank(range.End));
        return Within(range.Start, range.End);
    }

    public SortedSetCursor Seek(int rank) => _table == null
        ? new SortedSetCursor(_pack, _pack.Seek(rank))
        : new SortedSetCursor(_table.Order.Seek(rank));

    /// <summary>Converts the listpack to a hash table with a tree.</summary>
    public void ConvertToTable()
    {
        SortedSetTable table = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        SortedSetCursor cursor = new(_pack, _pack.Pack.First);
        for (int left = _pack.Count; left > 0; left--, cursor.MoveNext())
            table.Set(cursor.Member.AsText(scratch), cursor.Score);
        _table = table;
        _pack = default;
    }

    public override void TrimExcess()
    {
        _table?.Members.TrimExcess();
        _pack.TrimExcess();
    }

    public override RedisObject Clone()
    {
        if (_table == null)
            return FromPack(_pack.Pack.Clone());
        // Preserve the table's index order, because random members are chosen by index.
        return new SortedSetValue(SortedSetTable.FromScores(_table.Members.CloneWithoutTexts()));
    }

    public override RedisObject Freeze() =>
        _table == null ? Clone() : new SortedSetValue(_table.Freeze());

    /// <summary>The listpack's bytes, to be stored inline in the key's record; the default for a table.</summary>
    public override PackedValue Pack() =>
        _table == null ? new PackedValue(RecordKind.SortedSet, _pack.Pack.Bytes) : default;

    /// <summary>Copies the listpack out of the key's record into its own memory.</summary>
    public override void DetachFromRecord() => _pack.Detach();

    /// <summary>Hashes the members in score order. The result is not that of AddToDigestInSteps.</summary>
    public override void AddTo(ref Digest digest)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        SortedSetCursor cursor = Count == 0 ? default : Seek(0);
        for (int left = Count; left > 0; left--, cursor.MoveNext())
        {
            digest.Add(cursor.Member.AsText(scratch));
            digest.Add(cursor.Score);
        }
    }

    /// <summary>
    /// Adds the members to the digest, and yields the bytes hashed in each step. The result is independent of order,
    /// because this may run on the copy-on-write copy from <see cref="Freeze"/>, which has no tree and cannot be walked
    /// in score order.
    /// </summary>
    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        if (_table == null)
        {
            AddListPackUnordered(ref digest.Value);
            yield break;
        }

        for (int index = 0; index < _table.Count; index++)
        {
            yield return AddMemberUnordered(
                ref digest.Value, PackedElement.FromBytes(_table.Members.KeyAt(index)), _table.Members.ValueAt(index));
            _table.Members.MarkRead(index + 1); // the copy need no longer preserve the members so far
        }
    }

    private bool HasUnequalScores() => Seek(0).Score != Seek(Count - 1).Score;

    private static int AddMemberUnordered(ref Digest digest, PackedElement member, double score)
    {
        Digest pair = default;
        int length = pair.Add(member);
        pair.Add(score == 0 ? 0.0 : score); // the sign of zero may depend on the encoding
        digest.AddUnordered(pair);
        return length;
    }

    private void AddListPackUnordered(ref Digest digest)
    {
        SortedSetCursor cursor = Count == 0 ? default : Seek(0);
        for (int left = Count; left > 0; left--, cursor.MoveNext())
            AddMemberUnordered(ref digest, cursor.Member, cursor.Score);
    }

    private RankRange Within<TBound>(TBound start, TBound end)
        where TBound : IScoreBound, allows ref struct => _table == null
        ? _pack.Within(start, end)
        : RankRange.Between(_table.Order.CountBelow(start), _table.Order.CountBelow(end));
}
