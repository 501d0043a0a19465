using System.Diagnostics;
using System.Globalization;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Harness;

/// <summary>What a node's process holds after a full collection.</summary>
internal sealed record ProcessVitals(long HeapBytes, long ResidentBytes, int Handles, int Threads)
{
    private const int Attempts = 3;
    private static readonly TimeSpan CollectionTime = TimeSpan.FromMilliseconds(200);

    /// <summary>The lowest of a few samples, because a snapshot or an upload may be running.</summary>
    public static ProcessVitals Of(LocalNode node)
    {
        using RespClient client = node.Connect(AgeingLoad.Timeout);
        List<ProcessVitals> samples = [];
        while (samples.Count < Attempts)
        {
            client.Call("MEMORY", "PURGE");
            Thread.Sleep(CollectionTime); // the reply does not wait for the collection
            string heap = client.Call("INFO", "memory").Text.Split("allocator_allocated:")[1].Split('\r')[0];
            using Process process = Process.GetProcessById(node.ProcessId);
            samples.Add(new ProcessVitals(long.Parse(heap, CultureInfo.InvariantCulture), process.WorkingSet64,
                process.HandleCount, process.Threads.Count));
        }

        return new ProcessVitals(samples.Min(one => one.HeapBytes), samples.Min(one => one.ResidentBytes),
            samples.Min(one => one.Handles), samples.Min(one => one.Threads));
    }

    /// <summary>Describes each figure that has grown by more than pools and the JIT compiler explain.</summary>
    public IEnumerable<string> FindGrowthSince(ProcessVitals warm) =>
        from figure in new (string Name, long Before, long After, long Tolerance)[]
        {
            ("heap", warm.HeapBytes, HeapBytes, Math.Max(4 << 20, warm.HeapBytes / 10)),
            ("resident memory", warm.ResidentBytes, ResidentBytes, Math.Max(24 << 20, warm.ResidentBytes / 10)),
            ("handles", warm.Handles, Handles, 16),
            ("threads", warm.Threads, Threads, 8),
        }
        where figure.After - figure.Before > figure.Tolerance
        select $"{figure.Name} grew from {figure.Before} to {figure.After}";

    public override string ToString() => string.Create(CultureInfo.InvariantCulture,
        $"heap {HeapBytes / 1e6:0.0} MB, resident {ResidentBytes / 1e6:0.0} MB, {Handles} handles, {Threads} threads");
}

/// <summary>
/// Does in minutes what months do to a cluster, while its data stays small: short connections, ever new names of keys,
/// channels, scripts, tokens and users, snapshots, backups, the log archive, and changes of leader. No node restarts,
/// because that would make it young again. The Endurance benchmark compiles this file too.
/// </summary>
internal sealed class AgeingLoad(IReadOnlyList<LocalNode> nodes) : IDisposable
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    private const int VisitsPerRound = 150;
    private const int NamesPerVisit = 20;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    // Connections with client-side caching, which stay.
    private readonly RespClient[] _caches = [.. nodes.Select(node => node.Connect(Timeout))];
    private long _visits;
    private int _rounds;

    /// <summary>The options of the nodes, with limits that are reached while they warm up.</summary>
    public static string[] Options(string backups) =>
    [
        "--backup-to", backups, "--backup-every", "10", "--backup-keep", "2", "--backup-archive-every", "1",
        "--once-retention", "2", "--tracking-table-max-keys", "1000", "--raft.log-max-cache-size", "256kb",
    ];

    /// <exception cref="IOException">The cluster has refused a request, or did not answer.</exception>
    public void RunRound()
    {
        Array.ForEach(_caches, cache => Call(cache, "CLIENT", "TRACKING", "ON"));
        for (int i = 0; i < VisitsPerRound; i++)
            Visit((int)(++_visits % nodes.Count), $"{_visits:D12}");

        using (RespClient client = nodes[_rounds % nodes.Count].Connect(Timeout))
            client.Call("BGSAVE"); // refused if a snapshot is running anyway

        ChangeLeader(isAbrupt: ++_rounds % 2 == 0);
    }

    public void Dispose() => Array.ForEach(_caches, cache => cache.Dispose());

    private static void Call(RespClient client, params string[] words)
    {
        if (client.Call(words) is { IsError: true } error)
            throw new IOException($"{words[0]} was answered with {error.Text}");
    }

    private void Visit(int node, string name)
    {
        string[] names = [.. Enumerable.Range(0, NamesPerVisit).Select(number => $"{name}:{number}")];
        Call(_caches[node], ["EXISTS", .. names]);
        using RespClient client = nodes[node].Connect(Timeout);
        Call(client, "CLIENT", "TRACKING", "ON");
        Call(client, ["EXISTS", "settings", .. names]);
        Call(client, "RAFT.ONCE", name, "SET", name, name, "PX", "500");
        Call(client, "EVAL", $"return redis.call('publish', '{name}', 'news')", "0");
        Call(client, "EVAL", $"return '{name}'", "0");
        Call(client, "ACL", "SETUSER", name, "on", $">{name}");
        Call(client, "ACL", "DELUSER", name);
        Call(client, ["WATCH", .. names]);
        Call(client, "SUBSCRIBE", name);
    }

    private void ChangeLeader(bool isAbrupt)
    {
        long startedAt = Stopwatch.GetTimestamp();
        LocalNode old = WaitForLeader(), next = nodes.Where(node => node != old).ElementAt(_rounds / 2 % 2);
        do
        {
            // A refusal, as from a node that lags, leads to another attempt.
            using RespClient client = (isAbrupt ? next : old).Connect(Timeout);
            client.Call(isAbrupt ? "RAFT.TIMEOUT_NOW" : "RAFT.TRANSFER_LEADER");
        }
        while (WaitForLeader() == old);

        LocalNode WaitForLeader()
        {
            while (Stopwatch.GetElapsedTime(startedAt) < Timeout)
            {
                Thread.Sleep(PollInterval);
                if (nodes.Where(node => node.QueryInfo() is { IsLeader: true }).ToList() is [var leader])
                    return leader;
            }

            throw new IOException("the leader did not change");
        }
    }
}
