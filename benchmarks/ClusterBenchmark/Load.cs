using System.Globalization;
using Benchmarks.Measuring;
using Redis.Server.Protocol;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// One row of the table: a redis-benchmark command, its clients and pipeline depth, and optionally a goal as a multiple
/// of Redis's throughput.
/// </summary>
internal sealed record Load(string Command, int Clients, int Pipeline, int Requests, double? Goal = null)
{
    /// <summary>Bytes of a value.</summary>
    public int ValueBytes { get; init; } = 64;

    /// <summary>How many different keys are drawn at random.</summary>
    public int Keys { get; init; } = 100_000;

    /// <summary>Whether each request has a new connection.</summary>
    public bool Reconnects { get; init; }

    /// <summary>The request's arguments, unless redis-benchmark's built-in test is used.</summary>
    public IReadOnlyList<string> Words { get; init; } = [];

    /// <summary>The loads of docs/performance.md.</summary>
    public static IReadOnlyList<Load> Published { get; } =
    [
        new("SET", 50, 1, 200_000),
        new("GET", 50, 1, 200_000),
        new("SET", 50, 16, 1_000_000),
        new("GET", 50, 16, 2_000_000),
        new("SET", 1, 1, 30_000),
        new("GET", 1, 1, 60_000),
    ];

    /// <summary>
    /// The published loads plus more clients, deeper pipelines, other commands, and values from 3 B to 64 KiB.
    /// </summary>
    public static IReadOnlyList<Load> Wide { get; } =
    [
        .. Published,
        new("SET", 200, 1, 200_000),
        new("GET", 200, 1, 200_000),
        new("SET", 50, 64, 2_000_000),
        new("GET", 50, 64, 4_000_000),
        .. from command in (string[])["INCR", "LPUSH", "RPOP", "ZADD", "HSET", "MSET"]
           from pipeline in (int[])[1, 16]
           select new Load(command, 50, pipeline, (pipeline == 1 ? 100_000 : 400_000) / (command == "MSET" ? 4 : 1)),
        .. from size in (int[])[3, 1024, 16 * 1024, 64 * 1024]
           from command in (string[])["SET", "GET"]
           select new Load(command, 50, 16, 400_000 / (1 + (size / 256))) { ValueBytes = size,
               Keys = size > 1024 ? 1000 : 100_000 },
    ];

    /// <summary>
    /// The loads of <see cref="ReplicatedBenchmark"/>, which run for a fixed time. Their goals are multiples of Redis's
    /// throughput.
    /// </summary>
    public static IReadOnlyList<Load> Replicated { get; } =
    [
        new("SET", 1, 1, 0, 1.5),
        new("SET", 50, 1, 0, 2),
        new("SET", 500, 1, 0, 2),
        new("SET", 50, 1, 0, 4) { ValueBytes = 4096 },
    ];

    public string Name => $"{Command} c={Clients} P={Pipeline}" + (ValueBytes == 64 ? "" : $" {Size(ValueBytes)}");

    /// <summary>Returns the SETs per second. Each is followed by <paramref name="suffix"/>.</summary>
    public double RunSetsFor(TimeSpan duration, int port, byte[] suffix)
    {
        byte[] request = [.. RespClient.Request("SET", $"key:{0:D12}", new string('x', ValueBytes)), .. suffix];
        int digits = request.AsSpan().IndexOf("key:"u8) + "key:".Length;
        using PipelinedLoad clients = new(port, Clients, pipeline: 1);
        return Math.Round(clients.RunFor(duration, lines: suffix.Length > 0 ? 2 : 1, () =>
        {
            _ = Random.Shared.Next(Keys).TryFormat(request.AsSpan(digits), out _, "D12", CultureInfo.InvariantCulture);
            return request;
        }));
    }

    /// <summary>Formats a size, such as 3 B or 16 KiB.</summary>
    public static string Size(int bytes) => bytes >= 1024 ? $"{bytes / 1024} KiB" : $"{bytes} B";
}
