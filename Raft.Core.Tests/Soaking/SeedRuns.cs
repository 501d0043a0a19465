using System.Diagnostics;

namespace Raft.Core.Tests.Soaking;

/// <summary>The result of running many seeds.</summary>
/// <param name="Done">The number of seeds run.</param>
/// <param name="Failing">The first that failed; null: none.</param>
/// <param name="Elapsed">How long that took.</param>
internal sealed record SeedRuns(int Done, int? Failing, TimeSpan Elapsed)
{
    /// <summary>
    /// Runs seed after seed on all processors until time is up, there are no more, or one fails.
    /// </summary>
    /// <param name="firstSeed">The first seed.</param>
    /// <param name="count">The maximum number of seeds.</param>
    /// <param name="duration">The time limit.</param>
    /// <param name="holds">Runs one seed and returns whether it passed.</param>
    public static SeedRuns Run(int firstSeed, long count, TimeSpan duration, Func<int, bool> holds)
    {
        Stopwatch watch = Stopwatch.StartNew();
        long next = 0;
        int done = 0;
        int failing = 0;
        int failures = 0;
        Parallel.For(0, Environment.ProcessorCount, _ =>
        {
            long offset;
            while (watch.Elapsed < duration && Volatile.Read(ref failures) == 0
                && (offset = Interlocked.Increment(ref next) - 1) < count)
            {
                int seed = unchecked(firstSeed + (int)offset) & int.MaxValue;
                bool isGood = holds(seed);
                Interlocked.Increment(ref done);
                if (!isGood && Interlocked.Increment(ref failures) == 1)
                    failing = seed;
            }
        });
        return new SeedRuns(done, failures == 0 ? null : failing, watch.Elapsed);
    }
}
