using System.Globalization;
using System.Net.Sockets;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>
/// A client that changes keys of all types until it is stopped, also by scripts, transactions, random choices and times
/// to live.
/// </summary>
internal sealed class MixedLoad : IAsyncDisposable
{
    private const int Keys = 50;

    // For keys with a time to live: chosen so that none is about to expire when the load has ended.
    private const int LongestLife = 60;

    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(1);

    private const string Script =
        "redis.call('set', KEYS[1], redis.call('time')[2]); return redis.call('sadd', KEYS[2], math.random(1000))";

    private readonly Func<Task<TestClient>> _connect;
    private readonly TimeSpan _pause;
    private readonly Random _random = new(7);
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _running;
    private long _written;

    /// <param name="connect">Connects to the server that accepts writes; called again when a connection closes.</param>
    /// <param name="pause">The pause between batches of 20.</param>
    public MixedLoad(Func<Task<TestClient>> connect, TimeSpan pause = default)
    {
        _connect = connect;
        _pause = pause > ShortestPause ? pause : ShortestPause;
        _running = Task.Run(RunAsync);
    }

    /// <summary>Writes answered so far.</summary>
    public long Written => Volatile.Read(ref _written);

    /// <summary>Waits until the given number of further writes is answered.</summary>
    public Task ProgressAsync(int writes)
    {
        long goal = Written + writes;
        return Eventually.TrueAsync($"{writes} more writes",
            () => Task.FromResult(Written >= goal));
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
        await Task.Delay(LongestLife);
    }

    private async Task RunAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                using TestClient client = await _connect();
                while (!_stop.IsCancellationRequested)
                {
                    Request[] requests = [.. Enumerable.Range(0, 20).SelectMany(_ => Next())];
                    Reply[] replies = await client.PipelineAsync(requests);
                    Interlocked.Add(ref _written, replies.Count(static reply => reply.Kind != '-'));
                    await Task.Delay(_pause);
                }
            }
            catch (Exception exception) when (exception is IOException or SocketException or TimeoutException
                or OperationCanceledException)
            {
                // The server that accepted writes is gone; the next connection finds another.
            }
        }
    }

    private Request[] Next()
    {
        string key = _random.Next(Keys).ToString(CultureInfo.InvariantCulture),
            value = _random.Next(1000).ToString(CultureInfo.InvariantCulture);
        return _random.Next(20) switch
        {
            0 => [new("SET", $"s{key}", value, "PX", $"{_random.Next(5, LongestLife)}")],
            1 => [new("INCR", $"n{key}")],
            2 => [new("RPUSH", $"l{key}", value, "x")],
            3 => [new("LPOP", $"l{key}")],
            4 => [new("SADD", $"u{key}", value, key)],
            5 => [new("SPOP", $"u{key}")],
            6 => [new("ZADD", $"z{key}", value, $"m{value}")],
            7 => [new("ZPOPMIN", $"z{key}")],
            8 => [new("HINCRBYFLOAT", $"h{key}", $"f{value}", "0.1")],
            9 => [new("XADD", $"x{key}", "MAXLEN", "~", "100", "*", "f", value)],
            10 => [new("XGROUP", "CREATE", $"x{key}", "g", "0", "MKSTREAM"),
                new("XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", $"x{key}", ">")],
            11 => [new("MULTI"), new("INCR", "total"), new("RPUSH", "order", value),
                new("LTRIM", "order", "-100", "-1"), new("EXEC")],
            12 => [new("EVAL", Script, "2", $"t{key}", $"u{key}")],
            13 => [new("EXPIRE", $"n{key}", "1000")],
            14 => [new("GETEX", $"t{key}", "EX", "500")],
            15 => [new("SETRANGE", $"r{key}", value, "abc")],
            16 => [new("BLMOVE", $"l{key}", $"l{value[0]}", "LEFT", "RIGHT", "0.001")],
            17 => [new("PFADD", $"p{key}", value)],
            18 => [new("SORT", $"u{key}", "STORE", $"sorted{key}")],
            _ => [new("DEL", $"n{key}", $"r{value[0]}")],
        };
    }
}
