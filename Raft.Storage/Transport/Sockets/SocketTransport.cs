using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Links;

/// <summary>
/// A connection over a TCP or Unix socket, using System.IO.Pipelines and the runtime's socket operations. It works on
/// every operating system.
/// </summary>
internal class SocketTransport : Transport
{
    private readonly Socket _socket;
    private readonly SocketLoop? _loop;

    /// <param name="socket">The connected socket.</param>
    /// <param name="loop">The loop on which reads continue, in batches; null to continue where they complete.</param>
    public SocketTransport(Socket socket, SocketLoop? loop = null)
    {
        _socket = socket;
        _loop = loop;
        (Remote, Local) = EndPointsOf(socket);
        Handle = socket.SafeHandle.DangerousGetHandle();
    }

    public override PipeReader Input => field ??= CreateInput(new DelegateStream(ReceiveAsync, SendAsync));

    public override PipeWriter Output => field ??= CreateOutput(new DelegateStream(ReceiveAsync, SendAsync));

    public override EndPoint? Remote { get; }

    public override EndPoint? Local { get; }

    public override long Handle { get; }

    private NetworkStream Network => field ??= new NetworkStream(_socket, ownsSocket: false);

    /// <summary>The addresses of a socket. They may be unknown if the peer has already reset the connection.</summary>
    public static (EndPoint? Remote, EndPoint? Local) EndPointsOf(Socket socket)
    {
        EndPoint? local = null;
        try
        {
            local = socket.LocalEndPoint;
            return (socket.RemoteEndPoint, local);
        }
        catch (SocketException)
        {
            return (null, local);
        }
    }

    /// <summary>
    /// Waits for bytes and returns their number; 0 at the end of the stream. With an empty buffer, it only waits.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public virtual async ValueTask<int> ReceiveAsync(Memory<byte> buffer, CancellationToken cancellation = default)
    {
        ValueTask<int> receiving = Network.ReadAsync(buffer, cancellation);
        bool waits = !receiving.IsCompleted;
        int received = await receiving.ConfigureAwait(false);

        // Awaiting Completions moves the caller to the loop's thread.
        if (waits && _loop is not null)
            await _loop.Completions;

        return received;
    }

    public sealed override ValueTask SendAsync(ReadOnlyMemory<byte> bytes) => SendAsync(bytes, CancellationToken.None);

    /// <summary>Sends all of the bytes.</summary>
    public virtual ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation) =>
        Network.WriteAsync(bytes, cancellation);

    public override void SetUserTimeout(TimeSpan timeout)
    {
        const int tcp = 6;
        const int userTimeout = 18; // TCP_USER_TIMEOUT, tcp(7)
        if (_socket.AddressFamily == AddressFamily.Unix)
            return;

        // The connection between two followers is idle, so only keep-alive probes can detect its failure.
        _socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        if (OperatingSystem.IsLinux())
            _socket.SetRawSocketOption(tcp, userTimeout, BitConverter.GetBytes((int)timeout.TotalMilliseconds));
    }

    public override void Shutdown() => Shutdown(SocketShutdown.Both);

    public override void ShutdownSend() => Shutdown(SocketShutdown.Send);

    public override void Close() => _socket.Dispose();

    private void Shutdown(SocketShutdown how)
    {
        try
        {
            _socket.Shutdown(how);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // One side has already closed the connection.
        }
    }
}
