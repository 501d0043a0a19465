using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A small sorted set as Redis's listpack: member, score, member, score, in order. An entry is one member with its
/// score, and its position is the member's byte offset in the listpack. Everything is O(n).
/// </summary>
internal struct SortedSetPack
{
    private ListPack _pack;

    public SortedSetPack(ListPack pack) => _pack = pack;

    public readonly ListPack Pack => _pack;

    /// <summary>If the listpack is a slice of a shared array, copies it to its own array.</summary>
    public void Detach() => _pack.Detach();

    public void TrimExcess() => _pack.TrimExcess();

    public readonly int Count => _pack.Count / 2;

    /// <summary>Position of the entry of <paramref name="member"/>, or <see cref="ListPack.None"/>.</summary>
    public readonly int Find(ReadOnlySpan<byte> member) =>
        _pack.Find(PackedElement.FromText(member), _pack.First, skip: 1);

    public readonly double ScoreAt(int position)
    {
        ReadOnlySpan<byte> bytes = _pack.Bytes;
        return ReadScore(bytes[ListPackCodec.Skip(bytes, position)..]);
    }

    /// <summary>Adds a member that is not there yet.</summary>
    public void Add(double score, ReadOnlySpan<byte> member)
    {
        int position = SkipBelow(new EntryBound(score, member), _pack.First, out _);
        if (position == ListPack.None)
        {
            Append(score, member);
            return;
        }
        // Both are inserted at the same position, so insert the score first to leave the member before it.
        Span<byte> digits = stackalloc byte[Numbers.MaxDoubleLength];
        _pack.InsertBefore(position, WriteScore(score, digits));
        _pack.InsertBefore(position, PackedElement.FromText(member));
    }

    /// <summary>Appends a member that sorts after all others.</summary>
    public void Append(double score, ReadOnlySpan<byte> member)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxDoubleLength];
        _pack.Append(PackedElement.FromText(member));
        _pack.Append(WriteScore(score, digits));
    }

    public void RemoveAt(int position) => _pack.RemoveRange(position, 2);

    public void RemoveRange(RankRange range) => _pack.RemoveRange(_pack.Seek(range.First * 2), range.Count * 2);

    /// <summary>Rank of the entry at <paramref name="position"/>.</summary>
    public readonly int RankAt(int position)
    {
        int rank = 0;
        for (int at = _pack.First; at != position; at = Next(at))
            rank++;
        return rank;
    }

    /// <summary>Position of the entry of <paramref name="rank"/>.</summary>
    public readonly int Seek(int rank) => _pack.Seek(rank * 2);

    /// <summary>The ranks of the entries between two bounds.</summary>
    public readonly RankRange Within<TBound>(TBound start, TBound end) where TBound : IScoreBound, allows ref struct
    {
        int position = SkipBelow(start, _pack.First, out int first);
        SkipBelow(end, position, out int count);
        return count == 0 ? RankRange.Empty : new RankRange(first, count);
    }

    /// <summary>Position of the following entry, or <see cref="ListPack.None"/>.</summary>
    public readonly int Next(int position)
    {
        ReadOnlySpan<byte> bytes = _pack.Bytes;
        int next = ListPackCodec.Skip(bytes, ListPackCodec.Skip(bytes, position));
        return bytes[next] == ListPackCodec.End ? ListPack.None : next;
    }

    /// <summary>
    /// Starts at <paramref name="position"/>, and skips and counts the entries below <paramref name="bound"/>. Returns
    /// the position of the first entry that was not skipped.
    /// </summary>
    private readonly int SkipBelow<TBound>(TBound bound, int position, out int count)
        where TBound : IScoreBound, allows ref struct
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> bytes = _pack.Bytes;
        for (count = 0; position != ListPack.None; count++)
        {
            int scorePosition = ListPackCodec.Skip(bytes, position);
            double score = ReadScore(bytes[scorePosition..]);
            if (!bound.IsAbove(score, bound.NeedsMember(score) ? _pack[position].AsText(scratch) : default))
                break;
            int next = ListPackCodec.Skip(bytes, scorePosition);
            position = bytes[next] == ListPackCodec.End ? ListPack.None : next;
        }
        return position;
    }

    private static double ReadScore(ReadOnlySpan<byte> entry)
    {
        if (ListPackCodec.IsShortText(entry[0], out int length))
            return ParseScore(entry.Slice(1, length));
        PackedElement score = ListPackCodec.Read(entry);
        return score.IsInteger ? score.Integer : ParseScore(score.Text);
    }

    private static double ParseScore(ReadOnlySpan<byte> text) =>
        Numbers.TryParseDouble(text, out double value) ? value : 0;

    /// <summary>Whether a score is kept as an integer.</summary>
    public static bool IsStoredAsInteger(double score)
    {
        const double MaxInteger = 1L << 62;
        return Math.Abs(score) <= MaxInteger && score == (long)score;
    }

    /// <summary>
    /// Encodes a score. Whole numbers up to 2^62 become integers, so -0 loses its sign as in Redis; other scores become
    /// text.
    /// </summary>
    private static PackedElement WriteScore(double score, Span<byte> digits)
    {
        return IsStoredAsInteger(score)
            ? new PackedElement((long)score)
            : PackedElement.FromText(digits[..Numbers.FormatDouble17Digits(score, digits)]);
    }
}
