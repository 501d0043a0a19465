using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using System.Text;

namespace Benchmarks.Measuring;

/// <summary>Pipelined clients of one server. They share one thread, to leave the processors to the server.</summary>
internal sealed class PipelinedLoad : IDisposable
{
    private readonly int _pipeline;
    private readonly Socket[] _clients;
    private readonly int[] _awaited;
    private readonly byte[] _replies = new byte[256 * 1024];

    public PipelinedLoad(int port, int clients, int pipeline)
    {
        _pipeline = pipeline;
        _awaited = new int[clients];
        _clients = [.. Enumerable.Range(0, clients)
            .Select(_ => new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true })];
        foreach (Socket client in _clients)
            client.Connect("127.0.0.1", port);
    }

    /// <summary>Sends requests round-robin over the clients, and returns the requests per second.</summary>
    /// <param name="count">The number of requests.</param>
    /// <param name="lines">Lines of each reply.</param>
    /// <param name="request">Returns the arguments of the request with a given number.</param>
    /// <exception cref="IOException">A request was refused.</exception>
    public double Run(int count, int lines, Func<int, string[]> request)
    {
        byte[][] batches =
            [.. Enumerable.Range(0, count).Chunk(_pipeline).Select(numbers => Encode(numbers.Select(request)))];
        long started = Stopwatch.GetTimestamp();
        for (int i = 0; i < batches.Length; i++)
            Send(i % _clients.Length, batches[i], lines * Math.Min(_pipeline, count - i * _pipeline));

        return count / Finish(started);
    }

    /// <summary>Sends batches round-robin for a time, and returns the batches per second.</summary>
    /// <param name="duration">How long to send.</param>
    /// <param name="lines">Lines of the replies to a batch.</param>
    /// <param name="next">Returns the bytes of the next batch, and may reuse them for the one after.</param>
    /// <exception cref="IOException">A request was refused.</exception>
    public double RunFor(TimeSpan duration, int lines, Func<byte[]> next)
    {
        long started = Stopwatch.GetTimestamp();
        int sent = 0;
        for (; Stopwatch.GetElapsedTime(started) < duration; sent++)
            Send(sent % _clients.Length, next(), lines);

        return sent / Finish(started);
    }

    /// <summary>Waits until each client has got this many lines of messages.</summary>
    public void AwaitPushes(int lines)
    {
        Array.Fill(_awaited, lines);
        _ = Finish(Stopwatch.GetTimestamp());
    }

    public void Dispose()
    {
        foreach (Socket client in _clients)
            client.Dispose();
    }

    private void Send(int client, byte[] batch, int lines)
    {
        Await(client);
        _clients[client].Send(batch);
        _awaited[client] = lines;
    }

    /// <summary>Waits for the last replies, and returns the seconds since <paramref name="started"/>.</summary>
    private double Finish(long started)
    {
        for (int client = 0; client < _clients.Length; client++)
            Await(client);
        return Stopwatch.GetElapsedTime(started).TotalSeconds;
    }

    private void Await(int client)
    {
        while (_awaited[client] > 0)
        {
            ReadOnlySpan<byte> replies = _replies.AsSpan(0, _clients[client].Receive(_replies));
            if (replies.IsEmpty || replies[0] == '-' || replies.IndexOf("\n-"u8) >= 0)
                throw new IOException($"a request was answered '{Encoding.ASCII.GetString(replies)}'");
            _awaited[client] -= replies.Count((byte)'\n');
        }
    }

    private static byte[] Encode(IEnumerable<string[]> requests)
    {
        StringBuilder text = new();
        foreach (string[] words in requests)
        {
            text.Append(CultureInfo.InvariantCulture, $"*{words.Length}\r\n");
            foreach (string word in words)
                text.Append(CultureInfo.InvariantCulture, $"${word.Length}\r\n{word}\r\n");
        }

        return Encoding.ASCII.GetBytes(text.ToString());
    }
}
