using System.Net;
using System.Net.Sockets;

namespace Redis.Server.InProcess;

/// <summary>
/// Shows when the library has closed a connection. It never disposes a tunnel's stream, but it does close its socket.
/// So it gets a Unix socket that carries no data, and whose name exists only until it has connected.
/// </summary>
internal static class Lifeline
{
    private static readonly TimeSpan AcceptTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Returns an address that accepts one connection.</summary>
    public static EndPoint Listen()
    {
        // A name in Linux's abstract namespace needs no writable folder.
        string name = $"redis-on-raft-{Guid.NewGuid():N}";
        UnixDomainSocketEndPoint address =
            new(OperatingSystem.IsLinux() ? $"\0{name}" : Path.Combine(Path.GetTempPath(), name[..30]));
        Socket listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            listener.Bind(address);
            listener.Listen(1);
        }
        catch
        {
            listener.Dispose();
            throw;
        }

        _ = HoldAsync(listener);
        return address;
    }

    /// <summary>Completes when either end of the socket is closed.</summary>
    public static async Task WaitForCloseAsync(Socket socket)
    {
        try
        {
            await socket.ReceiveAsync(new byte[1].AsMemory()).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // That is a close too.
        }
    }

    private static async Task HoldAsync(Socket listener)
    {
        using Socket? peer = await AcceptAsync(listener).ConfigureAwait(false);
        if (peer is not null)
            await WaitForCloseAsync(peer).ConfigureAwait(false);
    }

    private static async Task<Socket?> AcceptAsync(Socket listener)
    {
        using CancellationTokenSource timeout = new(AcceptTimeout);
        try
        {
            return await listener.AcceptAsync(timeout.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is SocketException or OperationCanceledException)
        {
            return null;
        }
        finally
        {
            listener.Dispose(); // that also deletes the file
        }
    }
}
