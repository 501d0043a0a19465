using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>Connects nodes by TCP, in the clear or by TLS with certificates on both sides.</summary>
internal sealed class NodeTransport(RaftNodeOptions options) : INodeTransport
{
    private static readonly IPAddress DebianHostAddress = new([127, 0, 1, 1]);

    private readonly SslStreamCertificateContext? _certificate = options.Certificate is { } certificate
        ? SslStreamCertificateContext.Create(
            certificate, [.. options.CertificateChain ?? [], .. options.Authorities!], offline: true)
        : null;

    public TimeSpan Patience { get; } = options.Raft.ElectionTimeout * 2;

    public IDisposable Listen(NodeWelcome welcome, ILogger logger)
    {
        Socket listener = Bind();
        _ = Accepting.RunAsync(listener.AcceptAsync, socket => _ = Task.Run(() => TakeAsync(socket, welcome)), logger);
        return listener;
    }

    public async Task<NodeConnection> ConnectAsync(string address, CancellationToken cancellation)
    {
        (string host, int port) = RaftNodeOptions.SplitAddress(address, nameof(address));
        SslClientAuthenticationOptions? tls = _certificate is null ? null : new SslClientAuthenticationOptions
        {
            TargetHost = host,
            ClientCertificateContext = _certificate,
            CertificateChainPolicy = Policy(),
            RemoteCertificateValidationCallback = NodeCertificates.Validate,
        };
        return Open(await Dialing.ConnectAsync(host, port, Patience, tls, cancellation).ConfigureAwait(false));
    }

    /// <summary>
    /// Where a node listens by default. Debian maps the machine's own name to 127.0.1.1 in /etc/hosts, which other
    /// machines cannot reach; they resolve the name to an address that cannot be known here.
    /// </summary>
    internal static IPAddress ListenAddress(string host, IPAddress[] resolved, string machineName)
    {
        IPAddress first = resolved.Length > 0 ? resolved[0] : throw new SocketException((int)SocketError.HostNotFound);
        string label = host.Split('.')[0];
        bool isMachineName = !IPAddress.TryParse(host, out _)
            && !label.Equals("localhost", StringComparison.OrdinalIgnoreCase)
            && (label.Equals(machineName.Split('.')[0], StringComparison.OrdinalIgnoreCase)
                || first.Equals(DebianHostAddress));
        return !isMachineName || !IPAddress.IsLoopback(first) ? first
            : Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any;
    }

    /// <exception cref="SocketException">The address is taken or not this machine's; the message names it.</exception>
    private Socket Bind()
    {
        (string host, int port) = RaftNodeOptions.SplitAddress(options.Address, nameof(options.Address));
        Socket? listener = null;
        try
        {
            IPEndPoint where = options.Listen
                ?? new IPEndPoint(ListenAddress(host, Dns.GetHostAddresses(host), Dns.GetHostName()), port);
            listener = new Socket(where.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (options.Listen is null && where.Address.Equals(IPAddress.IPv6Any))
                listener.DualMode = true;

            listener.Bind(where);
            listener.Listen();
            return listener;
        }
        catch (SocketException exception)
        {
            listener?.Dispose();
            string address = options.Listen is { } other ? $"{other}" : options.Address;
            throw new SocketException((int)exception.SocketErrorCode,
                $"This node cannot listen on {address}: {exception.Message}");
        }
    }

    private async Task TakeAsync(Socket socket, NodeWelcome welcome)
    {
        using Socket accepted = socket;
        string from = $"{SocketTransport.Attempt(() => socket.RemoteEndPoint)}";
        await welcome(from, cancellation => AcceptAsync(socket, cancellation)).ConfigureAwait(false);
    }

    private async Task<NodeConnection> AcceptAsync(Socket socket, CancellationToken cancellation)
    {
        socket.NoDelay = true;
        return Open(_certificate is null
            ? SocketTransport.Of(socket)
            : await TlsHandshake.AcceptAsync(socket, new SslServerAuthenticationOptions
            {
                ServerCertificateContext = _certificate,
                ClientCertificateRequired = true,
                CertificateChainPolicy = Policy(),
                RemoteCertificateValidationCallback = NodeCertificates.Validate,
            }, cancellation).ConfigureAwait(false));
    }

    private NodeConnection Open(Transport transport)
    {
        transport.LimitSilence(options.Raft.ElectionTimeout * 4);
        return new NodeConnection(transport);
    }

    /// <summary>Downloads nothing: fetching a certificate would hold the connection up.</summary>
    private X509ChainPolicy Policy()
    {
        X509ChainPolicy policy = new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(options.Authorities!);
        return policy;
    }
}
