using System.Net.Sockets;

namespace Redis.Server.Tests.Chaos;

/// <summary>One connection through the proxy: two sockets, and two directions with a link each.</summary>
internal sealed class FaultyConnection(FaultyNetwork network, int from, int to, Socket caller, Socket target)
    : IDisposable
{
    private const int Chunk = 32 * 1024;

    private readonly CancellationTokenSource _stop = new();
    private volatile bool _hasCallerEnded;

    public int From => from;

    public int To => to;

    /// <summary>Forwards data until both directions have closed.</summary>
    /// <param name="first">The bytes already received.</param>
    public async Task RunAsync(ReadOnlyMemory<byte> first)
    {
        network.Opened(this);
        try
        {
            await Task.WhenAll(PassAsync(caller, target, network[from, to], network[to, from], first),
                PassAsync(target, caller, network[to, from], network[from, to], default));
        }
        finally
        {
            network.Closed(this);
            caller.Dispose();
            target.Dispose();
        }
    }

    /// <summary>Both ends see a reset.</summary>
    public void Reset()
    {
        try
        {
            _stop.Cancel();
        }
        catch (ObjectDisposedException)
        {
            return; // it has just ended by itself
        }

        Abort(caller);
        Abort(target);
    }

    public void Dispose()
    {
        Reset();
        _stop.Dispose();
    }

    /// <summary>
    /// Forwards one direction. A close or reset also travels over the link, so it is not delivered while the link is
    /// held.
    /// </summary>
    private async Task PassAsync(Socket source, Socket sink, Link link, Link back, ReadOnlyMemory<byte> first)
    {
        byte[] buffer = new byte[Chunk];
        try
        {
            int received = first.Length;
            first.CopyTo(buffer);
            while (received > 0 || first.IsEmpty)
            {
                if (received == 0 && (received = await ReceiveAsync(source, buffer)) <= 0)
                {
                    NoteEnd(source);
                    break;
                }

                await link.PassAsync(received, _stop.Token);
                network.Passed(received);
                if (!await TrySendAsync(sink, buffer.AsMemory(0, received)))
                {
                    await back.PassAsync(0, _stop.Token);
                    Abort(source);
                    return;
                }

                (received, first) = (0, default);
            }

            await link.PassAsync(0, _stop.Token);
            if (received < 0)
                Abort(sink);
            else
                sink.Shutdown(SocketShutdown.Send);
        }
        catch (Exception exception) when (exception is OperationCanceledException or SocketException
            or ObjectDisposedException)
        {
            // The other direction, a reset or the end of the test has closed it.
        }
    }

    private void NoteEnd(Socket source)
    {
        if (source == caller)
            _hasCallerEnded = true;
        else if (!_hasCallerEnded && from == FaultyNetwork.Clients)
            network.ClientDropped?.Invoke(to);
    }

    /// <summary>Returns 0 at the end of the stream, and a negative number after a failure.</summary>
    private async Task<int> ReceiveAsync(Socket source, byte[] buffer)
    {
        try
        {
            return await source.ReceiveAsync(buffer, _stop.Token);
        }
        catch (SocketException)
        {
            return -1;
        }
    }

    private async Task<bool> TrySendAsync(Socket sink, ReadOnlyMemory<byte> bytes)
    {
        try
        {
            while (!bytes.IsEmpty)
                bytes = bytes[await sink.SendAsync(bytes, _stop.Token)..];
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static void Abort(Socket socket)
    {
        try
        {
            socket.LingerState = new LingerOption(true, 0);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // Closed already.
        }

        socket.Dispose();
    }
}
