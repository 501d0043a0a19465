using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>What the steps of a command add to <see cref="CurrentRequest.Work"/>, in Lua instructions.</summary>
/// <remarks>The figures decide where a script stops, so a change needs a group version.</remarks>
internal static class WorkCost
{
    // An element that is looked up, added to a hash table, or added to a sorted set.
    public const int Lookup = 5;
    public const int SetElement = 15;
    public const int SortedElement = 50;

    /// <summary>A pass over the registers of a HyperLogLog.</summary>
    public const int Registers = 3000;

    /// <summary>The elements of a list that a seek passes for one instruction.</summary>
    public const int SkippedElements = 128;

    private const int CopiedBytes = 24;

    /// <summary>A step that also hashes or copies an element.</summary>
    public static int Of(int step, ReadOnlySpan<byte> element) => step + element.Length / CopiedBytes;

    /// <summary>A pass over a whole value.</summary>
    public static long OfValue(RedisValue value, int perElement) =>
        (long)(value.Object?.Count ?? 0) * perElement + value.CountedBytes / CopiedBytes;

    /// <summary>Copying or serializing a value. A list is copied in blocks.</summary>
    public static long OfCopy(RedisValue value) => 2 * OfValue(value, value.Type == RedisType.List ? 0 : SetElement);
}
