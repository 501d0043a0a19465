using System.Diagnostics;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>One member of each of many groups, with RaftNode's defaults. Calls go to the groups in turn.</summary>
internal sealed class ManyGroups : IPeer
{
    public const int Count = 100;

    private const int FormingAtOnce = 10;

    private readonly RaftNode<long>[] _nodes = new RaftNode<long>[Count];
    private uint _calls;

    private RaftNode<long> Next => _nodes[Interlocked.Increment(ref _calls) % Count];

    /// <summary>Measures the empty groups at rest, in the process that needs most, and then under load.</summary>
    public static async Task MeasureAsync(Cluster cluster, int milliseconds, Action<string, double> add)
    {
        int leader = await cluster.LeaderAsync();
        await Task.Delay(TimeSpan.FromSeconds(30)); // for tiered compilation, and for the runtime's threads to end
        Process[] processes = [.. Cluster.Nodes.Select(node => Process.GetProcessById(cluster.ProcessId(node)))];
        TimeSpan[] before = [.. processes.Select(process => process.TotalProcessorTime)];
        Stopwatch watch = Stopwatch.StartNew();
        await Task.Delay(TimeSpan.FromSeconds(16)); // includes one scrub
        Array.ForEach(processes, process => process.Refresh());
        TimeSpan used = processes.Zip(before, (process, start) => process.TotalProcessorTime - start).Max();
        add($"{Count} idle groups: CPU, % of a core", 100 * used / watch.Elapsed);
        add($"{Count} idle groups: threads", processes.Max(process => process.Threads.Count));
        add($"{Count} idle groups: resident memory, MB", processes.Max(process => process.WorkingSet64) / 1e6);
        add($"{Count} idle groups: disk per member, MB", cluster.DiskBytes / 1e6 / Count / processes.Length);
        Array.ForEach(processes, process => process.Dispose());

        Load load = Load.Write(Count, 64);
        await cluster.RunAsync(leader, load, 2 * milliseconds);
        LoadResult result = await cluster.RunAsync(leader, load, milliseconds);
        add($"{Count} groups, {load.Name}: per second", result.Answers / result.Seconds);
        add($"{Count} groups, {load.Name}: failed", result.Failures);
    }

    public async Task StartAsync(int[] ports, int self, string directory)
    {
        foreach ((int group, int[] own) in ports.Chunk(Cluster.Nodes.Length).Index())
        {
            string[] all = [.. own.Select(port => $"127.0.0.1:{port}")];
            _nodes[group] = await RaftNode.StartAsync(
                new() { Directory = Path.Combine(directory, $"{group}"), Address = all[self], Members = all },
                new RaftPeer(usesLeases: false));

            // Nodes without a cluster keep dialling each other, and hundreds of them would saturate a small machine.
            while (group >= FormingAtOnce && !_nodes[group - FormingAtOnce].IsReady)
                await Task.Delay(20);
        }
    }

    public ValueTask<bool> IsLeaderAsync() => new(_nodes[0].IsLeader && _nodes.All(node => node.IsReady));

    public ValueTask ProposeAsync(byte[] payload) => new(Next.ProposeAsync(payload));

    public ValueTask ReadAsync() => new(Next.ReadAsync(static () => 0));
}
