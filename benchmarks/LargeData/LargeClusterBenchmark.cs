using System.Diagnostics;
using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.LargeData;

/// <summary>
/// Takes three nodes with gigabytes of job hashes through the events of a cluster's life, while a client of every
/// unaffected node writes and reads. No request may fail, and only the leader's death may cause an election.
/// </summary>
internal sealed class LargeClusterBenchmark(LargePlan plan, LocalClusterPlan layout)
{
    private const double BackupPauseMilliseconds = 100;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(10);

    private readonly List<LocalNode> _nodes = [];
    private int _misses;

    /// <summary>A million from 0.4 GB up.</summary>
    private int ExpiringKeys => Math.Min(1_000_000, plan.Scale(2_500_000));

    private LocalNode Leader
    {
        get
        {
            LocalNode? leader = null;
            WaitFor("a leader", () => (leader = _nodes.Find(node => node.QueryInfo() is { IsLeader: true })) != null);
            return leader!;
        }
    }

    private string LeaderAddress => $"{LocalClusterPlan.Host}:{Leader.Port}";

    private string Store => Directory.CreateDirectory(Path.Combine(layout.Directory, "backups")).FullName;

    private long PeakMegabytes => _nodes.Max(node => ProcessMemory.Peak(node.ProcessId)) >> 20;

