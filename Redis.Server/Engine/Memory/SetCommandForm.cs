using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>What a command such as SUNIONSTORE computes, and what the <see cref="MemoryBudget"/> charges it.</summary>
internal readonly record struct SetCommandForm(SetOperation Operation, RedisType Type)
{
    // In a table, a member and its empty value each have a length of one byte or more.
    private const int LengthBytes = 2;

    // The least size of a member in an intset or a listpack.
    private const int CompactMemberBytes = 2;

    private bool IsSorted => Type == RedisType.SortedSet;

    /// <summary>Null for other commands, and for SINTER, which builds no result.</summary>
    public static SetCommandForm? Of(Command command) => command.Name switch
    {
        "sunion" or "sunionstore" => new(SetOperation.Union, RedisType.Set),
        "sinterstore" => new(SetOperation.Intersection, RedisType.Set),
        "sdiff" or "sdiffstore" => new(SetOperation.Difference, RedisType.Set),
        "zunion" or "zunionstore" => new(SetOperation.Union, RedisType.SortedSet),
        "zinter" or "zinterstore" => new(SetOperation.Intersection, RedisType.SortedSet),
        "zdiff" or "zdiffstore" => new(SetOperation.Difference, RedisType.SortedSet),
        _ => null,
    };

    public bool Accepts(PredictedKey source) => source.Type is null or RedisType.Set || source.Type == Type;

    /// <summary>
    /// Whether a difference is known to copy its first source, and then to remove the others' members. The rule is that
    /// of SetAlgebra and SortedSetAlgebra.
    /// </summary>
    public bool CopiesFirst(PredictedKey[] sources)
    {
        if (Operation != SetOperation.Difference || !Array.TrueForAll(sources, static source => source.IsExact))
            return false;
        if (sources.Skip(1).Any(source => source.Parts.Intersect(sources[0].Parts).Any()))
            return false;

        int sets = IsSorted ? sources.Length : sources.Count(static source => source.Count > 0);
        return sources[0].Count * sets / 2 > sources.Sum(static source => source.Count);
    }

    /// <summary>The least charges for building a result, of which the first includes the second.</summary>
    public (long Heap, long Data) ChargesFor(MemberTotals result, DataOptions options)
    {
        long data = IsSorted ? result.Length + (result.Count * CountedSize.OrderedEntry) : StoredSize(result, options);
        bool sumsScoresFirst = IsSorted && Operation == SetOperation.Union;
        return (sumsScoresFirst ? 2 * data : data, data);
    }

    /// <summary>The least counted size of a result.</summary>
    public long StoredSize(MemberTotals result, DataOptions options)
    {
        int maxCount = IsSorted
            ? options.ZsetMaxListpackEntries : Math.Max(options.SetMaxListpackEntries, options.SetMaxIntsetEntries);
        int maxLength = IsSorted
            ? options.ZsetMaxListpackValue : Math.Max(options.SetMaxListpackValue, Numbers.MaxIntegerLength);
        if (result.Count <= maxCount && result.Length <= result.Count * maxLength)
            return result.Count * CompactMemberBytes;

        int entryBytes = IsSorted ? CountedSize.OrderedEntry : CountedSize.TableEntry;
        return result.Length + (result.Count * (entryBytes + LengthBytes));
    }
}
