using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Picks random positions in a collection, for commands such as SPOP and HRANDFIELD. All nodes pick the same ones when
/// they apply a log entry.
/// </summary>
internal static class Sample
{
    /// <summary>
    /// Picks <paramref name="count"/> distinct numbers below <paramref name="size"/> uniformly at random in O(count),
    /// with Floyd's algorithm.
    /// </summary>
    public static IReadOnlySet<int> Distinct(CommandContext context, int count, int size)
    {
        // The command ends with an OOM reply if the HashSet would not fit into memory.
        const int bytesPerNumber = 20;
        context.Budget.Charge((long)count * bytesPerNumber);
        DeterministicRandom random = context.Step.Random;
        HashSet<int> picked = new(count);
        for (int limit = size - count; limit < size; limit++)
        {
            if (!picked.Add(random.Next(limit + 1)))
                picked.Add(limit);
        }
        return picked;
    }
}
