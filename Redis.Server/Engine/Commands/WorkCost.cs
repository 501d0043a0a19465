using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The prices of the work that a command does for a script, in Lua instructions. Handlers add them to
/// <c>CurrentRequest.Work</c>, so that a short script with expensive commands also reaches its instruction limit.
/// </summary>
/// <remarks>The figures decide where a script stops, so a change needs a group version.</remarks>
internal static class WorkCost
{
    // The cost of one element that is looked up, added to a hash table, or added to a sorted set, in this order.
    public const int Lookup = 5;
    public const int SetElement = 15;
    public const int SortedElement = 50;

    /// <summary>The cost of one pass over the registers of a HyperLogLog.</summary>
    public const int Registers = 3000;

    /// <summary>Skipping this many elements of a list costs one instruction.</summary>
    public const int SkippedElements = 128;

    // Hashing or copying this many bytes costs one instruction.
    private const int CopiedBytes = 24;

    /// <summary>The cost of one step, such as <c>Lookup</c>, plus that of the element's bytes.</summary>
    public static int Of(int step, ReadOnlySpan<byte> element) => step + element.Length / CopiedBytes;

    /// <summary>The cost of visiting all elements and bytes of a value.</summary>
    public static long OfValue(RedisValue value, int perElement) =>
        (long)(value.Object?.Count ?? 0) * perElement + value.CountedBytes / CopiedBytes;

    /// <summary>
    /// The cost of copying or serializing a value. A list is copied in blocks, so only its bytes count.
    /// </summary>
    public static long OfCopy(RedisValue value) => 2 * OfValue(value, value.Type == RedisType.List ? 0 : SetElement);
}
