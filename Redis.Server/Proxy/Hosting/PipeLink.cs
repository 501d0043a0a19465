using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>
/// A link over a stream, with a pipe for its output. An idle link holds no buffer. The host's lock guards its state.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "Cancelling frees the timer of its token source.")]
internal sealed class PipeLink(ProxyHost host, Socket? socket) : ILink
{
    private const int ShortRead = 32 * 1024;
    private const int LongRead = 256 * 1024;
    private const int MinSegmentSize = 4 * 1024;
    private const int MaxSegmentSize = 64 * 1024;

    // A peer that sends without end gives up the thread after this many reads, because other links share it.
    private const int MaxReadsInARow = 16;

    // How long a closed link may take to send its output, and then to see the peer's end. Closing a socket with unread
    // input resets the connection, which can discard the last replies.
    private static readonly TimeSpan SendTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(5);

    // The client bounds the output. With the inline scheduler, a flush sends on the calling thread.
    private static readonly PipeOptions OutputOptions = new(readerScheduler: PipeScheduler.Inline,
        pauseWriterThreshold: 0, resumeWriterThreshold: 0, minimumSegmentSize: MinSegmentSize,
        useSynchronizationContext: false);

    private readonly Pipe _output = new(OutputOptions);
    private readonly CancellationTokenSource _disposal = new();
    private Socket? _socket = socket;
    private Stream? _stream;
    private TaskCompletionSource? _resumed;
    private volatile Exception? _connectFailure; // the first send can report it, and the input then merely ends
    private int _free; // in the segment that is being written
    private long _written;
    private long _flushed;
    private long _sent;
    private bool _hasOutputEnded;
    private bool _hasSentAll;
    private bool _hasInputEnded;

    /// <summary>Null once the link is closed.</summary>
    public ILinkHandler? Handler { get; set; }

    public long Unsent => _hasSentAll ? 0 : _written - Volatile.Read(ref _sent);

    public bool IsPaused
    {
        get => _resumed is not null;
        set
        {
            if (value)
            {
                _resumed ??= new TaskCompletionSource();
            }
            else if (_resumed is not null)
            {
                host.Thread.Post(_resumed.SetResult);
                _resumed = null;
            }
        }
    }

    public async Task ConnectAsync(NodeDialer dialer, string name, IPEndPoint address)
    {
        // The handler must not be called before the link is returned, and a handshake must not hold the lock.
        await host.Thread;
        Socket? connecting = null;
        try
        {
            connecting = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            Stream stream = await dialer.OpenAsync(connecting, name, address, _disposal.Token).ConfigureAwait(false);
            _socket = connecting;
            Start(stream);
        }
        catch (Exception exception)
        {
            connecting?.Dispose();
            OnInputEnded(exception);
        }
    }

    public void Start(Stream stream)
    {
        _stream = stream;
        _disposal.Token.UnsafeRegister(static stream => ((Stream)stream!).Dispose(), stream);
        _ = SendAsync(stream);
        _ = ReceiveAsync(stream);
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        if (_hasOutputEnded)
            return;

        while (!bytes.IsEmpty)
        {
            // Each segment is one send, so segments grow with the output that waits.
            long waiting = _written - _flushed + bytes.Length;
            Span<byte> space = _output.Writer.GetSpan(_free > 0 ? 0 : (int)Math.Min(4 * waiting, MaxSegmentSize));
            int count = Math.Min(space.Length, bytes.Length);
            bytes[..count].CopyTo(space);
            _output.Writer.Advance(count);
            _free = space.Length - count;
            _written += count;
            bytes = bytes[count..];
        }
    }

    public void Flush()
    {
        if (_hasOutputEnded || _flushed == _written)
            return;

        _flushed = _written;
        _free = 0;
        ValueTask<FlushResult> flush = _output.Writer.FlushAsync();
        _ = flush.IsCompleted ? flush.Result : throw new InvalidOperationException("The output has no backpressure.");
    }

    public void EndOutput()
    {
        if (_hasOutputEnded)
            return;

        _hasOutputEnded = true;
        _output.Writer.Complete();
    }

    public void Close()
    {
        Handler = null;
        IsPaused = false;
        _disposal.CancelAfter(SendTimeout);
        EndOutput();
        DisposeIfDone();
    }

    public void Abort()
    {
        Handler = null;
        IsPaused = false;
        try
        {
            _socket?.LingerState = new LingerOption(enable: true, seconds: 0);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // The connection has ended already.
        }

        _disposal.Cancel();
        EndOutput();
    }

