namespace Redis.Server.Engine.Values;

/// <summary>A lexicographic range, for sorted sets whose members all have the same score.</summary>
internal readonly ref struct LexRange
{
    public LexRange(LexBound start, LexBound end)
    {
        Start = start;
        End = end;
    }

    public LexBound Start { get; }

    public LexBound End { get; }

    /// <summary>
    /// Whether a large set with unequal scores is searched by rank, so that the result does not depend on the shape of
    /// its tree. True from <see cref="Formats.GroupVersion.LexicalSearchByRank"/> on.
    /// </summary>
    public bool SearchesByRank { get; init; }

    public bool IsEmpty => Start.IsAfter(End);
}

/// <summary>A lexicographic bound: just before a member, just after it, or at either infinity.</summary>
internal readonly ref struct LexBound : IScoreBound
{
    private readonly ReadOnlySpan<byte> _member;
    private readonly bool _isAfterMember;

    /// <summary>-1 for minus infinity, 1 for plus infinity, 0 for a bound at the member.</summary>
    private readonly int _infinity;

    private LexBound(int infinity) => _infinity = infinity;

    public LexBound(ReadOnlySpan<byte> member, bool isAfter)
    {
        _member = member;
        _isAfterMember = isAfter;
    }

    public static LexBound Lowest => new(-1);

    public static LexBound Highest => new(1);

    /// <summary>Whether the member sorts before this bound. The score is ignored.</summary>
    public bool IsAbove(double score, scoped ReadOnlySpan<byte> member)
    {
        if (_infinity != 0)
            return _infinity > 0;
        int order = member.SequenceCompareTo(_member);
        return order < 0 || (_isAfterMember && order == 0);
    }

    public bool NeedsMember(double score) => _infinity == 0;

    /// <summary>Whether this start bound is after <paramref name="end"/>, so that the range is empty.</summary>
    public bool IsAfter(LexBound end)
    {
        if (_infinity > 0 || end._infinity < 0)
            return true;
        if (_infinity < 0 || end._infinity > 0)
            return false;
        int order = _member.SequenceCompareTo(end._member);
        // With the same member at both ends, the range is empty unless both ends include that member.
        return order > 0 || (order == 0 && (_isAfterMember || !end._isAfterMember));
    }
}
