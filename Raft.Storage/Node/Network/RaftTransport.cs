using System.IO.Pipelines;
using Microsoft.Extensions.Logging;
using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Storage;

/// <summary>
/// Carries a node's connections over something other than its own TCP port, such as WebSockets on the port of a web
/// server. Set it as <see cref="RaftNodeOptions.Transport"/>, implement <see cref="ConnectAsync"/>, and pass incoming
/// connections to <see cref="AcceptAsync"/>. An instance serves one node at a time. If several nodes share a listener,
/// give each node its own instance.
/// </summary>
/// <remarks>
/// A connection must deliver bytes in order, and fail when its peer has become unreachable. The transport is
/// responsible for authentication and encryption: whoever can connect can read and change the replicated state. The
/// node completes both directions of a pipe when it no longer needs the connection.
/// </remarks>
public abstract class RaftTransport
{
    private ConnectionHandler? _handler;

    /// <summary>Whether a node accepts connections here.</summary>
    internal bool IsListening => Volatile.Read(ref _handler) is not null;

    /// <summary>Connects to another node of the same cluster. After an exception the node tries again.</summary>
    /// <param name="address">That node's <see cref="RaftNodeOptions.Address"/>.</param>
    /// <param name="cancellationToken">Cancelled when the attempt times out or the node stops.</param>
    public abstract ValueTask<IDuplexPipe> ConnectAsync(string address, CancellationToken cancellationToken);

    /// <summary>Serves a connection from another node. If no node is running, the connection is closed.</summary>
    /// <param name="connection">The incoming connection.</param>
    /// <param name="cancellationToken">Closes the connection.</param>
    /// <returns>A task that succeeds when the connection has ended, for whatever reason, and the node no longer uses
    /// the pipe.</returns>
    public async Task AcceptAsync(IDuplexPipe connection, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(connection);
        PipeTransport transport = new(connection);
        try
        {
            using CancellationTokenRegistration closing = cancellationToken.Register(transport.Close);
            if (Volatile.Read(ref _handler) is { } handler)
                await handler(GetType().Name, _ => Task.FromResult<Transport>(transport)).ConfigureAwait(false);
        }
        finally
        {
            transport.Close();
            transport.Reader.Complete();
            await transport.Released.ConfigureAwait(false);
            await Platform.Yield(); // the pipe may have continued this method on the thread of another node
        }
    }

    /// <summary>Adapts this transport to the interface through which a node listens and connects.</summary>
    internal INodeTransport ForNode() => new Binding(this);

    private sealed class Binding(RaftTransport owner) : INodeTransport, IDisposable
    {
        private ConnectionHandler? _handler;

        public IDisposable Listen(ConnectionHandler handler, ILogger logger)
        {
            if (Interlocked.CompareExchange(ref owner._handler, handler, null) is not null)
            {
                throw new InvalidOperationException(
                    $"Another node is using this {owner.GetType().Name}. Give each node its own instance.");
            }

            _handler = handler;
            return this;
        }

        public async Task<Transport> ConnectAsync(string address, CancellationToken cancellation)
        {
            // The node connects and cancels on its own threads, and under its locks. The program's code may block, so
            // both the call and its cancellation move to the thread pool.
            CancellationTokenSource relay = new();
            using CancellationTokenRegistration relaying = cancellation.Register(() => _ = Platform.CancelAsync(relay));
            await Platform.Yield();
            try
            {
                return new PipeTransport(await owner.ConnectAsync(address, relay.Token).ConfigureAwait(false));
            }
            catch (Exception exception) when (!LinkFailures.IsExpected(exception))
            {
                throw new IOException(exception.Message, exception);
            }
        }

        public void Dispose() => Interlocked.CompareExchange(ref owner._handler, null, _handler);
    }
}
