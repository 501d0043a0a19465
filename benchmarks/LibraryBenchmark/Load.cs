using System.Diagnostics;

namespace Benchmarks.LibraryBenchmark;

/// <summary>The outcome of a <see cref="Load"/>. Latencies are in milliseconds; the failure is the first one.</summary>
internal sealed record LoadResult(long Answers, long Failures, double Seconds, double P50, double P99, string? Failure);

/// <summary>
/// A closed-loop load inside the leader's process: each caller awaits its answer before the next call.
/// </summary>
/// <param name="Callers">The number of concurrent callers.</param>
/// <param name="Bytes">The size of each write; 0 for linearizable reads.</param>
internal sealed record Load(int Callers, int Bytes)
{
    private static readonly float[] Latencies = new float[1 << 20];

    public string Name => (Bytes == 0 ? "read" : $"write {Bytes} B") + $", {Callers} caller{(Callers == 1 ? "" : "s")}";

    public static Load Read(int callers) => new(callers, 0);

    public static Load Write(int callers, int bytes) => new(callers, bytes);

    public async Task<LoadResult> RunAsync(IPeer peer, int milliseconds)
    {
        byte[] payload = new byte[Bytes];
        Random.Shared.NextBytes(payload);
        long answers = 0;
        long failures = 0;
        string? failure = null;
        long start = Stopwatch.GetTimestamp();
        long end = start + (Stopwatch.Frequency * milliseconds / 1000);
        Task all = Task.WhenAll(Enumerable.Range(0, Callers).Select(_ => Task.Run(CallAsync)));
        await all.WaitAsync(TimeSpan.FromMilliseconds(milliseconds + 12_000))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!all.IsCompleted)
            (failures, failure) = (failures + 1, "calls were still unanswered 12 s after the last one began");

        double seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;
        int count = (int)Math.Min(answers, Latencies.Length);
        Array.Sort(Latencies, 0, count);
        return new LoadResult(answers, failures, seconds, Percentile(0.5), Percentile(0.99), failure);

        double Percentile(double share) => count == 0 ? double.NaN : Latencies[(int)(share * (count - 1))];

        async Task CallAsync()
        {
            for (long began; (began = Stopwatch.GetTimestamp()) < end;)
            {
                try
                {
                    await (Bytes == 0 ? peer.ReadAsync() : peer.ProposeAsync(payload));
                    long slot = (Interlocked.Increment(ref answers) - 1) % Latencies.Length;
                    Latencies[slot] = (float)Stopwatch.GetElapsedTime(began).TotalMilliseconds;
                }
                catch (Exception exception)
                {
                    Interlocked.Increment(ref failures);
                    failure ??= $"{exception.GetType().Name}: {exception.Message}";
                    await Task.Delay(20);
                }
            }
        }
    }
}
