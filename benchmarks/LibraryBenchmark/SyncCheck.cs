using System.Diagnostics;

namespace Benchmarks.LibraryBenchmark;

/// <summary>
/// Checks whether a library acknowledges a write only after a follower has synced it. strace delays every sync of both
/// followers, so such a write cannot be faster than that delay.
/// </summary>
internal static class SyncCheck
{
    private const int DelayMilliseconds = 300; // two delays fit into dotNext's request timeout
    private const string SyncCalls = "fsync,fdatasync,msync";

    /// <returns>The exit code.</returns>
    public static async Task<int> RunAsync(Plan plan, string directory)
    {
        foreach (string library in plan.Libraries)
        {
            using Cluster cluster = new(library, directory);
            Console.WriteLine($"{library}: {await CheckAsync(cluster)}");
        }

        return 0;
    }

    private static async Task<string> CheckAsync(Cluster cluster)
    {
        int leader = await cluster.LeaderAsync();
        LoadResult normal = await cluster.RunAsync(leader, Load.Write(1, 64), 2000);
        int[] followers = [.. Cluster.Nodes.Where(node => node != leader).Select(cluster.ProcessId)];
        Process[] tracers = [.. followers.Select(DelaySyncs)];
        List<LoadResult> delayed = [];
        try
        {
            for (Stopwatch watch = Stopwatch.StartNew(); !followers.All(IsTraced); await Task.Delay(100))
            {
                if (watch.Elapsed.TotalSeconds > 30)
                    throw new TimeoutException("strace has not attached to the followers");
            }

            // Back to back, a write might wait for its predecessor's sync instead of its own. After a pause it cannot.
            for (int i = 0; i < 5; i++)
            {
                await Task.Delay(2000);
                delayed.Add(await cluster.RunAsync(leader, Load.Write(1, 64), 50));
            }
        }
        finally
        {
            foreach (Process tracer in tracers.Where(tracer => !tracer.HasExited))
                Cluster.Send(tracer, Signal.Terminate);

            await Task.WhenAll(tracers.Select(tracer => tracer.WaitForExitAsync()));
        }

        bool isConclusive = normal.P50 < DelayMilliseconds / 2
            && delayed.All(run => run is { Failures: 0, Answers: > 0 });
        string verdict = !isConclusive ? "inconclusive, the machine is too busy"
            : delayed.All(run => run.P50 >= DelayMilliseconds) ? "waits for a follower's sync"
            : "DOES NOT wait for a follower's sync";
        return $"{verdict}. A write takes {Comparison.Format(normal.P50)} ms, and with the followers' syncs delayed by "
            + $"{DelayMilliseconds} ms: {string.Join(", ", delayed.Select(run => Comparison.Format(run.P50)))} ms";
    }

    private static Process DelaySyncs(int process) => Process.Start("strace",
    [
        "-f", "-qq", "-o", "/dev/null", "-e", $"trace={SyncCalls}",
        "-e", $"inject={SyncCalls}:delay_exit={DelayMilliseconds * 1000}", "-p", $"{process}",
    ]);

    private static bool IsTraced(int process) => !File.ReadLines($"/proc/{process}/status").Contains("TracerPid:\t0");
}