    private void ReportEnd(Exception? failure)
    {
        const string advice = "if the other side has refused a certificate, its log says why";

        // OpenSSL's errors are CryptographicExceptions. In TLS 1.3, a node's alert arrives after the handshake.
        Exception? cause = failure?.GetBaseException();
        if (cause is CryptographicException)
            Handler?.OnTlsFailed($"TLS failed: {cause.Message}; {advice}");
        else if (failure is AuthenticationException)
            Handler?.OnTlsFailed($"TLS failed: {cause!.Message}");
        else
            Handler?.OnEnded(cause?.Message);
    }

    private void DisposeIfDone()
    {
        if (Handler is not null || !_hasSentAll)
            return;

        if (_hasInputEnded)
            _disposal.Cancel();
        else
            _disposal.CancelAfter(Linger);
    }

    private async Task ReceiveAsync(Stream stream)
    {
        int size = ShortRead;
        Exception? failure = null;
        try
        {
            for (int readsInARow = 0; ; readsInARow++)
            {
                // Waiting here takes no buffer.
                ValueTask<int> wait = stream.ReadAsync(Memory<byte>.Empty);
                readsInARow = wait.IsCompleted ? readsInARow : 0;
                _ = await wait.ConfigureAwait(false);
                byte[] buffer = ArrayPool<byte>.Shared.Rent(size);
                int count = await stream.ReadAsync(buffer).ConfigureAwait(false);
                Task? resumed = count == 0 ? null : Report(buffer.AsSpan(0, count));
                ArrayPool<byte>.Shared.Return(buffer);
                if (count == 0)
                    break;

                size = count < ShortRead ? ShortRead : LongRead;
                if (resumed is not null)
                    await resumed.ConfigureAwait(false);
                else if (readsInARow % MaxReadsInARow == MaxReadsInARow - 1)
                    await host.Thread;
            }
        }
        catch (Exception exception)
        {
            failure = exception;
        }

        if (host.IsInCore)
            await host.Thread;

        OnInputEnded(failure ?? _connectFailure);
    }

    /// <summary>Gives bytes to the handler, and returns the end of the pause if it has begun one.</summary>
    private Task? Report(ReadOnlySpan<byte> bytes)
    {
        using (host.Enter())
        {
            try
            {
                Handler?.OnReceived(bytes);
            }
            catch (Exception exception)
            {
                host.Logger.LogError(exception, "Internal error in the proxy");
                throw;
            }

            host.HastenStartup();
            return _resumed?.Task;
        }
    }

    private void OnInputEnded(Exception? failure)
    {
        using (host.Enter())
        {
            _hasInputEnded = true;
            _hasSentAll |= _stream is null;
            ReportEnd(failure);
            host.HastenStartup();
            DisposeIfDone();
        }
    }

    private async Task SendAsync(Stream stream)
    {
        host.CountSendingLink(1);
        Exception? failure = null;
        try
        {
            await CopyOutputAsync(stream).ConfigureAwait(false);
            if (stream is SslStream secure)
                await secure.ShutdownAsync().ConfigureAwait(false);

            _socket?.Shutdown(SocketShutdown.Send);
        }
        catch (Exception exception)
        {
            failure = exception;
            _connectFailure = _sent == 0 ? exception : null;
        }

        if (host.IsInCore)
            await host.Thread;

        host.CountSendingLink(-1);
        using (host.Enter())
        {
            EndOutput();
            _output.Reader.Complete();
            _hasSentAll = true;

            // An input that is still open reports the failure, after the replies that have arrived.
            if (failure is not null && _hasInputEnded)
                ReportEnd(failure);
            else
                Handler?.OnSent();

            DisposeIfDone();
        }
    }

    private async Task CopyOutputAsync(Stream stream)
    {
        while (true)
        {
            ReadResult result = await _output.Reader.ReadAsync().ConfigureAwait(false);
            foreach (ReadOnlyMemory<byte> segment in result.Buffer)
            {
                await stream.WriteAsync(segment).ConfigureAwait(false);
                Volatile.Write(ref _sent, _sent + segment.Length);
                if (!host.IsInCore)
                {
                    using (host.Enter())
                        Handler?.OnSent();
                }
            }

            _output.Reader.AdvanceTo(result.Buffer.End);
            if (result.IsCompleted)
                return;
        }
    }
}
