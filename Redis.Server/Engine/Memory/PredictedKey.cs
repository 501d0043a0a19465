using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>The number of some members of a set or sorted set, and the sum of their lengths.</summary>
internal readonly record struct MemberTotals(long Count, long Length)
{
    public MemberTotals Plus(MemberTotals other) => new(Count + other.Count, Length + other.Length);

    public MemberTotals Minus(MemberTotals other) =>
        new(Math.Max(Count - other.Count, 0), Math.Max(Length - other.Length, 0));
}

/// <summary>What a key will hold at some point of a transaction that has not begun.</summary>
/// <param name="Parts">Stored sets and sorted sets. The key has their members, except as the properties say.</param>
/// <param name="Bytes">What the forecast counts for the key, and so takes back when the key is deleted.</param>
internal sealed record PredictedKey(RedisObject[] Parts, long Bytes)
{
    public static PredictedKey Absent { get; } = new([], 0);

    public static PredictedKey Unknown { get; } = new([], 0) { MayHaveAnyMember = true };

    /// <summary>Null if the key is absent, or its type is not known.</summary>
    public RedisType? Type { get; init; }

    /// <summary>The most that it lacks of its parts.</summary>
    public MemberTotals Removed { get; init; }

    /// <summary>The most that it has besides its parts, unless <see cref="MayHaveAnyMember"/>.</summary>
    public MemberTotals Added { get; init; }

    public bool MayHaveAnyMember { get; init; }

    /// <summary>The members of all parts, including those that several have.</summary>
    public long Count => Parts.Sum(static part => (long)part.Count);

    /// <summary>Whether <see cref="Count"/> is exact.</summary>
    public bool IsExact => Parts.Length <= 1 && Removed == default && Added == default && !MayHaveAnyMember;
}
