using System.Diagnostics;
using System.Globalization;
using System.Runtime;
using System.Text.Json;
using System.Text.Json.Serialization;
using Benchmarks.LibraryBenchmark.Records;

namespace Benchmarks.LibraryBenchmark;

/// <summary>The processor time used, the managed memory allocated, and the time spent in the JIT compiler.</summary>
internal sealed record Usage(double Microseconds, double Bytes, double CompilerMilliseconds);

/// <summary>The process of one node. It reads a command per line, answers in JSON, and exits with its input.</summary>
internal static class NodeProcess
{
    /// <summary>Distinguishes answers from a library's own output.</summary>
    public const string AnswerPrefix = "= ";

    public static readonly JsonSerializerOptions Json =
        new() { NumberHandling = JsonNumberHandling.AllowNamedFloatingPointLiterals };

    // Each has a function of its own, so that a baseline's process never loads a type that its build may lack.
    private static readonly Dictionary<string, Func<IPeer>> Peers = new(IPeer.Libraries)
    {
        [StoreRecords.Name] = () => new StoreRecords(),
        [IndexFill.Name] = () => new IndexFill(),
    };

    /// <param name="arguments">The library, the directory, this node's number, and the ports of all nodes.</param>
    public static async Task<int> RunAsync(string[] arguments)
    {
        bool hasManyGroups = arguments[3..].Length > Cluster.Nodes.Length;
        IPeer peer = hasManyGroups ? new ManyGroups() : Peers[arguments[0]]();
        Directory.CreateDirectory(arguments[1]);
        await peer.StartAsync([.. arguments[3..].Select(Number)], Number(arguments[2]), arguments[1]);

        // Reading the console blocks, which must not cost the library a thread of the pool.
        await Task.Factory.StartNew(
            () =>
            {
                while (Console.ReadLine() is { } line)
                {
                    object answer = Task.Run(() => ExecuteAsync(peer, line.Split(' '))).Result;
                    Console.WriteLine(AnswerPrefix + JsonSerializer.Serialize(answer, Json));
                }
            },
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        Environment.Exit(0); // a library may have foreground threads
        return 0;
    }

    private static async Task<object> ExecuteAsync(IPeer peer, string[] command) => command switch
    {
        ["is-leader"] => await peer.IsLeaderAsync(),
        ["usage"] => new Usage(
            Environment.CpuUsage.TotalTime.TotalMicroseconds, GC.GetTotalAllocatedBytes(true),
            JitInfo.GetCompilationTime().TotalMilliseconds),
        ["probe"] => await FirstAnswerAsync(peer),
        ["item-bytes"] => peer.MeasureItemBytes(),
        ["load", string callers, string bytes, string work, string milliseconds] =>
            await new Load(Number(callers), Number(bytes), Enum.Parse<Work>(work)).RunAsync(peer, Number(milliseconds)),
        _ => await peer.ExecuteAsync(command),
    };

    /// <summary>The timestamp of the first acknowledged proposal at this node; 0 if there is none in 20 s.</summary>
    private static async Task<long> FirstAnswerAsync(IPeer peer)
    {
        TimeSpan limit = TimeSpan.FromSeconds(20);
        for (Stopwatch watch = Stopwatch.StartNew(); watch.Elapsed < limit; await Task.Delay(5))
        {
            try
            {
                if (peer.Forwards || await peer.IsLeaderAsync())
                {
                    await peer.ProposeAsync(new byte[64]).AsTask().WaitAsync(limit);
                    return Stopwatch.GetTimestamp();
                }
            }
            catch (Exception)
            {
                // Each library has its own exceptions for "no leader yet".
            }
        }

        return 0;
    }

    private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);
}
