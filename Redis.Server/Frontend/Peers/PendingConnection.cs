using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Peers;

/// <summary>
/// A connection to another node that may still be opening. A send waits until it is open, and fails if opening fails.
/// The connection records whether anything was sent. After a failure, the caller can thus tell whether a request was
/// certainly not executed, or its outcome is unknown.
/// </summary>
internal sealed class PendingConnection(Task<Transport> connecting) : ISendTarget
{
    private const int NothingSent = 0;
    private const int Sent = 1;
    private const int Abandoned = 2;

    private int _isClosed;
    private int _state = NothingSent;

    /// <summary>
    /// Whether the peer was reached and refused the handshake: opening failed with an IOException that no socket error
    /// caused.
    /// </summary>
    public bool WasRefused => connecting.Exception?.InnerException is IOException
    {
        InnerException: not (SocketException or IOException { InnerException: SocketException }),
    };

    /// <summary>
    /// If nothing has been sent yet, prevents all further sends and returns true. Otherwise returns false. Safe even
    /// while the connection opens concurrently.
    /// </summary>
    public bool TryAbandon() => Interlocked.CompareExchange(ref _state, Abandoned, NothingSent) != Sent;

    /// <summary>
    /// Once the connection is open, passes the frames from node <paramref name="from"/> to the receiver. A failure to
    /// open is reported to the receiver as a disconnect.
    /// </summary>
    public async Task ReceiveFramesAsync(int from, IPeerReceiver receiver, ILogger logger)
    {
        if (await TryOpenAsync().ConfigureAwait(false) is { } transport)
            await PeerReader.RunAsync(transport, from, receiver, logger).ConfigureAwait(false);
        else
            receiver.Disconnected(from);
    }

    public async ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        // Share returns the same task, except in the test simulator, which must intercept every awaiter.
        Transport transport = await Platform.Share(connecting).ConfigureAwait(false);
        int previousState = Interlocked.CompareExchange(ref _state, Sent, NothingSent);
        ObjectDisposedException.ThrowIf(previousState == Abandoned, this);
        await transport.Frames.SendAsync(bytes).ConfigureAwait(false);
    }

    public void Shutdown() => Close();

    public void Close()
    {
        if (Interlocked.Exchange(ref _isClosed, 1) == 0)
            _ = CloseAsync();
    }

    private async Task CloseAsync() => (await TryOpenAsync().ConfigureAwait(false))?.Close();

    private async Task<Transport?> TryOpenAsync()
    {
        Task<Transport> opening = Platform.Share(connecting);
        await ((Task)opening).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return opening.IsCompletedSuccessfully ? opening.Result : null;
    }
}
