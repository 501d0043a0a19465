using System.Buffers;
using System.Globalization;
using System.IO.Pipelines;
using System.Net.Sockets;
using System.Text;

namespace Redis.Server.Protocol;

/// <summary>A minimal RESP client, for requests between nodes and for the tools. One request at a time.</summary>
/// <param name="pipe">The connection.</param>
/// <param name="close">Closes the connection, and makes pending reads and writes fail. Must be thread-safe.</param>
internal sealed class RespClient(IDuplexPipe pipe, Action close) : IDisposable
{
    /// <summary>How long the blocking methods wait for a reply.</summary>
    public TimeSpan ReplyTimeout { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>How the blocking methods wait for a task to end; false after the timeout.</summary>
    public Func<Task, TimeSpan, bool> TryWait { get; init; } =
        static (task, timeout) => Task.WaitAny([task], timeout) == 0;

    public static byte[] Request(params IReadOnlyList<string> words)
    {
        using RespWriter request = new();
        request.ArrayHeader(words.Count);
        foreach (string word in words)
            request.BulkString(word);

        return request.Written.ToArray();
    }

    /// <summary>The blocking form of <see cref="CallAsync(ReadOnlyMemory{byte}, CancellationToken)"/>.</summary>
    public RespReply Call(params IReadOnlyList<string> words) => Call(Request(words));

    /// <inheritdoc cref="Call(IReadOnlyList{string})"/>
    public RespReply Call(ReadOnlyMemory<byte> request)
    {
        using CancellationTokenSource timeout = new();
        Task<RespReply> call = CallAsync(request, timeout.Token);
        if (!TryWait(call, ReplyTimeout))
        {
            timeout.Cancel(); // closes the connection, which ends the call
            _ = TryWait(call, Timeout.InfiniteTimeSpan);
        }

        return call.GetAwaiter().GetResult();
    }

    /// <inheritdoc cref="CallAsync(ReadOnlyMemory{byte}, CancellationToken)"/>
    public Task<RespReply> CallAsync(IReadOnlyList<string> words, CancellationToken cancellation) =>
        CallAsync(Request(words), cancellation);

    /// <summary>Sends a request and returns its reply, which may be an error reply.</summary>
    /// <exception cref="IOException">No reply arrived. The client cannot be used again.</exception>
    public async Task<RespReply> CallAsync(ReadOnlyMemory<byte> request, CancellationToken cancellation)
    {
        using CancellationTokenRegistration closing = cancellation.Register(close);
        try
        {
            await pipe.Output.WriteAsync(request, CancellationToken.None).ConfigureAwait(false);
            return await ReadReplyAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (IsConnectionFailure(exception))
        {
            throw new IOException(
                cancellation.IsCancellationRequested ? "no answer in time" : ReasonOf(exception), exception);
        }
    }

    /// <summary>
    /// Sends a request whose reply is a file, such as SYNC, and blocks until the file starts. The server sends empty
    /// lines while it prepares the file, and each of them restarts the timeout.
    /// </summary>
    /// <returns>The file, which must be read to its end before the next request.</returns>
    /// <exception cref="IOException">The server refused, or the connection failed.</exception>
    public ReplyFile CallForFile(params IReadOnlyList<string> words)
    {
        Wait(pipe.Output.WriteAsync(Request(words)));
        while (true)
        {
            ReadResult result = Wait(pipe.Input.ReadAsync());
            SequenceReader<byte> reader = new(result.Buffer);
            reader.AdvancePast((byte)'\n');
            if (TryTakeLine(result, reader.Position) is not { } header)
                continue;

            if (header is ['$', .. var digits]
                && long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long length))
            {
                return new ReplyFile(this, length);
            }

            throw new IOException(header.TrimStart('-'));
        }
    }

    public void Dispose() => close();

    /// <summary>Blocks until raw bytes are available, and copies at least one.</summary>
    internal int Read(Span<byte> buffer)
    {
        ReadOnlySequence<byte> available = Wait(pipe.Input.ReadAsync()).Buffer;
        if (available.IsEmpty)
            throw Closed();

        ReadOnlySequence<byte> taken = available.Slice(0, Math.Min(available.Length, buffer.Length));
        int count = (int)taken.Length;
        taken.CopyTo(buffer);
        pipe.Input.AdvanceTo(taken.End);
        return count;
    }

    private static bool IsConnectionFailure(Exception exception) =>
        exception is IOException or SocketException or ObjectDisposedException;

    /// <summary>The socket's own error message, if there is one. A stream wraps it in a longer message.</summary>
    private static string ReasonOf(Exception exception) =>
        (exception.InnerException as SocketException ?? exception).Message;

    private static IOException Closed() => new("the connection was closed");

    private static int ParseLength(string text) =>
        int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int length)
        ? length
        : throw new IOException($"not a RESP length: '{text}'");

