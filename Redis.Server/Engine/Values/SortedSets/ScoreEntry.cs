using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>One member of a sorted set with its score.</summary>
internal readonly record struct ScoreEntry(double Score, byte[] Member)
{
    /// <summary>The order of sorted sets: by score, then by the member's bytes.</summary>
    public static int Compare(double score, ReadOnlySpan<byte> member, double otherScore,
        ReadOnlySpan<byte> otherMember)
    {
        if (score < otherScore)
            return -1;
        return score > otherScore ? 1 : member.SequenceCompareTo(otherMember);
    }
}

/// <summary>A score, and the address of its member in the set's <see cref="ElementBlocks"/>.</summary>
[StructLayout(LayoutKind.Sequential, Pack = 2)]
internal readonly record struct ScoredAddress(double Score, ElementAddress Address);

/// <summary>A position between two entries of a sorted set, used as the target of a search.</summary>
internal interface IScoreBound
{
    /// <summary>Whether the given entry sorts before this boundary.</summary>
    bool IsAbove(double score, scoped ReadOnlySpan<byte> member);

    /// <summary>
    /// Whether IsAbove needs the member of an entry with this score. Fetching a member is usually a cache miss.
    /// </summary>
    bool NeedsMember(double score);
}

/// <summary>The boundary just before an entry.</summary>
internal readonly ref struct EntryBound : IScoreBound
{
    private readonly double _score;
    private readonly ReadOnlySpan<byte> _member;

    public EntryBound(double score, ReadOnlySpan<byte> member)
    {
        _score = score;
        _member = member;
    }

    public bool IsAbove(double score, scoped ReadOnlySpan<byte> member) =>
        ScoreEntry.Compare(score, member, _score, _member) < 0;

    public bool NeedsMember(double score) => score == _score;
}
