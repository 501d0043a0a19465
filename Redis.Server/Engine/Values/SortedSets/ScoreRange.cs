namespace Redis.Server.Engine.Values;

/// <summary>A range of scores, each end included or not.</summary>
internal readonly record struct ScoreRange(double Min, bool IsMinExcluded, double Max, bool IsMaxExcluded)
{
    public bool IsEmpty => Min > Max || (Min == Max && (IsMinExcluded || IsMaxExcluded));

    public ScoreBound Start => new(Min, IsMinExcluded);

    public ScoreBound End => new(Max, !IsMaxExcluded);
}

/// <summary>The boundary just before or just after all entries with a score.</summary>
internal readonly struct ScoreBound : IScoreBound
{
    private readonly double _score;
    private readonly bool _isAfterScore;

    public ScoreBound(double score, bool isAfter)
    {
        _score = score;
        _isAfterScore = isAfter;
    }

    /// <summary>Whether an entry with this score sorts before the boundary.</summary>
    public bool IsAbove(double score, scoped ReadOnlySpan<byte> member) =>
        score < _score || (_isAfterScore && score == _score);

    public bool NeedsMember(double score) => false;
}
