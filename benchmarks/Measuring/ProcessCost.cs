using System.Globalization;

namespace Benchmarks.Measuring;

/// <summary>The processor time of a process, read from /proc.</summary>
internal static class ProcessCost
{
    private const double TickMicroseconds = 10_000; // USER_HZ is 100 on Linux, proc(5)

    /// <summary>The user and system time of a process so far.</summary>
    public static double CpuMicrosecondsOf(int process)
    {
        string stat = File.ReadAllText($"/proc/{process}/stat");
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' '); // from the third field on
        return TickMicroseconds * fields[11..13].Sum(ticks => long.Parse(ticks, CultureInfo.InvariantCulture));
    }
}
