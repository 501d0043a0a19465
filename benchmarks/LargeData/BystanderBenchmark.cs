using System.Net.Sockets;
using System.Text;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.LargeData;

/// <summary>
/// Measures the longest wait of a small request while another client does something large. A client at each of three
/// nodes reads a key every 2 ms, and one more writes one. The goal is twice the wait at one redis-server, or 50 ms.
/// </summary>
internal static class BystanderBenchmark
{
    private const int Megabyte = 1 << 20;
    private const double AlwaysEnough = 50;

    // The requests of one array are sent together, and answered before the next are sent.
    private static readonly Row[] Rows =
    [
        new("SET of 64 MB", Nothing, LargeValue),
        new("100 pipelined SETs of 1 MB", Nothing,
            () => Batches(1, 100, number => ["SET", $"k{number}", LargePlan.RandomText(Megabyte)])),
        new("GET of 64 MB", LargeValue, () => [RespClient.Request("GET", "large")]),
        new("20,000 APPENDs of 4 KB", Nothing, () => Batches(200, 100, _ => ["APPEND", "log", new string('x', 4096)])),
        new("bulk load of 500,000 keys", Nothing,
            () => Batches(50, 10_000, number => ["SET", $"k{number}", new string('v', 64)])),
        new("UNLINK of a million members", Members, () => [RespClient.Request("UNLINK", "set")]),
        new("SMEMBERS of a million", Members, () => [RespClient.Request("SMEMBERS", "set")]),
    ];

    /// <summary>Returns the exit code: 2 if a goal is missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        LargePlan plan = LargePlan.Parse("Bystander", arguments);
        Row[] rows = Array.FindAll(Rows, row => row.Name.Contains(plan.Only, StringComparison.Ordinal));
        return rows.Length > 0 ? Scratch.Use("bystander", directory => Compare(plan, rows, directory))
            : throw new ArgumentException($"no row is named '{plan.Only}'");
    }

    private static int Compare(LargePlan plan, Row[] rows, string directory)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 3, Path.Combine(directory, "nodes"), []);
        using Yardstick redis = Yardstick.Start(Path.Combine(directory, "redis"), FreePorts.Next(1));
        LocalNode leader = cluster.Leader;
        long term = TermOf(leader);
        int[] ports = [.. cluster.Nodes.OrderBy(node => node != leader).Select(node => node.Port)];
        GoalTable table = new("another client sends", "longest wait of", "ms", $"Redis {Yardstick.Version()}, ms");
        foreach (Row row in rows)
        {
            (byte[][] preparation, byte[][] work) = (row.Preparation(), row.Work());
            (double[] Ours, double[] Theirs)[] rounds = [.. Enumerable.Range(0, plan.Rounds)
                .Select(_ => (Measure(ports, preparation, work), Measure([redis.Port], preparation, work)))];
            foreach ((int column, string kind) in ((string[])["a read", "a write"]).Index())
            {
                double ours = Medians.Of(rounds.Select(round => round.Ours[column]));
                double theirs = Medians.Of(rounds.Select(round => round.Theirs[column]));
                table.Add(ours, Math.Max(AlwaysEnough, 2 * theirs), row.Name, kind, (int)ours, (int)theirs);
            }
        }

        return TermOf(leader) == term ? table.Print() : throw new IOException("there was an election");
    }

    /// <summary>Returns the longest waits of a read and of a write. The first port gets the writes.</summary>
    private static double[] Measure(int[] ports, byte[][] preparation, byte[][] work)
    {
        using Socket client = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        client.ReceiveTimeout = client.SendTimeout = (int)TimeSpan.FromMinutes(2).TotalMilliseconds;
        client.Connect(LocalClusterPlan.Host, ports[0]);
        byte[] buffer = new byte[Megabyte];
        Array.ForEach(preparation, requests => Call(client, requests, buffer));
        GC.Collect(); // so that this process does not pause the probes
        Thread.Sleep(1000);

        Probe[] reads = [.. ports.Select(port => new Probe(port, pause: 2, static _ => ["GET", "small"]))];
        Probe write = new(ports[0], pause: 2, static _ => ["SET", "other", "1"]);
        Probe[] probes = [.. reads, write];
        try
        {
            Thread.Sleep(200);
            Array.ForEach(work, requests => Call(client, requests, buffer));
            Thread.Sleep(1000); // a snapshot may follow
        }
        finally
        {
            Array.ForEach(probes, probe => probe.Dispose());
        }

        Call(client, RespClient.Request("FLUSHALL"), buffer);
        return probes.SelectMany(probe => probe.Failures).FirstOrDefault() is { } failure
            ? throw new IOException($"a small request failed: {failure}")
            : [reads.Max(probe => probe.Latencies.Max()), write.Latencies.Max()];
    }

    /// <summary>A PING marks the end of the replies, so that a large one need not be parsed.</summary>
    private static void Call(Socket client, byte[] requests, byte[] buffer)
    {
        ReadOnlySpan<byte> end = "+PONG\r\n"u8;
        client.Send([new ArraySegment<byte>(requests), new ArraySegment<byte>(RespClient.Request("PING"))]);
        for (int kept = 0; !buffer.AsSpan(0, kept).EndsWith(end);)
        {
            int count = client.Receive(buffer.AsSpan(kept));
            ReadOnlySpan<byte> replies = buffer.AsSpan(0, kept + count);
            if (count == 0 || (kept == 0 && replies[0] == '-') || replies.IndexOf("\n-"u8) >= 0)
                throw new IOException($"the large work was answered '{Encoding.ASCII.GetString(replies)}'");

            kept = Math.Min(replies.Length, end.Length);
            replies[^kept..].CopyTo(buffer);
        }
    }

    private static long TermOf(LocalNode node) =>
        node.QueryInfo()?.Term ?? throw new IOException($"node {node.Number} does not answer");

    private static byte[][] Nothing() => [];

    private static byte[][] LargeValue() => [RespClient.Request("SET", "large", LargePlan.RandomText(64 * Megabyte))];

    private static byte[][] Members() => Batches(50, 1, number =>
        ["SADD", "set", $"m{number}", .. Enumerable.Range(number * 20_000, 20_000).Select(member => $"{member}")]);

    private static byte[][] Batches(int count, int size, Func<int, string[]> request) =>
        [.. Enumerable.Range(0, count * size).Chunk(size).Select(numbers =>
        {
            using MemoryStream batch = new();
            Array.ForEach(numbers, number => batch.Write(RespClient.Request(request(number))));
            return batch.ToArray();
        })];

    private sealed record Row(string Name, Func<byte[][]> Preparation, Func<byte[][]> Work);
}
