using System.Diagnostics;
using System.IO.Pipelines;
using System.Net.Sockets;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Benchmarks.Proxy;

/// <summary>Runs four loads through the proxy while a node fails, and counts the calls that do not succeed.</summary>
internal static class FailedCalls
{
    public static readonly string[] Loads =
    [
        "GET and SET of 10 keys", "GET and EXPIRE, pipelined",
        "1,000 calls a second on 1,000 keys, without waiting for replies",
        "WATCH loops, each on its own connection and key",
    ];

    private const int Callers = 20;

    private static readonly TimeSpan BeforeFault = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AfterFault = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(25);

    /// <summary>Returns a number for each of <see cref="Loads"/>. A false conflict counts as a failure.</summary>
    /// <exception cref="IOException">The proxy has closed a connection, or has not answered.</exception>
    public static async Task<int[]> CountAsync(int port, Action fail)
    {
        using CancellationTokenSource stop = new(BeforeFault + AfterFault);
        using CancellationTokenSource timeout = new(BeforeFault + AfterFault + ReplyTimeout);
        Task<int>[] loads =
        [
            ShareAsync(port, () => [GetOrSet("ten", 10)], stop.Token, timeout.Token),
            ShareAsync(port, Refresh, stop.Token, timeout.Token),
            SendSteadilyAsync(port, stop.Token, timeout.Token),
            .. Enumerable.Range(0, Callers).Select(n => WatchAsync(port, $"watched:{n}", stop.Token, timeout.Token)),
        ];
        await Task.Delay(BeforeFault, CancellationToken.None);
        fail();
        int[] counts = await Task.WhenAll(loads);
        return [.. counts[..3], counts[3..].Sum()];
    }

    private static string[] GetOrSet(string prefix, int keys)
    {
        string key = $"{prefix}:{Random.Shared.Next(keys)}";
        return Random.Shared.Next(2) == 0 ? ["GET", key] : ["SET", key, "value"];
    }

    private static string[][] Refresh()
    {
        string key = $"session:{Random.Shared.Next(Callers)}";
        return [["SET", key, "value", "NX"], ["GET", key], ["EXPIRE", key, "600"]];
    }

    /// <summary>Each caller sends its next requests when the last ones are answered.</summary>
    private static async Task<int> ShareAsync(
        int port, Func<string[][]> next, CancellationToken stop, CancellationToken timeout)
    {
        using Connection connection = new(port);
        int failed = 0;
        int size = 0;
        for (int caller = 0; caller < Callers; caller++)
            size = connection.Send(next());

        while (connection.Unanswered > 0)
        {
            failed += (await connection.ReadAsync(size, timeout)).Count(reply => reply.IsError);
            if (!stop.IsCancellationRequested)
                connection.Send(next());
        }

        return failed;
    }

    /// <summary>The replies are short enough to wait in the proxy until the end.</summary>
    private static async Task<int> SendSteadilyAsync(int port, CancellationToken stop, CancellationToken timeout)
    {
        using Connection connection = new(port);
        for (long start = Stopwatch.GetTimestamp(); !stop.IsCancellationRequested; await Task.Delay(1, timeout))
        {
            while (connection.Unanswered < Stopwatch.GetElapsedTime(start).TotalMilliseconds)
                connection.Send([GetOrSet("thousand", 1000)]);
        }

        return (await connection.ReadAsync(connection.Unanswered, timeout)).Count(reply => reply.IsError);
    }

    private static async Task<int> WatchAsync(int port, string key, CancellationToken stop, CancellationToken timeout)
    {
        using Connection connection = new(port);
        int failed = 0;
        while (!stop.IsCancellationRequested)
        {
            int sent = connection.Send([["WATCH", key], ["GET", key]]);
            List<RespReply> reads = await connection.ReadAsync(sent, timeout);
            sent = connection.Send([["MULTI"], ["INCR", key], ["EXEC"]]);
            RespReply exec = (await connection.ReadAsync(sent, timeout))[^1];
            failed += reads.Exists(reply => reply.IsError) || exec.Items.Count == 0 ? 1 : 0;
        }

        return failed;
    }

    /// <summary>A client that sends and reads independently.</summary>
    private sealed class Connection : IDuplexPipe, IDisposable
    {
        private readonly TcpClient _socket;
        private readonly RespClient _reader;

        public Connection(int port)
        {
            _socket = new TcpClient(LocalClusterPlan.Host, port) { NoDelay = true };
            Input = PipeReader.Create(_socket.GetStream());
            _reader = new RespClient(this, _socket.Dispose);
        }

        public PipeReader Input { get; }

        public PipeWriter Output { get; } = PipeWriter.Create(Stream.Null);

        public int Unanswered { get; private set; }

        /// <summary>Returns the number of requests.</summary>
        public int Send(string[][] requests)
        {
            _socket.GetStream().Write([.. requests.SelectMany(request => RespClient.Request(request))]);
            Unanswered += requests.Length;
            return requests.Length;
        }

        public async Task<List<RespReply>> ReadAsync(int count, CancellationToken timeout)
        {
            List<RespReply> replies = [];
            for (; replies.Count < count; Unanswered--)
                replies.Add(await _reader.CallAsync(ReadOnlyMemory<byte>.Empty, timeout));

            return replies;
        }

        public void Dispose()
        {
            _reader.Dispose();
            _socket.Dispose();
        }
    }
}
