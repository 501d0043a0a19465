using System.Diagnostics;

namespace Benchmarks.LibraryBenchmark;

/// <summary>The outcome of a <see cref="Load"/>. Latencies are in milliseconds; the failure is the first one.</summary>
internal sealed record LoadResult(long Answers, long Failures, double Seconds, double P50, double P99, string? Failure);

/// <summary>What the callers of a <see cref="Load"/> do.</summary>
internal enum Work
{
    Plain,

    /// <summary>Moves an amount between two of <see cref="IPeer.Accounts"/> accounts, if it is covered.</summary>
    Transfer,

    /// <summary>Adds to one account, and returns its balance.</summary>
    Increment,

    Get,
    Set,

    /// <summary>Reads as many items as the load has bytes.</summary>
    Scan,

    /// <summary>Adds a row to a table with a unique and a plain index.</summary>
    Insert,

    /// <summary>Enqueues a job, and waits until a worker has leased and completed it.</summary>
    Job,

    /// <summary>Finds a row by a unique index.</summary>
    LookUp,

    /// <summary>Reads consecutive rows of a plain index.</summary>
    Page,
}

/// <summary>
/// A closed-loop load inside a node's process: each caller awaits its answer before the next call.
/// </summary>
/// <param name="Callers">The number of concurrent callers.</param>
/// <param name="Bytes">The size of each write; 0 for linearizable reads.</param>
/// <param name="Work">What the callers do instead of plain writes or reads.</param>
internal sealed record Load(int Callers, int Bytes, Work Work = Work.Plain)
{
    private static readonly float[] Latencies = new float[1 << 20];

    /// <summary>Whether the callers are spread over all three processes.</summary>
    public bool IsSpread { get; init; }

    public string Name => $"{Kind}, {Callers} caller{(Callers == 1 ? "" : "s")}{(IsSpread ? " at three nodes" : "")}";

    private string Kind => Work switch
    {
        Work.Plain => Bytes == 0 ? "read" : $"write {Bytes} B",
        Work.Transfer => "transfer",
        Work.Increment => "one key",
        Work.Get => "get",
        Work.Set => $"set {Bytes} B",
        Work.Insert => "insert",
        Work.Job => "job",
        Work.LookUp => "look-up",
        Work.Page => "page",
        _ => $"scan {Bytes} items",
    };

    public static Load Read(int callers) => new(callers, 0);

    public static Load Write(int callers, int bytes) => new(callers, bytes);

    public async Task<LoadResult> RunAsync(IPeer peer, int milliseconds)
    {
        byte[] payload = new byte[Bytes];
        Random.Shared.NextBytes(payload);
        Func<ValueTask>? call = Work == Work.Plain ? PlainCall(peer, payload) : await peer.PrepareAsync(Work, payload);
        return call is null
            ? new LoadResult(0, 0, double.NaN, double.NaN, double.NaN, null) : await RunAsync(call, milliseconds);
    }

    public async Task<LoadResult> RunAsync(Func<ValueTask> call, int milliseconds)
    {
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
                    await call();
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

    private static Func<ValueTask> PlainCall(IPeer peer, byte[] payload) =>
        payload.Length == 0 ? peer.ReadAsync : () => peer.ProposeAsync(payload);
}