    /// <summary>Returns the exit code: 1 if a goal is missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        LargePlan plan = LargePlan.Parse("LargeCluster", arguments);
        return Scratch.Use("large-cluster", directory => new LargeClusterBenchmark(
            plan, new LocalClusterPlan(4, FreePorts.Next(4), directory, [], "") { Program = [plan.Server] }).Run());
    }

    private int Run()
    {
        try
        {
            Form();
            Fill();
            (string Name, Action Run)[] events =
            [
                ("failover", KillAndRestartLeader), ("catch-up", CatchUp), ("backup", Backup), ("expiry", Expire),
                ("join", () => Phase("new member, until it votes", () => Join(4))), ("restore", Restore),
            ];
            foreach ((_, Action run) in events.Where(one => one.Name.Contains(plan.Only, StringComparison.Ordinal)))
                run();

            Console.WriteLine($"{_misses} goals missed");
            return _misses == 0 ? 0 : 1;
        }
        finally
        {
            foreach (LocalNode node in _nodes.ToArray())
            {
                Kill(node);
                foreach (string line in File.ReadLines(Path.Combine(node.Directory, "node.log"))
                    .Where(line => line.Contains(" # ", StringComparison.Ordinal)).TakeLast(10))
                {
                    Console.WriteLine($"warning of node {node.Number}: {line}");
                }
            }
        }
    }

    private void Form()
    {
        layout.Prepare();
        Call(Start(1), "RAFT.CLUSTER", "INIT");
        Join(2);
        Join(3);
    }

    /// <summary>Counts the bytes written from the start: a short window holds one whole snapshot or none.</summary>
    private void Fill()
    {
        LocalNode leader = Leader;
        long sent = 0;
        Phase("fill at full speed", () => sent += Send(leader, plan.Scale(1_000_000), "HSET", "job:__rand_int__",
            "name", "mail", "data", LargePlan.RandomText(900), "opts", LargePlan.RandomText(80)));
        Phase("overwrite one key, and finish the snapshots", () =>
        {
            sent += Send(leader, Math.Min(131_072, plan.Scale(131_072)), "SET", "hot", LargePlan.RandomText(4096));
            WaitFor("snapshots", () => _nodes.All(node => Info(node).Field("raft_snapshot_in_progress") == "no"));
        });
        long written = ProcessMemory.Written(leader.ProcessId);
        Check(written <= 3 * sent, $"the leader wrote {written >> 20} MB for {sent >> 20} MB of requests");
    }

    private void KillAndRestartLeader()
    {
        LocalNode old = Leader;
        Phase("killed leader, until a write succeeds", () =>
        {
            Kill(old);
            Call(Leader, "SET", "failover", "1");
        }, affected: old, mayElect: true);
        Phase("restart, until caught up", () => WaitUntilCaughtUp(Start(old.Number)));
        RaftInfo info = Info(_nodes[^1]);
        long received = info.Number("raft_snapshots_received");
        Check(received == 0, $"it has a snapshot of {info.Number("raft_snapshot_size") >> 20} MB and a log of "
            + $"{info.Number("raft_file_size") >> 20} MB, and received {received} snapshots");
    }

    private void CatchUp()
    {
        LocalNode leader = Leader;
        LocalNode follower = _nodes.Last(node => node != leader);
        ProcessMemory.ResetPeak(follower.ProcessId);
        Execute("sh", "-c", $"kill -STOP {follower.ProcessId}");
        Phase("snapshot, while a follower is stopped", () =>
        {
            Send(leader, 8192, "SET", "hot", LargePlan.RandomText(4096)); // more than the sockets buffer
            using RespClient client = leader.Connect(Limit);
            WaitFor("a snapshot", () => !client.Call("RAFT.DEBUG", "COMPACT").IsError);
        }, affected: follower);
        Phase("catch-up from the snapshot", () =>
        {
            Execute("sh", "-c", $"kill -CONT {follower.ProcessId}");
            WaitUntilCaughtUp(follower);
        }, affected: follower);
        (long peak, long usual) = (ProcessMemory.Peak(follower.ProcessId), ProcessMemory.Resident(leader.ProcessId));
        Check(peak <= 1.25 * usual, $"the follower peaked at {peak >> 20} MB beside a leader of {usual >> 20} MB");
    }

    private void Backup()
    {
        foreach (string name in (string[])["backup", "backup that replaces it"])
            Phase(name, TakeBackup, longestPause: BackupPauseMilliseconds);
    }

    private void TakeBackup() => Execute(plan.Server, "backup", LeaderAddress, "--to", Store, "--keep", "1");

    /// <summary>No client runs meanwhile, because a restore refuses writes.</summary>
    private void Restore()
    {
        TakeBackup();
        string keys = Call(Leader, "DBSIZE");
        foreach (LocalNode node in _nodes.ToArray())
        {
            Kill(node);
            Directory.Delete(node.Directory, recursive: true);
        }

        Stopwatch time = Stopwatch.StartNew();
        Form();
        Execute(plan.Server, "restore", LeaderAddress, "--from", Store);
        bool isWhole = _nodes.All(node => Call(node, "DBSIZE") == keys);
        Report("restore to three new nodes", time);
        Check(isWhole, $"each node has the {keys} keys, peak memory {PeakMegabytes} MB");
    }

    private void Expire()
    {
        LocalNode leader = Leader;
        DateTimeOffset due = default;
        Phase("write the keys that will expire", () =>
        {
            // The first pass tells how long the second will take. Another database keeps the keys countable.
            Stopwatch time = Stopwatch.StartNew();
            Pass(number => ["SET", $"lease:{number}", "1"]);
            due = DateTimeOffset.UtcNow + (1.5 * time.Elapsed) + TimeSpan.FromSeconds(2);
            Pass(number => ["PEXPIREAT", $"lease:{number}", $"{due.ToUnixTimeMilliseconds() + (number % 1000)}"]);
        });
        Check(DateTimeOffset.UtcNow < due, $"{ExpiringKeys} keys are set before they expire in the same second");
        WaitFor("the expiry time", () => DateTimeOffset.UtcNow >= due);
        Phase("expiry, until all keys are removed", () => WaitFor("the keys to expire",
            () => new RaftInfo(Call(leader, "INFO", "keyspace")).Field("db1").Length == 0));

        void Pass(Func<int, string[]> request)
        {
            const int pipeline = 1000;
            using PipelinedLoad load = new(leader.Port, clients: 1, pipeline);
            load.Run(1, lines: 1, static _ => ["SELECT", "1"]);
            load.Run(ExpiringKeys, lines: 1, request);
        }
    }

    /// <summary>Runs one event under the steady load, and prints its figures.</summary>
    private void Phase(string name, Action action, LocalNode? affected = null, bool mayElect = false,
        double longestPause = double.MaxValue)
    {
        LocalNode[] serving = [.. _nodes.Where(node => node != affected)];
        long term = Info(serving[0]).Term;
        string value = LargePlan.RandomText(900);
        Probe[] probes = [.. serving.Select(node => new Probe(node.Port, pause: 5, number => number % 2 == 0
            ? ["HSET", $"steady:{number % 10_000}", "data", value]
            : ["HGET", $"steady:{(number - 1) % 10_000}", "data"]))];
        Stopwatch time = Stopwatch.StartNew();
        try
        {
            action();
            time.Stop();
        }
        finally
        {
            Array.ForEach(probes, probe => probe.Dispose());
        }

        long elections = Info(serving[0]).Term - term;
        double[] latencies = [.. probes.SelectMany(probe => probe.Latencies)];
        string[] failures = [.. probes.SelectMany(probe => probe.Failures)];
        IEnumerable<string> pauses = probes.Select(probe => $"{probe.Latencies.DefaultIfEmpty().Max():0}");
        Report(name, time);
        Check(failures.Length == 0 && (elections == 0 || mayElect) && latencies.All(pause => pause <= longestPause),
            $"{elections} elections, {failures.Length} of {latencies.Length} requests failed, longest pause at each "
            + $"node {string.Join(", ", pauses)} ms, peak memory {PeakMegabytes} MB {failures.FirstOrDefault()}");
    }

    private static void Report(string name, Stopwatch time) =>
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{name}: {time.Elapsed.TotalSeconds:0.0} s"));

    private void Check(bool isMet, string figures)
    {
        _misses += isMet ? 0 : 1;
        Console.WriteLine($"  {(isMet ? "" : "MISSED: ")}{figures}");
    }

    private LocalNode Start(int number)
    {
        LocalNode node = LocalNode.Start(layout, number);
        _nodes.Add(node);
        Info(node);
        return node;
    }

    private void Kill(LocalNode node)
    {
        node.WaitForExit(TimeSpan.Zero); // kills it
        node.WaitForExit(Limit);
        _nodes.Remove(node);
        node.Dispose();
    }

    private void Join(int number)
    {
        LocalNode node = Start(number);
        Call(node, "RAFT.CLUSTER", "JOIN", LeaderAddress);
        WaitFor($"node {number} to vote", () => Info(node) is { IsSettled: true, IsVoting: true });
    }

    private void WaitUntilCaughtUp(LocalNode node)
    {
        long index = Info(Leader).Number("raft_current_index");
        WaitFor($"node {node.Number} to catch up", () => Info(node).Number("raft_last_applied_index") >= index);
        Call(node, "GET", "failover");
    }

    private RaftInfo Info(LocalNode node)
    {
        RaftInfo? info = null;
        WaitFor($"node {node.Number} to answer", () => (info = node.QueryInfo()) is not null);
        return info!;
    }

    private void WaitFor(string what, Func<bool> condition)
    {
        for (Stopwatch time = Stopwatch.StartNew(); !condition(); Thread.Sleep(50))
        {
            if (_nodes.Find(node => node.HasExited) is { } ended)
                throw new IOException($"node {ended.Number} has exited: {ended.ExitReason()}");
            if (time.Elapsed > Limit)
                throw new IOException($"waited {Limit.TotalSeconds} s for {what}");
        }
    }

    /// <summary>Repeats a request at full speed, and returns the bytes sent.</summary>
    private static long Send(LocalNode node, int count, params string[] words)
    {
        Load load = new(words[0], 8, 64, count) { Keys = 1_000_000_000, Words = words };
        LoadGenerator.Run(load, LocalClusterPlan.Host, node.Port, count);
        return (long)count * RespClient.Request(words).Length;
    }

    private static string Call(LocalNode node, params string[] words)
    {
        using RespClient client = node.Connect(Limit);
        RespReply reply = client.Call(words);
        return reply.IsError ? throw new IOException($"node {node.Number} answered {words[0]}: {reply}") : reply.Text;
    }

    private static void Execute(string program, params string[] arguments)
    {
        using Process process = Process.Start(program, arguments);
        if (process.WaitForExit(Limit) && process.ExitCode == 0)
            return;

        process.Kill();
        throw new IOException($"'{program} {string.Join(' ', arguments)}' has failed");
    }
}
