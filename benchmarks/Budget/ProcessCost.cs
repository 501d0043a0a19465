using System.Globalization;

namespace Benchmarks.Budget;

/// <summary>The cumulative resource usage of a process, read from /proc.</summary>
/// <param name="UserMicroseconds">Processor time outside of the kernel.</param>
/// <param name="SystemMicroseconds">Processor time in the kernel.</param>
/// <param name="Switches">Context switches of its threads.</param>
/// <param name="Written">Bytes it caused to be written to disks.</param>
internal readonly record struct ProcessCost(double UserMicroseconds, double SystemMicroseconds, double Switches,
    double Written)
{
    private const double TickMicroseconds = 10_000; // USER_HZ is 100 on Linux, proc(5)

    /// <summary>The user and system time of a process so far.</summary>
    public static double CpuMicrosecondsOf(int process)
    {
        (double user, double system) = Times(process);
        return user + system;
    }

    public static ProcessCost Of(int process)
    {
        (double user, double system) = Times(process);
        double switches = Directory.EnumerateDirectories($"/proc/{process}/task")
            .Sum(thread => Sum($"{thread}/status", "voluntary_ctxt_switches:", "nonvoluntary_ctxt_switches:"));
        return new ProcessCost(user, system, switches, Sum($"/proc/{process}/io", "write_bytes:"));
    }

    public static ProcessCost operator -(ProcessCost after, ProcessCost before) => new(
        after.UserMicroseconds - before.UserMicroseconds,
        after.SystemMicroseconds - before.SystemMicroseconds,
        after.Switches - before.Switches,
        after.Written - before.Written);

    private static (double User, double System) Times(int process)
    {
        string stat = File.ReadAllText($"/proc/{process}/stat");
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' '); // from the third field on
        return (TickMicroseconds * long.Parse(fields[11], CultureInfo.InvariantCulture),
            TickMicroseconds * long.Parse(fields[12], CultureInfo.InvariantCulture));
    }

    private static double Sum(string file, params string[] names) => File.ReadLines(file)
        .Where(line => names.Any(name => line.StartsWith(name, StringComparison.Ordinal)))
        .Sum(line => double.Parse(line[(line.IndexOf(':') + 1)..], CultureInfo.InvariantCulture));
}
