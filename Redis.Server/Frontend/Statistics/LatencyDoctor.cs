using System.Globalization;
using System.Text;

namespace Redis.Server.Frontend.Statistics;

/// <summary>LATENCY DOCTOR: a summary of the latency events and advice.</summary>
internal static class LatencyDoctor
{
    public static string Report(LatencyEvents events, bool isMonitored)
    {
        KeyValuePair<string, LatencySeries>[] all = [.. events.All];
        if (all.Length == 0)
        {
            return isMonitored
                ? "No event on this node has reached latency-monitor-threshold.\n"
                : "The latency monitor is off. CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n";
        }

        StringBuilder text = new("Latency spikes on this node:\n\n");
        for (int i = 0; i < all.Length; i++)
            Describe(text, i + 1, all[i].Key, all[i].Value);

        text.Append("\nAdvice:\n\n");
        foreach ((string name, _) in all)
            text.Append(AdviceFor(name));

        return text.ToString();
    }

    private static string AdviceFor(string name) => name switch
    {
        "command" => "- SLOWLOG GET names the slow commands. Commands run one at a time, and a write runs on every " +
            "node, so split large values and long scripts.\n",
        "fast-command" => "- Commands that do little work were slow, so the process lacked processor time or " +
            "collected garbage. Check other processes, and the container's limits of CPU and memory.\n",
        "aof-fsync-always" => "- Syncing the Raft log was slow, and each write waits for the disks of a majority. " +
            "Check what else uses this disk; INFO raft shows the times of the syncs.\n",
        _ => "",
    };

    private static void Describe(StringBuilder text, int number, string name, LatencySeries series)
    {
        (long Time, long Milliseconds)[] samples = [.. series.Samples];
        long average = samples.Sum(sample => sample.Milliseconds) / samples.Length;
        long deviation = samples.Sum(sample => Math.Abs(sample.Milliseconds - average)) / samples.Length;
        double period = Math.Max(1, Platform.UtcNow.ToUnixTimeSeconds() - samples[0].Time) /
            (double)samples.Length;
        text.Append(CultureInfo.InvariantCulture,
            $"{number}. {name}: {samples.Length} latency spikes (average {average}ms, mean deviation {deviation}ms, "
            + $"period {period:0.00} sec). The worst took {series.Worst}ms.\n");
    }
}
