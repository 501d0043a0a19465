using System.Globalization;
using System.Text;
using Redis.Server.Tests.Chaos.Workloads;

namespace Redis.Server.Tests.Chaos;

/// <summary>A human-readable summary of a run.</summary>
internal static class ChaosSummary
{
    public static string Text(int seed, TimeSpan time, int rounds, int moves, Tally tally,
        IReadOnlyList<Nemesis> nemeses, ChaosGroups groups, IReadOnlyCollection<Anomaly> found)
    {
        (string Fault, int Count)[] faults = [.. nemeses.SelectMany(nemesis => nemesis.Counts)
            .GroupBy(fault => fault.Key, fault => fault.Value).Select(fault => (fault.Key, fault.Sum()))];
        StringBuilder text = new();
        Line($"seed                     {seed}");
        Line($"time                     {time:hh\\:mm\\:ss}, {rounds} rounds");
        Line($"operations               {tally.Operations:N0}: {tally.Of(RequestOutcome.Done):N0} done, {tally.Of(RequestOutcome.Failed):N0} refused, {tally.Of(RequestOutcome.Unknown):N0} of unknown fate");
        foreach ((string workload, long count) in tally.ByWorkload)
            Line($"  {workload,-22} {count:N0}");
        Line($"faults                   {faults.Sum(fault => fault.Count):N0}");
        foreach ((string fault, int count) in faults)
            Line($"  {fault,-30} {count,5}");
        Line($"moves of slots           {moves:N0}");
        Line($"nodes removed for good   {groups.Groups.Sum(group => group.Removed)}");
        Line($"bytes through the proxy  {groups.Groups.Sum(group => group.Network.BytesPassed):N0}");
        Line($"longest unavailability   {tally.LongestSilence.TotalMilliseconds:N0} ms, during: {tally.LongestSilenceDuring}");
        Line($"anomalies                {found.Count}");
        foreach (Anomaly anomaly in found)
            Line($"  {anomaly}");
        return text.ToString();

        void Line(FormattableString line) => text.AppendLine(line.ToString(CultureInfo.InvariantCulture));
    }
}
