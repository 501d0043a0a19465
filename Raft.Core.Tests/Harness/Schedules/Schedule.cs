namespace Raft.Core.Tests.Harness;

/// <summary>
/// A complete, deterministic run: the settings, then the timed steps applied to the cluster. After the last step all
/// faults end and the cluster must become available again.
/// </summary>
internal sealed record Schedule(SimulationSettings Settings, IReadOnlyList<ScheduleStep> Steps)
{
    /// <summary>Parses a schedule, or the settings and steps of a scenario.</summary>
    public static Schedule Parse(string text)
    {
        List<string> lines = [.. text.Split('\n')
            .Where(l => l.Length > 0 && l[0] is not ('#' or ' ') && l.TrimEnd() is not ("start" or "settle"))
            .Select(l => l.TrimEnd())];
        if (lines.Count == 0 || !lines[0].StartsWith("cluster", StringComparison.Ordinal))
            throw new FormatException("A schedule begins with the line: cluster seed=… voters=…");

        return new Schedule(
            SimulationSettings.Parse(lines[0].Split(' ', StringSplitOptions.RemoveEmptyEntries).Skip(1)),
            [.. lines.Skip(1).Select(ScheduleStep.Parse)]);
    }

    /// <summary>Runs to the end or to the first violation.</summary>
    public ScheduleOutcome Run(ITrace? trace = null)
    {
        SimulatedCluster cluster = new(Settings, trace);
        try
        {
            cluster.StartAll();
            foreach (ScheduleStep step in Steps)
            {
                trace?.Note(0, step.ToString());
                step.Execute(cluster);
            }

            trace?.Note(0, "all faults end");
            new Liveness(cluster).Check();
            return new ScheduleOutcome(cluster.Steps, cluster.Checks.Ledger.Last, cluster.Checks.Reads.Stale, null);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            trace?.Note(0, failure.Message);
            return new ScheduleOutcome(cluster.Steps, cluster.Checks.Ledger.Last, cluster.Checks.Reads.Stale, failure);
        }
    }

    /// <summary>
    /// Smaller schedules, largest cuts first. FsCheck keeps the first that still fails and shrinks it again.
    /// </summary>
    public IEnumerable<Schedule> Shrink()
    {
        for (int size = Steps.Count / 2; size >= 1; size /= 2)
        {
            for (int start = 0; start + size <= Steps.Count; start += size)
                yield return this with { Steps = [.. Steps.Take(start), .. Steps.Skip(start + size)] };
        }

        foreach (SimulationSettings simpler in Settings.Simpler())
            yield return this with { Settings = simpler };

        if (Settings.Voters > 1)
            yield return this with { Settings = Settings with { Voters = Settings.Voters - 1 } };

        for (int i = 0; i < Steps.Count; i++)
        {
            foreach (ScheduleStep simpler in Steps[i].Simpler())
                yield return this with { Steps = [.. Steps.Take(i), simpler, .. Steps.Skip(i + 1)] };
        }
    }

    /// <summary>Formats the schedule as a scenario file.</summary>
    public string ToScenario() => string.Join(
        '\n', Steps.Select(s => s.ToString()).Prepend("start").Prepend($"cluster {Settings}").Append("settle"));

    public override string ToString() =>
        string.Join('\n', Steps.Select(s => s.ToString()).Prepend($"cluster {Settings}"));
}

/// <summary>The statistics of a run, and its failure if any.</summary>
internal sealed record ScheduleOutcome(long Steps, long Committed, long StaleReads, Exception? Failure);
