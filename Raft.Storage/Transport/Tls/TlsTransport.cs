using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;

namespace Raft.Storage.Links;

/// <summary>TLS over a TCP socket, after the handshake.</summary>
/// <remarks>
/// Both <see cref="Shutdown"/> and <see cref="Close"/> first send close_notify, which tells the peer that the stream
/// was not truncated. They skip it while a send is pending: TLS allows one write at a time, and a peer that does not
/// read must not keep the connection open. Closing disposes of the stream, whose native memory the garbage collector
/// does not see and would free much too late.
/// </remarks>
internal sealed class TlsTransport(SocketTransport socket, SslStream stream) : Transport
{
    // The most plaintext in one record (RFC 8446, section 5.1).
    private const int RecordBytes = 16 * 1024;

    private static readonly TimeSpan CloseNotifyTimeout = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly X509Certificate? _peerCertificate = stream.RemoteCertificate;

    // OpenSSL's buffer grows to the longest write and never shrinks. Accepted connections can be many, so they write
    // one record at a time.
    private readonly int _maxWriteBytes = stream.IsServer ? RecordBytes : int.MaxValue;
    private bool _isSending;
    private bool _isClosed; // for sending; set by Shutdown and ShutdownSend too
    private bool _isNotifying; // close_notify is being sent
    private bool _closesAfterNotify; // Close was called, so the socket is released after close_notify
    private volatile bool _stopsReceiving; // Shutdown was called, so receiving ends after close_notify

    public override PipeReader Input { get; } = CreateInput(stream);

    public override PipeWriter Output => field ??= CreateOutput(new DelegateStream(Stream.ReadAsync, SendAsync));

    public override EndPoint? Remote => socket.Remote;

    public override EndPoint? Local => socket.Local;

    public override long Handle => socket.Handle;

    public override bool IsEncrypted => true;

    public override bool HasPeerCertificate => _peerCertificate is not null;

    private SslStream Stream { get; } = stream;

    public override ValueTask SendAsync(ReadOnlyMemory<byte> bytes) => SendAsync(bytes, CancellationToken.None);

    /// <summary>Every write passes here, so that none overlaps or follows close_notify.</summary>
    private async ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_isClosed, this);
            _isSending = true;
        }

        try
        {
            for (; bytes.Length > _maxWriteBytes; bytes = bytes[_maxWriteBytes..])
                await Stream.WriteAsync(bytes[.._maxWriteBytes], cancellation).ConfigureAwait(false);

            await Stream.WriteAsync(bytes, cancellation).ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _isSending = false;
        }
    }

    public override void SetUserTimeout(TimeSpan timeout) => socket.SetUserTimeout(timeout);

    public override void Shutdown()
    {
        _stopsReceiving = true;
        if (!TryBeginCloseNotify(thenClose: false))
            socket.Shutdown();
    }

    public override void ShutdownSend()
    {
        if (!TryBeginCloseNotify(thenClose: false))
            socket.ShutdownSend();
    }

    public override void Close()
    {
        if (!TryBeginCloseNotify(thenClose: true))
            Release();
    }

    /// <summary>
    /// Closes the connection. A pending read or send fails, and SslStream keeps its handles and buffers until that
    /// operation has ended.
    /// </summary>
    private void Release()
    {
        socket.Close();
        Stream.Dispose();
        _peerCertificate?.Dispose();
    }

    /// <summary>
    /// Starts sending close_notify if possible. Returns true if a close_notify is in flight, from this call or an
    /// earlier one; <see cref="NotifyAsync"/> then shuts down or closes the socket. On false, the caller must do so
    /// itself.
    /// </summary>
    private bool TryBeginCloseNotify(bool thenClose)
    {
        lock (_lock)
        {
            bool canNotify = !_isClosed && !_isSending;
            _isClosed = true;
            _closesAfterNotify |= thenClose;
            if (!canNotify)
                return _isNotifying;

            _isNotifying = true;
        }

        _ = NotifyAsync();
        return true;
    }

    private async Task NotifyAsync()
    {
        try
        {
            await Stream.ShutdownAsync().WaitAsync(CloseNotifyTimeout).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException
            or InvalidOperationException or TimeoutException or NotSupportedException)
        {
            // The peer is gone or does not read.
        }
        finally
        {
            socket.ShutdownSend();
            bool closes;
            lock (_lock)
            {
                _isNotifying = false;
                closes = _closesAfterNotify;
            }

            if (closes || _stopsReceiving)
                socket.Shutdown();

            if (closes)
                Release();
        }
    }
}
