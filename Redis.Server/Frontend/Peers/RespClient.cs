using System.Buffers;
using System.Globalization;
using System.IO.Pipelines;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>A reply as a client sees it.</summary>
/// <param name="Text">Of a string, a number or an error; empty for null.</param>
/// <param name="Items">Of an array.</param>
/// <param name="IsError">Whether the request was refused.</param>
internal sealed record RespReply(string Text, IReadOnlyList<RespReply> Items, bool IsError)
{
    /// <summary>The address that MOVED says to ask instead; null: it is another reply.</summary>
    public string? MovedTo =>
        IsError && Text.StartsWith("MOVED ", StringComparison.Ordinal) ? Text.Split(' ')[^1] : null;

    /// <summary>Whether that node does not lead, or not yet: nothing was done, and another one may do it.</summary>
    public bool IsOfNonLeader => IsError && (Text == "ERR not leader"
        || Text.Split(' ')[0] is "MOVED" or "CLUSTERDOWN" or "TRYAGAIN" or "LOADING" or "NOTLEADER");

    /// <summary>Whether the node does not know what has become of the request.</summary>
    public bool IsInDoubt => IsError && Text.StartsWith("TIMEOUT", StringComparison.Ordinal);

    public override string ToString() => Items.Count > 0 ? string.Join(' ', Items) : Text;
}

/// <summary>
/// A client of another node, for a node's own questions and for operators' tools: one request at a time.
/// </summary>
internal sealed class RespClient(Transport transport) : IDisposable
{
    private const int Room = 64 * 1024;

    // Whoever reads is also who fills it: nothing may wait until there is room.
    private readonly Pipe _input = new(new PipeOptions(pauseWriterThreshold: 0));

    /// <summary>How long <see cref="Call"/> waits for a reply.</summary>
    public TimeSpan Patience { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>Connects while the thread waits, as in a tool that has nothing else to do.</summary>
    /// <param name="host">Name or address.</param>
    /// <param name="port">Where it listens.</param>
    /// <param name="timeout">For the connection, and for each reply.</param>
    /// <param name="tls">What to show, and whom to trust; null: plain TCP.</param>
    /// <exception cref="IOException">There is no connection, or not in time.</exception>
    public static RespClient Open(string host, int port, TimeSpan timeout, SslClientAuthenticationOptions? tls = null)
    {
        try
        {
            return new RespClient(
                Dialing.ConnectAsync(host, port, timeout, tls, CancellationToken.None, isApart: true)
                    .GetAwaiter().GetResult())
            {
                Patience = timeout,
            };
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            throw new IOException($"cannot connect to {host}:{port}: {exception.Message}", exception);
        }
    }

    /// <summary>A command as it is sent.</summary>
    public static byte[] Request(params IReadOnlyList<string> words)
    {
        using RespWriter request = new();
        request.ArrayHeader(words.Count);
        foreach (string word in words)
            request.BulkString(word);

        return request.Written.ToArray();
    }

    /// <summary>As <see cref="CallAsync(ReadOnlyMemory{byte}, CancellationToken)"/>, while the thread waits.</summary>
    public RespReply Call(params IReadOnlyList<string> words) => Call(Request(words));

    /// <inheritdoc cref="Call(IReadOnlyList{string})"/>
    public RespReply Call(ReadOnlyMemory<byte> request)
    {
        using CancellationTokenSource limit = new(Patience);
        return CallAsync(request, limit.Token).GetAwaiter().GetResult();
    }

    /// <summary>
    /// Sends a request that is answered with a file, as SYNC is. The thread waits while the other side shows by empty
    /// lines that it makes one, and gives up when it is silent for <see cref="Patience"/>.
    /// </summary>
    /// <returns>The file, to be read to its end before this client is of use again.</returns>
    /// <exception cref="IOException">There is none; the message says why.</exception>
    public ReplyFile CallForFile(params IReadOnlyList<string> words)
    {
        transport.SendAsync(Request(words)).AsTask().GetAwaiter().GetResult();
        while (true)
        {
            if (_input.Reader.TryRead(out ReadResult result))
            {
                SequenceReader<byte> reader = new(result.Buffer);
                reader.AdvancePast((byte)'\n');
                if (reader.TryReadTo(out ReadOnlySequence<byte> line, "\r\n"u8))
                {
                    string announced = Encoding.UTF8.GetString(line);
                    _input.Reader.AdvanceTo(reader.Position);
                    return announced[0] == '$' && long.TryParse(announced.AsSpan(1), NumberStyles.None,
                        CultureInfo.InvariantCulture, out long length)
                        ? new ReplyFile(this, length)
                        : throw new IOException(announced.TrimStart('-'));
                }

                _input.Reader.AdvanceTo(result.Buffer.Start);
            }

            Fill();
        }
    }

    /// <summary>Some of the bytes that have come, once there are some.</summary>
    internal int Read(Span<byte> buffer)
    {
        ReadResult result;
        while (!_input.Reader.TryRead(out result))
            Fill();

        ReadOnlySpan<byte> first = result.Buffer.FirstSpan;
        int count = Math.Min(first.Length, buffer.Length);
        first[..count].CopyTo(buffer);
        _input.Reader.AdvanceTo(result.Buffer.GetPosition(count));
        return count;
    }

    /// <inheritdoc cref="CallAsync(ReadOnlyMemory{byte}, CancellationToken)"/>
    public Task<RespReply> CallAsync(IReadOnlyList<string> words, CancellationToken cancellation) =>
        CallAsync(Request(words), cancellation);

    /// <summary>Sends a request and waits for its reply, which may be an error reply.</summary>
    /// <exception cref="IOException">There is none, for whatever reason; the connection is of no use any
    /// more.</exception>
    public async Task<RespReply> CallAsync(ReadOnlyMemory<byte> request, CancellationToken cancellation)
    {
        using CancellationTokenRegistration closing = cancellation.Register(transport.Close);
        try
        {
            await transport.SendAsync(request).ConfigureAwait(false);
            return await ReadReplyAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            throw new IOException(
                cancellation.IsCancellationRequested ? "no answer in time" : exception.Message, exception);
        }
    }

    public void Dispose() => transport.Close();

    private async Task<RespReply> ReadReplyAsync()
    {
        string line = await ReadLineAsync().ConfigureAwait(false);
        string rest = line[1..];
        switch (line[0])
        {
            case '+' or ':' or ',' or '#' or '(' or '_':
                return new RespReply(rest, [], false);
            case '-':
                return new RespReply(rest, [], true);
            case '$' or '=':
                int length = ParseLength(rest);
                return new RespReply(length < 0 ? "" : await ReadBulkAsync(length).ConfigureAwait(false), [], false);
            case '*' or '%' or '~' or '>':
                int count = ParseLength(rest) * (line[0] == '%' ? 2 : 1);
                List<RespReply> items = [];
                for (int i = 0; i < count; i++)
                    items.Add(await ReadReplyAsync().ConfigureAwait(false));

                return new RespReply("", items, false);
            default:
                throw new IOException($"not a RESP reply: '{line}'");
        }
    }

    private static int ParseLength(string text) =>
        int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int length)
        ? length
        : throw new IOException($"not a RESP length: '{text}'");

