using System.Buffers;
using System.Text;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>A client's connection to one node. Commands are lines as redis-cli takes them.</summary>
internal sealed class SimulatedClient : IDisposable
{
    private readonly SimulatedCluster _cluster;
    private readonly Queue<Reply> _replies = [];
    private readonly ArrayBufferWriter<byte> _input = new(4096);
    private int _parsed;
    private TaskCompletionSource? _readingResumed;

    public SimulatedClient(SimulatedCluster cluster, SimulatedNode node)
    {
        (_cluster, Node) = (cluster, node);
        Socket = cluster.Network.TryConnect(null, node.Id);
        IsClosed = Socket is null;
        Received = _replies.Enqueue;
        if (Socket is not null)
            cluster.Scheduler.After(TimeSpan.Zero, null, () => _ = ReceiveAsync(Socket));
    }

    public SimulatedNode Node { get; }

    /// <summary>Null if the connection was refused.</summary>
    public SimulatedSocket? Socket { get; }

    /// <summary>Whether the connection was refused or has ended.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>Whether it ended with a reset, which discards unread replies.</summary>
    public bool WasReset { get; private set; }

    /// <summary>Replies and pushes that have arrived and were not read.</summary>
    public int Available => _replies.Count;

    /// <summary>Takes each reply and push as it arrives. By default they are kept for <see cref="Read"/>.</summary>
    public Action<Reply> Received { get; set; }

    /// <summary>Called when the node has ended the connection.</summary>
    public Action? Ended { get; set; }

    /// <summary>A reply in one line: <c>OK</c>, <c>-ERR text</c>, <c>5</c>, <c>nil</c>, <c>[a, [b, c]]</c>.</summary>
    public static string Format(Reply reply) => reply.IsNull ? "nil" : reply.Kind switch
    {
        '-' => $"-{reply.AsString}",
        '*' or '~' or '>' or '%' => $"[{string.Join(", ", reply.Elements.Select(Format))}]",
        _ => reply.AsString,
    };

    /// <summary>Sends commands in one segment. No time passes.</summary>
    public void Send(params IEnumerable<string> lines) => Send(lines.Select(Request.Parse));

    /// <inheritdoc cref="Send(IEnumerable{string})"/>
    public void Send(params IEnumerable<Request> requests)
    {
        using RespWriter writer = new();
        foreach (Request request in requests)
            request.WriteTo(writer);

        SendBytes(writer.Written.ToArray());
    }

    public void SendBytes(ReadOnlyMemory<byte> bytes)
    {
        if (_cluster.Settings.Trace is not null)
            _cluster.Trace($"{this} > {Encoding.Latin1.GetString(bytes.Span).ReplaceLineEndings(" ")}");

        if (Socket is { IsClosed: false })
            _ = Socket.SendAsync(bytes).AsTask();
    }

    /// <summary>Lets time pass until the next reply or push has arrived.</summary>
    /// <exception cref="SimulationException">None comes, or the connection ends.</exception>
    public Reply ReadReply(TimeSpan? limit = null)
    {
        _cluster.RunUntil(() => _replies.Count > 0 || IsClosed, limit, "a reply has arrived");
        return _replies.TryDequeue(out Reply? reply)
            ? reply : throw new SimulationException("closed", $"node {Node.Id} has ended the connection");
    }

    /// <summary><see cref="ReadReply"/>, in the form of <see cref="Format"/>.</summary>
    public string Read(TimeSpan? limit = null) => Format(ReadReply(limit));

    /// <summary>Sends a command and reads a reply.</summary>
    public string Call(string line)
    {
        Send(line);
        return Read();
    }

    /// <summary>Sends commands in one segment and reads as many replies.</summary>
    public string[] Pipeline(params string[] lines)
    {
        Send(lines);
        return [.. lines.Select(_ => Read())];
    }

    /// <summary>Stops reading from the socket after the read under way, or resumes.</summary>
    public void PauseReading(bool isPaused = true)
    {
        if (isPaused)
        {
            _readingResumed ??= new TaskCompletionSource();
        }
        else if (_readingResumed is { } resumed)
        {
            _readingResumed = null;
            _cluster.Scheduler.After(TimeSpan.Zero, null, resumed.SetResult);
        }
    }

    /// <summary>Closes the connection. The node notices as time passes.</summary>
    public void Dispose()
    {
        if (!IsClosed)
            _cluster.Trace($"{this} closes");

        IsClosed = true;
        Socket?.Close();
    }

    public override string ToString() => $"c{Socket?.Peer.Handle - 10_000}@n{Node.Id}";

    /// <summary>Nobody awaits this task, so it reports a broken rule to the scheduler.</summary>
    private async Task ReceiveAsync(SimulatedSocket socket)
    {
        try
        {
            await ReceiveUntilEndAsync(socket).ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            _cluster.Scheduler.Fail(exception);
        }
    }

    private async Task ReceiveUntilEndAsync(SimulatedSocket socket)
    {
        try
        {
            while (await socket.ReceiveAsync(_input.GetMemory(2048)).ConfigureAwait(false) is > 0 and int count)
            {
                _input.Advance(count);
                ParseReplies();
                if (_readingResumed is { } resumed)
                    await resumed.Task.ConfigureAwait(false);
            }
        }
        catch (IOException)
        {
            WasReset = true;
        }

        if (!IsClosed)
        {
            Dispose();
            Ended?.Invoke();
        }
    }

    private void ParseReplies()
    {
        while (!IsClosed && Reply.TryRead(_input.WrittenSpan[_parsed..], out int length) is { } reply)
        {
            _parsed += length;
            if (_cluster.Settings.Trace is not null)
                _cluster.Trace($"{this} < {Format(reply)}");

            Received(reply);
        }

        if (_parsed == _input.WrittenCount)
        {
            _input.ResetWrittenCount();
            _parsed = 0;
        }
    }
}
