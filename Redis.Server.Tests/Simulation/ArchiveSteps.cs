using System.Globalization;
using Raft.Core;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The log archive in generated runs. The steps are <c>archive on BUDGET</c>, and the destination's faults
/// <c>archive down</c>, <c>slow MILLISECONDS</c>, <c>full FREE-BYTES</c>, <c>lose FILE-NUMBER</c> and <c>wipe</c>.
/// </summary>
internal static class ArchiveSteps
{
    /// <summary>Turns the archive on in a third of the schedules, and scatters faults among their steps.</summary>
    public static List<ServerStep> AddTo(List<ServerStep> steps, int seed)
    {
        if (seed % 3 != 1)
            return steps;

        Random random = new(seed);
        Insert(random.Next(2) * random.Next(steps.Count), $"on {(random.Next(2) == 0 ? 40_000 : 0)}");
        for (int count = random.Next(8); count > 0; count--)
        {
            string[] faults =
                ["down", $"slow {random.Next(400)}", $"full {random.Next(20_000)}", $"lose {random.Next(99)}", "wipe"];
            Insert(random.Next(steps.Count), faults[random.Next(faults.Length)]);
        }

        return steps;

        void Insert(int place, string words) => steps.Insert(place, ServerStep.Parse($"archive {words}"));
    }

    public static (string Name, string Value)[] OptionsOf(string budget) =>
        [("backup-archive-every", "1"), ("backup-archive-max-size", budget), ("backup-to", "store")];

    public static void Execute(SimulatedCluster cluster, string[] words)
    {
        SimulatedStore store = cluster.Store;
        int number = words.Length > 1 ? int.Parse(words[1], CultureInfo.InvariantCulture) : 0;
        Action step = words[0] switch
        {
            "on" => () => Configure(cluster, OptionsOf(words[1])),
            "down" => () => store.IsDown = true,
            "slow" => () => store.Latency = TimeSpan.FromMilliseconds(number),
            "full" => () => store.Capacity = store.Size + number,
            "lose" => () => store.Files.Remove(
                store.Files.Keys.ElementAtOrDefault(number % (store.Files.Count + 1)) ?? ""),
            "wipe" => store.Files.Clear,
            _ => throw new FormatException($"Not a step: archive {words[0]}"),
        };
        step();
    }

    /// <summary>
    /// Once faults have ended, the archive leads from a snapshot to the last write, with exactly the committed entries.
    /// The snapshot is compared with the oracle, as node 0. Hence every moment after it equals the history.
    /// The archive is then turned off, so that the log comes to rest.
    /// </summary>
    public static void CheckAndStop(SimulatedCluster cluster, RunHistory history)
    {
        if (cluster.Store.Options.Count == 0)
            return;

        TimeSpan deadline = cluster.Now + SimulatedCluster.DefaultLimit;
        while (true)
        {
            byte[]? snapshot = null;
            (long start, List<LogEntry> entries) =
                cluster.Store.ReadLatest(cluster.Leader.Server.Host.Self.ClusterId, file => snapshot = file);
            if (start + entries.Count > 0)
            {
                // The first entry changes no data, so it also stands for the state before it.
                using OracleEngine restored = new(history.Log, snapshot);
                history.Digests.Add((Math.Max(start, 1), 0, StateDigest.Of(restored.Context)));
            }

            foreach (LogEntry entry in entries)
            {
                LogEntry committed = history.Log[(int)entry.Index - 1];
                if ((entry.Id, entry.Type, entry.Time) != (committed.Id, committed.Type, committed.Time)
                    || !entry.Payload.Span.SequenceEqual(committed.Payload.Span))
                {
                    throw new SimulationException("archive", $"entry {entry.Id} is not the one that was committed");
                }
            }

            if (start + entries.Count >= history.SettledIndex)
                break;

            if (cluster.Now > deadline)
                throw new SimulationException("archive", $"a replay from {start} ends at {start + entries.Count}");

            cluster.RunFor(1000);
        }

        Configure(cluster, ("backup-archive-every", "0"));
        cluster.RunFor(GeneratedRun.ElectionTimeout);
    }

    private static void Configure(SimulatedCluster cluster, params (string Name, string Value)[] options)
    {
        cluster.Store.Options = options;
        foreach (SimulatedNode node in cluster.Nodes)
            Array.ForEach(options, option => node.Configure(option.Name, option.Value));
    }
}
