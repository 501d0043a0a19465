using System.Net;
using System.Net.Sockets;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// A connection that is still being made: what is sent meanwhile leaves once it is open, or fails with it.
/// </summary>
internal sealed class DialledTransport(Task<Transport> dialled) : Transport
{
    private const int Nothing = 0;
    private const int Something = 1;
    private const int Forgone = 2;

    private int _isClosed;
    private int _sent = Nothing;

    public override EndPoint? Remote => IsConnected ? dialled.Result.Remote : null;

    public override EndPoint? Local => IsConnected ? dialled.Result.Local : null;

    /// <summary>The other side was reached and refused this node.</summary>
    public bool WasTurnedAway =>
        dialled.Exception?.InnerException is IOException { InnerException: not SocketException };

    private bool IsConnected => dialled.IsCompletedSuccessfully;

    // Of several that await one task, all but the first continue on the thread pool.
    private Task<Transport> Dialled => Platform.Simulation?.Intercept(dialled) ?? dialled;

    /// <summary>
    /// True if nothing was sent yet. From then on nothing will be, even if the connection opens at this moment.
    /// </summary>
    public bool TryForgo() => Interlocked.CompareExchange(ref _sent, Forgone, Nothing) != Something;

    public override async ValueTask<int> ReceiveAsync(Memory<byte> buffer)
    {
        Transport transport = await Dialled.ConfigureAwait(false);
        return await transport.ReceiveAsync(buffer).ConfigureAwait(false);
    }

    public override async ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        Transport transport = await Dialled.ConfigureAwait(false);
        ObjectDisposedException.ThrowIf(Interlocked.CompareExchange(ref _sent, Something, Nothing) == Forgone, this);
        await transport.SendAsync(bytes).ConfigureAwait(false);
    }

    public override long Handle => IsConnected ? dialled.Result.Handle : -1;

    public override void Shutdown() => Close();

    public override void Close()
    {
        if (Interlocked.Exchange(ref _isClosed, 1) == 0)
            _ = CloseAsync();
    }

    private async Task CloseAsync()
    {
        try
        {
            (await Dialled.ConfigureAwait(false)).Close();
        }
        catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException
            or OperationCanceledException or ObjectDisposedException)
        {
            // The connection was never made.
        }
    }
}
