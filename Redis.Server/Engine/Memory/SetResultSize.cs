using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

internal enum SetOperation
{
    Union,
    Intersection,
    Difference,
}

/// <summary>Finds the size of unions, intersections and differences without building them.</summary>
internal sealed class SetResultSize(MemoryBudget budget)
{
    // A set stores an integer in two bytes or more, whatever the length of its text.
    private const int MaxTextOfInteger = Numbers.MaxIntegerLength;

    // The lookups for one transaction may amount to several passes over all data. Whatever is left is not counted.
    private const int BytesPerStep = 4;

    private const int MaxMembers = 1 << 29;

    private long _stepsLeft = budget.UsedBytes / BytesPerStep;

    /// <summary>An upper bound that looks at no member.</summary>
    public static MemberTotals Bound(SetOperation operation, PredictedKey[] sources)
    {
        RedisObject[] parts = CandidatesOf(operation, sources);
        long count = parts.Sum(static part => (long)part.Count);
        return new MemberTotals(count, parts.Sum(static part => part.CountedBytes) + (count * MaxTextOfInteger));
    }

    /// <summary>
    /// A lower bound, which is the size itself if the transaction has not changed the sources. The count ends where the
    /// result has outgrown <paramref name="heapLeft"/>.
    /// </summary>
    public MemberTotals Measure(SetOperation operation, PredictedKey[] sources, long heapLeft)
    {
        PredictedKey[] subtracted = operation == SetOperation.Difference ? sources[1..] : [];
        PredictedKey[] kept = sources[..^subtracted.Length];
        if (Array.Exists(subtracted, static source => source.MayHaveAnyMember))
            return default;

        MemberTotals doubtful = kept.Select(static source => source.Removed)
            .Concat(subtracted.Select(static source => source.Added))
            .Aggregate(default(MemberTotals), static (sum, totals) => sum.Plus(totals));
        Filter filter = new(
            Required: operation == SetOperation.Intersection ? [.. sources.Select(static source => source.Parts)] : [],
            Excluded: [.. subtracted.SelectMany(static source => source.Parts)]);
        long enough = (heapLeft / CountedSize.TableEntry) + doubtful.Count + 1;
        return Count(CandidatesOf(operation, sources), filter, enough).Minus(doubtful);
    }

    /// <summary>The values from which the members of the result come.</summary>
    private static RedisObject[] CandidatesOf(SetOperation operation, PredictedKey[] sources) => operation switch
    {
        SetOperation.Union => [.. sources.SelectMany(static source => source.Parts)],
        SetOperation.Intersection => sources.MinBy(static source => source.Count)!.Parts,
        _ => sources[0].Parts,
    };

    private MemberTotals Count(RedisObject[] candidates, Filter filter, long enough)
    {
        long most = Math.Min(Math.Min(candidates.Sum(static part => (long)part.Count), enough), MaxMembers);

        // A hash table of the counted members' hashes, in which they take a quarter of their size in the result.
        uint[]? seen = candidates.Length > 1 ? budget.NewArray<uint>((int)(most * 3 / 2) + 1, isTemporary: true) : null;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        MemberTotals totals = default;
        foreach (RedisObject part in candidates)
        {
            SetValue? set = part as SetValue;
            SortedSetCursor cursor = part is SortedSetValue sorted ? sorted.Seek(0) : default;
            for (int index = 0; index < part.Count && totals.Count < most && _stepsLeft > 0; index++, _stepsLeft--)
            {
                if (set is null && index > 0)
                    cursor.MoveNext();

                ReadOnlySpan<byte> member = (set is null ? cursor.Member : set[index]).AsText(scratch);
                if (Passes(member, filter, part) && (seen is null || TryAdd(seen, member)))
                    totals = totals.Plus(new MemberTotals(1, member.Length));
            }
        }

        return totals;
    }

    private bool Passes(ReadOnlySpan<byte> member, Filter filter, RedisObject holder)
    {
        foreach (RedisObject[] parts in filter.Required)
        {
            if (!IsInAny(member, parts, holder))
                return false;
        }

        return !IsInAny(member, filter.Excluded, holder);
    }

    private bool IsInAny(ReadOnlySpan<byte> member, RedisObject[] parts, RedisObject holder)
    {
        foreach (RedisObject part in parts)
        {
            _stepsLeft--;
            if (part == holder || Contains(part, member))
                return true;
        }

        return false;
    }

    private static bool Contains(RedisObject part, ReadOnlySpan<byte> member) =>
        part is SetValue set ? set.Contains(member) : ((SortedSetValue)part).TryGetScore(member, out _);

    /// <summary>Returns false for a repeated member. A collision only lowers the count, on all nodes alike.</summary>
    private static bool TryAdd(uint[] seen, ReadOnlySpan<byte> member)
    {
        ulong hash = SipHash.Hash(member);
        uint fingerprint = (uint)(hash >> 32) | 1; // a free slot holds 0
        int slot = (int)((uint)hash % seen.Length);
        while (seen[slot] != 0 && seen[slot] != fingerprint)
            slot = (slot + 1) % seen.Length;

        bool isNew = seen[slot] == 0;
        seen[slot] = fingerprint;
        return isNew;
    }

    /// <summary>A member must be in some part of each required source, and in none of the excluded parts.</summary>
    private readonly record struct Filter(RedisObject[][] Required, RedisObject[] Excluded);
}
