using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Threading.Tasks.Sources;
using Raft.Storage.Links;
using Redis.Server.Proxy;

namespace Redis.Server.Tools.Proxy;

/// <summary>
/// Puts the proxy's sockets on the event loop of Raft.Storage, which needs fewer system calls than the runtime's.
/// </summary>
internal sealed class LoopDialer(Func<string, SslClientAuthenticationOptions>? tls) : NodeDialer
{
    /// <summary>Returns a stream that owns the socket.</summary>
    public static Stream StreamOf(Socket socket) => new TransportStream(SocketLoop.Register(socket));

    protected override SslClientAuthenticationOptions? TlsOptionsFor(string host) => tls?.Invoke(host);

    protected override (Stream Secure, Task Handshake) BeginTls(
        Stream plain, SslClientAuthenticationOptions options, CancellationToken cancellation)
    {
        TlsHandshake.TlsStream secure = new(plain);
        return (secure, AuthenticateAsync());

        async Task AuthenticateAsync()
        {
            try
            {
                await secure.AuthenticateAsClientAsync(options, cancellation).ConfigureAwait(false);
            }
            catch (AuthenticationException) when (secure.RefusalReason is { } reason)
            {
                throw new AuthenticationException(reason); // the proxy reports the innermost exception
            }
        }
    }

    protected override async ValueTask<Stream> ConnectAsync(
        Socket socket, IPEndPoint address, CancellationToken cancellation)
    {
        // With epoll, the first send waits for the connection, or reports its failure. One that has come already would
        // be lost when the transport asks for the socket's addresses.
        if (!SocketLoop.UsesEpoll)
            await socket.ConnectAsync(address, cancellation).ConfigureAwait(false);
        else if (!TryConnect(socket, address))
            ThrowIfFailed(socket);

        return StreamOf(socket);
    }

    private sealed class TransportStream(SocketTransport transport)
        : DelegateStream(transport.ReceiveAsync, transport.SendAsync), IValueTaskSource<int>
    {
        private ManualResetValueTaskSourceCore<int> _wait;
        private Action? _endWait;

        /// <summary>An empty buffer waits for input. The transport would allocate for that with many sockets.</summary>
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            if (!buffer.IsEmpty || cancellationToken.CanBeCanceled || transport is not EpollTransport epoll)
                return base.ReadAsync(buffer, cancellationToken);

            ValueTask readable = epoll.WaitUntilReadableAsync();
            if (readable.IsCompleted)
                return new ValueTask<int>(0);

            _wait.Reset();
            readable.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(_endWait ??= () => _wait.SetResult(0));
            return new ValueTask<int>(this, _wait.Version);
        }

        int IValueTaskSource<int>.GetResult(short token) => _wait.GetResult(token);

        ValueTaskSourceStatus IValueTaskSource<int>.GetStatus(short token) => _wait.GetStatus(token);

        void IValueTaskSource<int>.OnCompleted(
            Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
            _wait.OnCompleted(continuation, state, token, flags);

        protected override void Dispose(bool disposing)
        {
            transport.Close();
            base.Dispose(disposing);
        }
    }
}