    private async Task<RespReply> ReadReplyAsync()
    {
        string line = await ReadLineAsync().ConfigureAwait(false);
        string rest = line[1..];
        switch (line[0])
        {
            case '+' or ':' or ',' or '#' or '(' or '_': // simple string, integer, double, boolean, big number, null
                return new RespReply(rest, [], IsError: false);
            case '-':
                return new RespReply(rest, [], IsError: true);
            case '$' or '=': // bulk string, verbatim string
                int length = ParseLength(rest);
                string text = length < 0 ? "" : await ReadBulkAsync(length).ConfigureAwait(false);
                return new RespReply(text, [], IsError: false);
            case '*' or '%' or '~' or '>': // array, map, set, push
                int count = ParseLength(rest) * (line[0] == '%' ? 2 : 1);
                List<RespReply> items = [];
                for (int i = 0; i < count; i++)
                    items.Add(await ReadReplyAsync().ConfigureAwait(false));

                return new RespReply("", items, IsError: false);
            default:
                throw new IOException($"not a RESP reply: '{line}'");
        }
    }

    private async Task<string> ReadLineAsync()
    {
        while (true)
        {
            ReadResult result = await pipe.Input.ReadAsync().ConfigureAwait(false);
            if (TryTakeLine(result, result.Buffer.Start) is { } line)
                return line.Length > 0 ? line : throw new IOException("an empty RESP reply");
        }
    }

    /// <summary>Consumes the line at <paramref name="start"/>; null if more input is needed.</summary>
    private string? TryTakeLine(in ReadResult result, SequencePosition start)
    {
        SequenceReader<byte> reader = new(result.Buffer.Slice(start));
        if (!reader.TryReadTo(out ReadOnlySequence<byte> bytes, "\r\n"u8))
        {
            pipe.Input.AdvanceTo(start, result.Buffer.End);
            return result.IsCompleted ? throw Closed() : null;
        }

        string line = Encoding.UTF8.GetString(bytes);
        pipe.Input.AdvanceTo(reader.Position);
        return line;
    }

    private async Task<string> ReadBulkAsync(int length)
    {
        long lengthWithCrLf = length + 2L;
        while (true)
        {
            ReadResult result = await pipe.Input.ReadAsync().ConfigureAwait(false);
            if (result.Buffer.Length >= lengthWithCrLf)
            {
                string text = Encoding.UTF8.GetString(result.Buffer.Slice(0, length));
                pipe.Input.AdvanceTo(result.Buffer.GetPosition(lengthWithCrLf));
                return text;
            }

            pipe.Input.AdvanceTo(result.Buffer.Start, result.Buffer.End);
            if (result.IsCompleted)
                throw Closed();
        }
    }

    private T Wait<T>(ValueTask<T> operation)
    {
        try
        {
            if (operation.IsCompletedSuccessfully)
                return operation.Result;

            Task<T> task = operation.AsTask();
            return TryWait(task, ReplyTimeout) ? task.GetAwaiter().GetResult() : throw new TimeoutException();
        }
        catch (Exception exception) when (exception is TimeoutException || IsConnectionFailure(exception))
        {
            close();
            throw new IOException(exception is TimeoutException ? "it is silent" : ReasonOf(exception), exception);
        }
    }
}
