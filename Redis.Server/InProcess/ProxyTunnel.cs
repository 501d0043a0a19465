using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace Redis.Server.InProcess;

/// <summary>Leads each connection of the library to a proxy in this process.</summary>
internal sealed class ProxyTunnel(NodeSettings settings) : Tunnel
{
    private const byte TlsHandshake = 0x16;

    public NodeSettings Settings => settings;

    public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
        EndPoint endpoint, CancellationToken cancellationToken)
    {
        // The library reads Ssl and BeforeSocketConnect only after this call.
        settings.TakeSocketSettings();
        return new(Lifeline.Listen());
    }

    public override ValueTask<Stream?> BeforeAuthenticateAsync(
        EndPoint endpoint, ConnectionType connectionType, Socket? socket, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(socket);
        MemoryConnection connection = new();
        _ = CloseWithAsync(socket, connection);
        _ = ServeAsync(endpoint, connection);
        return new(connection.OpenLibraryEnd());
    }

    private static async Task CloseWithAsync(Socket socket, MemoryConnection connection)
    {
        await Lifeline.WaitForCloseAsync(socket).ConfigureAwait(false);
        connection.OnLibraryClosed();
    }

    /// <summary>WRONGPASS is the only reply whose text the library puts into the exception of Connect.</summary>
    private static void Refuse(MemoryConnection connection, string reason) =>
        connection.Send(Encoding.UTF8.GetBytes($"-WRONGPASS or wrong settings: {reason.ReplaceLineEndings(" ")}\r\n"));

    /// <summary>
    /// A connection fails if no node can be reached, as it would without the proxy. If nodes are only slow to answer,
    /// the library's ConnectTimeout decides.
    /// </summary>
    private static async Task AcceptAsync(ProxyHost host, MemoryConnection connection)
    {
        while (!connection.Closed.IsCompleted && !host.IsDown)
        {
            Task ticked = host.Thread.NextTickAsync();
            if (host.Read(static core => core.Nodes.HasReachedNode))
            {
                connection.Attach(host);
                await connection.Closed.ConfigureAwait(false);
            }
            else if (host.Read(static core => core.Nodes.HaveAllFailed))
            {
                if (host.Read(static core => core.Nodes.HasMistakenAddress))
                    Refuse(connection, host.Read(static core => core.Nodes.DescribeTroubles()));

                return;
            }
            else
            {
                await ticked.ConfigureAwait(false);
            }
        }
    }

    private async Task ServeAsync(EndPoint endpoint, MemoryConnection connection)
    {
        SharedHost? shared = null;
        try
        {
            // A tunnel cannot see a clone of its options. Only the first byte shows whether that clone wants TLS, so no
            // node is contacted before it.
            byte? first = await connection.FirstByte.ConfigureAwait(false);
            if (first == TlsHandshake)
            {
                connection.End(NodeSettings.CloneDiffers("Ssl"));
            }
            else if (first is not null)
            {
                shared = SharedHost.Acquire(settings.RouteTo(endpoint), settings);
                await AcceptAsync(shared.Host, connection).ConfigureAwait(false);
            }
        }
        catch (Exception exception)
        {
            Refuse(connection, exception.Message);
            settings.CreateLogger().LogError(exception, "Cannot connect to the cluster");
        }
        finally
        {
            connection.End();
            if (shared is not null)
                await shared.ReleaseAsync(settings).ConfigureAwait(false);
        }
    }
}
