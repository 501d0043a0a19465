using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>Serves an incoming connection until it ends.</summary>
/// <param name="remote">The remote address, for log messages.</param>
/// <param name="open">Finishes opening the connection, which may include a TLS handshake.</param>
internal delegate Task ConnectionHandler(string remote, Func<CancellationToken, Task<Transport>> open);

/// <summary>Opens the connections of one node: over TCP, or over a <see cref="RaftTransport"/>.</summary>
internal interface INodeTransport
{
    /// <summary>Called before the node touches its files. A program's own transport answers for itself.</summary>
    /// <exception cref="ArgumentException">The node would admit anybody from another machine.</exception>
    void EnsureProtected()
    {
    }

    /// <summary>Accepts connections until the result is disposed.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be bound.</exception>
    IDisposable Listen(ConnectionHandler handler, ILogger logger);

    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be reached.</exception>
    /// <exception cref="IOException">The attempt timed out, or the handshake failed.</exception>
    Task<Transport> ConnectAsync(string address, CancellationToken cancellation);
}
