using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Linux signal numbers.</summary>
internal enum Signal
{
    Kill = 9,
    Terminate = 15,
    Stop = 19,
}

/// <summary>Three processes of one library (<see cref="NodeProcess"/>).</summary>
internal sealed class Cluster : IDisposable
{
    public static readonly int[] Nodes = [0, 1, 2];

    private readonly string _directory;
    private readonly Process[] _processes;

    public Cluster(string library, string parentDirectory, int groups = 1)
    {
        _directory = Directory.CreateDirectory(Path.Combine(parentDirectory, library)).FullName;
        string program = Path.ChangeExtension(typeof(Cluster).Assembly.Location, null);
        string[] ports = FreePorts(groups * Nodes.Length);
        _processes = [.. Nodes.Select(node => Process.Start(
            new ProcessStartInfo(program, ["node", library, Path.Combine(_directory, $"{node}"), $"{node}", .. ports])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            })!)];
    }

    public long DiskBytes =>
        new DirectoryInfo(_directory).EnumerateFiles("*", SearchOption.AllDirectories).Sum(file => file.Length);

    public static void Send(Process process, Signal signal) => _ = Kill(process.Id, signal);

    public int ProcessId(int node) => _processes[node].Id;

    public async Task<int> LeaderAsync()
    {
        for (Stopwatch watch = Stopwatch.StartNew(); watch.Elapsed.TotalSeconds < 60; await Task.Delay(50))
        {
            bool[] isLeader = await Task.WhenAll(Nodes.Select(node => RequestAsync<bool>(node, "is-leader")));
            if (isLeader.Count(leads => leads) == 1)
                return Array.IndexOf(isLeader, true);
        }

        throw new TimeoutException("no leader within 60 s");
    }

    /// <summary>Runs a load at a node. A spread one runs at all, and has the latencies of the slowest.</summary>
    public async Task<LoadResult> RunAsync(int node, Load load, int milliseconds)
    {
        int[] nodes = load.IsSpread ? Nodes : [node];
        LoadResult[] results = await Task.WhenAll(nodes.Select((one, index) => RequestAsync<LoadResult>(
            one, $"load {(load.Callers + index) / nodes.Length} {load.Bytes} {load.Work} {milliseconds}")));
        return new LoadResult(
            results.Sum(result => result.Answers), results.Sum(result => result.Failures),
            results.Max(result => result.Seconds), results.Max(result => result.P50), results.Max(result => result.P99),
            results.Max(result => result.Failure));
    }

    /// <inheritdoc cref="IPeer.MeasureItemBytes"/>
    public Task<double> ItemBytesAsync() => RequestAsync<double>(0, "item-bytes");

    /// <summary>The sum over all processes.</summary>
    public async Task<Usage> UsageAsync()
    {
        Usage[] all = await Task.WhenAll(Nodes.Select(node => RequestAsync<Usage>(node, "usage")));
        return new Usage(
            all.Sum(usage => usage.Microseconds), all.Sum(usage => usage.Bytes),
            all.Sum(usage => usage.CompilerMilliseconds));
    }

    /// <summary>Signals the leader, and returns the milliseconds until another node acknowledges a write.</summary>
    public async Task<double> FailOverAsync(int leader, Signal signal)
    {
        long lost = Stopwatch.GetTimestamp(); // the monotonic clock is the same in all processes
        Send(_processes[leader], signal);
        long answered = await await Task.WhenAny(
            Nodes.Where(node => node != leader).Select(node => RequestAsync<long>(node, "probe")));
        return answered == 0 ? double.NaN : Stopwatch.GetElapsedTime(lost, answered).TotalMilliseconds;
    }

    public async Task<T> RequestAsync<T>(int node, string command)
    {
        Process process = _processes[node];
        await process.StandardInput.WriteLineAsync(command);
        while (await process.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(90)) is { } line)
        {
            if (line.StartsWith(NodeProcess.AnswerPrefix, StringComparison.Ordinal))
                return JsonSerializer.Deserialize<T>(line[NodeProcess.AnswerPrefix.Length..], NodeProcess.Json)!;
        }

        throw new IOException($"node {node} has exited");
    }

    public void Dispose()
    {
        foreach (Process process in _processes)
        {
            process.Kill();
            process.WaitForExit();
            process.Dispose();
        }

        Directory.Delete(_directory, recursive: true);
    }

    // The ports are below the ephemeral range, from which the first nodes' connections would take later nodes' ports.
    public static string[] FreePorts(int count) =>
        [.. Enumerable.Range(Random.Shared.Next(10_000, 15_000), 5000).Where(IsFree).Take(count).Select(p => $"{p}")];

    private static bool IsFree(int port)
    {
        using TcpListener probe = new(IPAddress.Loopback, port);
        try
        {
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    [DllImport("libc", EntryPoint = "kill")]
    private static extern int Kill(int process, Signal signal);
}