    private async Task<string> ReadLineAsync()
    {
        while (true)
        {
            if (_input.Reader.TryRead(out ReadResult result))
            {
                if (TryTakeLine(result.Buffer, out string? line))
                    return line.Length > 0 ? line : throw new IOException("an empty RESP reply");

                _input.Reader.AdvanceTo(result.Buffer.Start);
            }

            await FillAsync().ConfigureAwait(false);
        }
    }

    private bool TryTakeLine(ReadOnlySequence<byte> buffer, out string line)
    {
        SequenceReader<byte> reader = new(buffer);
        bool found = reader.TryReadTo(out ReadOnlySequence<byte> bytes, "\r\n"u8);
        line = found ? Encoding.UTF8.GetString(bytes) : "";
        if (found)
            _input.Reader.AdvanceTo(reader.Position);

        return found;
    }

    private async Task<string> ReadBulkAsync(int length)
    {
        while (true)
        {
            if (_input.Reader.TryRead(out ReadResult result))
            {
                if (result.Buffer.Length >= length + 2)
                {
                    string text = Encoding.UTF8.GetString(result.Buffer.Slice(0, length));
                    _input.Reader.AdvanceTo(result.Buffer.GetPosition(length + 2));
                    return text;
                }

                _input.Reader.AdvanceTo(result.Buffer.Start);
            }

            await FillAsync().ConfigureAwait(false);
        }
    }

    private void Fill()
    {
        try
        {
            FillAsync().WaitAsync(Patience).GetAwaiter().GetResult();
        }
        catch (Exception exception) when (exception is TimeoutException or SocketException or ObjectDisposedException)
        {
            transport.Close();
            throw new IOException(exception is TimeoutException ? "it is silent" : exception.Message, exception);
        }
    }

    private async Task FillAsync()
    {
        int received = await transport.ReceiveAsync(_input.Writer.GetMemory(Room)).ConfigureAwait(false);
        if (received == 0)
            throw new IOException("the connection was closed");

        _input.Writer.Advance(received);
        _ = await _input.Writer.FlushAsync().ConfigureAwait(false);
    }
}
