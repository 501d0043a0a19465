using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;

namespace Raft.Storage.Links;

/// <summary>
/// A connection over a TCP or Unix socket, using System.IO.Pipelines. It works on every operating system, and is the
/// base class of the TLS transport.
/// </summary>
internal class SocketTransport : Transport
{
    private readonly Socket _socket;

    public SocketTransport(Socket socket)
        : this(socket, new NetworkStream(socket, ownsSocket: false))
    {
    }

    protected SocketTransport(Socket socket, Stream stream)
    {
        _socket = socket;
        (Input, Output) = (CreateInput(stream), CreateOutput(stream));
        (Remote, Local) = EndPointsOf(socket);
        Handle = socket.SafeHandle.DangerousGetHandle();
    }

    public override PipeReader Input { get; }

    public override PipeWriter Output { get; }

    public override EndPoint? Remote { get; }

    public override EndPoint? Local { get; }

    public override long Handle { get; }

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

    /// <inheritdoc cref="Transport.SetUserTimeout"/>
    public static void SetUserTimeout(Socket socket, TimeSpan timeout)
    {
        const int protocolTcp = 6;
        const int userTimeout = 18; // TCP_USER_TIMEOUT, tcp(7)
        if (socket.AddressFamily == AddressFamily.Unix)
            return;

        // The connection between two followers is idle, so only keep-alive probes can detect its failure.
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        if (OperatingSystem.IsLinux())
            socket.SetRawSocketOption(protocolTcp, userTimeout, BitConverter.GetBytes((int)timeout.TotalMilliseconds));
    }

    /// <inheritdoc cref="Transport.Shutdown"/>
    public static void Shutdown(Socket socket, SocketShutdown how = SocketShutdown.Both)
    {
        try
        {
            socket.Shutdown(how);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // One side has already closed the connection.
        }
    }

    public override void SetUserTimeout(TimeSpan timeout) => SetUserTimeout(_socket, timeout);

    public override void Shutdown() => Shutdown(_socket);

    public override void ShutdownSend() => Shutdown(_socket, SocketShutdown.Send);

    public override void Close() => _socket.Dispose();
}
