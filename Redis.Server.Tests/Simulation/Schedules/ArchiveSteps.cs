using System.Globalization;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The log archive in generated runs. The steps are <c>archive on BUDGET</c>, and the destination's faults
/// <c>archive down</c>, <c>slow MILLISECONDS</c>, <c>full FREE-BYTES</c>, <c>lose FILE-NUMBER</c> and <c>wipe</c>.
/// </summary>
internal static class ArchiveSteps
{
    public static (string Name, string Value)[] OptionsOf(string budget) =>
        [("backup-archive-every", "1"), ("backup-archive-max-size", budget), ("backup-to", "store")];

    public static bool IsOn(SimulatedCluster cluster) => cluster.Store.Options.Contains(OptionsOf("0")[0]);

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

    /// <summary>A restore may read a file as soon as it is stored, so all of it must be committed by then.</summary>
    public static void CheckUpload(SimulatedCluster cluster, RunHistory history, string name, byte[] bytes)
    {
        using MemoryStream file = new(bytes);
        if (ArchiveName.Parse(name) is { } upload && (upload.Last > history.Log.Count
            || (!upload.IsBase && !ArchiveSegment.Read(file).Entries.All(entry => IsCommitted(history, entry)))))
        {
            // The archiver would take an exception for a fault of the store.
            cluster.Scheduler.Fail(new SimulationException(
                "archive", $"{name} has entries that are not among the {history.Log.Count} committed ones"));
        }
    }

    /// <summary>
    /// Once faults have ended, the archive leads from a snapshot to the last write, with exactly the committed entries.
    /// The snapshot is compared with the oracle, as node 0. So are a random moment after it and one before.
    /// The archive is then turned off, so that the log comes to rest.
    /// </summary>
    public static void CheckAndStop(SimulatedCluster cluster, RunHistory history)
    {
        if (!IsOn(cluster))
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

            if (entries.Exists(entry => !IsCommitted(history, entry)))
                throw new SimulationException("archive", $"a replay from {start} has entries that were not committed");

            if (start + entries.Count >= history.SettledIndex)
            {
                long first = Math.Max(start, 1);
                CheckRestore(cluster, history, cluster.Random.NextInt64(first, start + entries.Count + 1), first);
                if (first > 1)
                    CheckRestore(cluster, history, cluster.Random.NextInt64(1, first), first);

                break;
            }

            if (cluster.Now > deadline)
                throw new SimulationException("archive", $"a replay from {start} ends at {start + entries.Count}");

            cluster.RunFor(1000);
        }

        Configure(cluster, ("backup-archive-every", "0"));
        cluster.RunFor(GeneratedRun.ElectionTimeout);
    }

    /// <summary>Changes options of all nodes, also for their later starts.</summary>
    public static void Configure(SimulatedCluster cluster, params (string Name, string Value)[] options)
    {
        cluster.Store.Options = [.. options.UnionBy(cluster.Store.Options, option => option.Name)];
        foreach (SimulatedNode node in cluster.Nodes)
            Array.ForEach(options, option => node.Configure(option.Name, option.Value));
    }

    private static bool IsCommitted(RunHistory history, LogEntry entry) =>
        history.Log.ElementAtOrDefault((int)entry.Index - 1) is var committed
        && (entry.Id, entry.Type, entry.Time) == (committed.Id, committed.Type, committed.Time)
        && entry.Payload.Span.SequenceEqual(committed.Payload.Span);

    /// <summary>
    /// Replays the archive up to an entry with the code of <c>restore --before</c>, on real files. Before
    /// <paramref name="firstCertain"/> files may be lost, so the tool may refuse. It must never give other data.
    /// </summary>
    private static void CheckRestore(SimulatedCluster cluster, RunHistory history, long index, long firstCertain)
    {
        DirectoryInfo directory = Directory.CreateTempSubdirectory("simulated-restore-");
        try
        {
            using StoreHistory source = new(cluster.Store, default);
            GroupReplay replay = new(new History([source]), BackupName.ShortId(DataFeatures.GroupIdOf(cluster.Leader)),
                RecoveryTarget.Before(index + 1), SimulatedTools.Context, default);
            using OracleEngine restored = new(history.Log, File.ReadAllBytes(replay.Run(directory.FullName).Path));
            StateDigest digest = StateDigest.Of(restored.Context) with { Waiters = 0, RecentChanges = "" };
            history.StateRules.Add(oracle =>
            {
                if (oracle.Last.Index != index || Exemptions.RestoreWithReservations(oracle))
                    return;

                // The file names none of the members, so their memory sets no limit for the cluster that loads it.
                StateDigest expected = StateDigest.Of(oracle.Context) with { Waiters = 0, RecentChanges = "" };
                if (oracle.Context.Version >= GroupVersion.MajorityMemory)
                    expected = expected with { HardLimit = MemoryBudget.Unlimited };

                if (digest != expected)
                    throw new SimulationException("archive", $"at {index}, {digest.DescribeDifference(expected)}");
            });
        }
        catch (IOException exception)
        {
            if (index >= firstCertain)
                throw new SimulationException("archive", $"entry {index} is not restored: {exception.Message}");
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }
}
