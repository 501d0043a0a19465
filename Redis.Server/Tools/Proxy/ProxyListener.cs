using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;

namespace Redis.Server.Tools.Proxy;

/// <summary>The sockets on which the proxy accepts its clients. They are closed while the cluster is down.</summary>
internal sealed class ProxyListener(ProxyListener.Settings settings, ProxyHost host, ILogger logger)
{
    private const int Backlog = 4096;

    // For the probes, the metrics port, the files that the runtime has yet to load, and the links that a move opens
    // before the old ones are closed.
    private const int SpareDescriptors = 192;

    private static readonly byte[] Denied = Frames.Error("DENIED The proxy serves only clients of its own machine, "
        + "because nodes take its clients for the proxy itself. To serve others, start it with --protected-mode no");

    private readonly List<Socket> _listeners = [];
    private readonly int _maxClients = ClientsThatFit(OpenFiles.RaiseLimit() - OpenFiles.Count);

    /// <summary>A client takes two descriptors.</summary>
    public static int ClientsThatFit(long freeDescriptors) =>
        (int)Math.Clamp((freeDescriptors - SpareDescriptors) / 2, 1, ProxyCore.MaxClients);

    /// <summary>Accepts clients until it is stopped.</summary>
    /// <exception cref="SocketException">An address cannot be bound at the start.</exception>
    public async Task RunAsync(CancellationToken stop)
    {
        try
        {
            if (_maxClients < ProxyCore.MaxClients)
                logger.LogWarning("The limit of open files allows only {Count} clients: raise ulimit -n", _maxClients);

            Listen();
            ServiceNotification.Ready();
            for (bool hasWarned = false; !stop.IsCancellationRequested;)
            {
                if (host.IsDown)
                    Close();
                else if (_listeners.Count == 0)
                    hasWarned = !TryListenAgain(hasWarned);

                await Task.Delay(ProxyCore.TickInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
        finally
        {
            Close();
        }
    }

    private bool TryListenAgain(bool hasWarned)
    {
        try
        {
            Listen();
            return true;
        }
        catch (SocketException exception)
        {
            Close();
            if (!hasWarned)
                logger.LogWarning("{Reason}. Trying again", exception.Message);

            return false;
        }
    }

    private void Listen()
    {
        foreach (string address in settings.Port == 0 ? [] : settings.Addresses)
        {
            if (new BindAddress(address).Listen(settings.Port, Backlog, logger) is { } socket)
                _listeners.Add(socket);
        }

        if (settings.UnixSocket.Length > 0)
            _listeners.Add(Listener.ListenOnUnixSocket(settings.UnixSocket, Backlog, settings.Permissions));

        foreach (Socket listener in _listeners)
        {
            logger.LogInformation("Ready to accept connections on {Address}", listener.LocalEndPoint);
            _ = AcceptLoop.RunAsync(listener.AcceptAsync, OnAccepted, logger);
        }
    }

    private void Close()
    {
        _listeners.ForEach(static listener => listener.Dispose()); // that also deletes the file of a Unix socket
        _listeners.Clear();
    }

    private void OnAccepted(Socket socket)
    {
        if (host.Read(static core => core.OpenClients) >= _maxClients)
        {
            // The socket does not linger, or a burst of such clients would take the spare descriptors.
            using (socket)
                socket.Send(Frames.TooManyClients, SocketFlags.None, out _);

            return;
        }

        EndPoint? remote = socket.RemoteEndPoint;
        if (remote is IPEndPoint)
        {
            socket.NoDelay = true;
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        }

        host.Accept(LoopDialer.StreamOf(socket), socket, settings.Admits(remote) ? null : Denied);
    }

    internal sealed record Settings(
        int Port, IReadOnlyList<string> Addresses, string UnixSocket, UnixFileMode Permissions, bool IsProtected)
    {
        public bool Admits(EndPoint? client) => !IsProtected || client is not IPEndPoint { Address: var address }
            || IPAddress.IsLoopback(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address);
    }
}
