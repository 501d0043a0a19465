using System.Globalization;

namespace Benchmarks.Measuring;

/// <summary>
/// Warns while the host of this virtual machine withholds so much processor time that a round cannot be trusted. Linux
/// counts that as steal time. On other systems, the monitor does nothing.
/// </summary>
internal sealed class StealTimeMonitor : IDisposable
{
    private const string Counters = "/proc/stat";

    // The line of all processors begins with user, nice, system, idle, iowait, irq, softirq and steal.
    private const int CountersUpToSteal = 8;

    // Single rounds differ by more than this on a quiet host too.
    private const double MaxShare = 0.05;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private readonly PeriodicTimer _timer = new(Interval);
    private readonly Task _watching;

    public StealTimeMonitor() => _watching = File.Exists(Counters) ? WatchAsync() : Task.CompletedTask;

    /// <summary>Prints the verdict on the whole run.</summary>
    public void Dispose()
    {
        _timer.Dispose();
        _watching.GetAwaiter().GetResult();
    }

    private async Task WatchAsync()
    {
        int intervals = 0;
        int disturbed = 0;
        long[] before = ReadCounters();
        while (await _timer.WaitForNextTickAsync())
        {
            long[] after = ReadCounters();
            double share = (double)(after[^1] - before[^1]) / (after.Sum() - before.Sum());
            before = after;
            intervals++;
            if (share > MaxShare)
            {
                disturbed++;
                Console.Error.WriteLine($"The host took {share:P0} of the processor time: do not trust this round.");
            }
        }

        if (disturbed > 0)
        {
            Console.Error.WriteLine($"The host disturbed {disturbed} of {intervals} intervals of {Interval.Seconds} s. "
                + "Measure again before you publish these figures.");
        }
    }

    private static long[] ReadCounters()
    {
        string[] words = File.ReadLines(Counters).First().Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return [.. words.Skip(1).Take(CountersUpToSteal).Select(n => long.Parse(n, CultureInfo.InvariantCulture))];
    }
}
