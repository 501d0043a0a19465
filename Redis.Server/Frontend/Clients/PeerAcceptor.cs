using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Accepts a connection from another node. Nodes connect to the client port and send RAFT.PEER. This class validates
/// that command, and then receives the peer's frames: Raft messages, or with PROXY, client requests that the peer
/// relays.
/// </summary>
internal sealed class InboundPeerHandshake(int from, string address, PeerPurpose purpose, AclUser user,
    ClientServices services)
{
    /// <summary>The negotiated protocol version.</summary>
    public required int Version { get; init; }

    /// <summary>The peer's login, if its password is another than this node sends; otherwise null.</summary>
    private ClientLogin? UnverifiedLogin { get; init; }

    /// <summary>
    /// Validates <c>RAFT.PEER version cluster-id from-id to-id address [PROXY]</c>. Returns false with the reason if
    /// the peer is refused.
    /// </summary>
    public static bool TryAccept(CommandArgs args, ClientConnection client,
        [NotNullWhen(true)] out InboundPeerHandshake? handshake, out string refusal)
    {
        handshake = null;
        ClientServices services = client.Services;
        IServerHost host = services.Host;
        if (!Numbers.TryParseInteger(args[1], out long version) || !Numbers.TryParseInteger(args[3], out long from)
            || !Numbers.TryParseInteger(args[4], out long to))
        {
            refusal = "malformed handshake between nodes";
            return false;
        }

        string clusterId = Encoding.Latin1.GetString(args[2]);
        refusal = FindRefusal(args, client, version, clusterId, (int)from, to) ?? "";
        PeerPurpose purpose = args.Count > 6 ? PeerPurpose.Proxy : PeerPurpose.Raft;
        if (purpose == PeerPurpose.Raft && host.Consensus.IsStarted && clusterId != host.Self.ClusterId)
            services.Membership.ReportForeignCluster(clusterId, Encoding.Latin1.GetString(args[5]));

        handshake = refusal.Length == 0
            ? new InboundPeerHandshake((int)from, Encoding.Latin1.GetString(args[5]), purpose,
                client.Session.PeerUser ?? client.Session.User, services)
            { Version = PeerHandshake.Negotiate(version), UnverifiedLogin = UnverifiedLoginOf(client) }
            : null;
        return handshake is not null;
    }

    /// <summary>
    /// Receives frames until the connection ends. Closes the connection if the peer's ACL user loses the permission for
    /// RAFT.PEER, or if the peer is removed from the cluster.
    /// </summary>
    public async Task RunAsync(Transport transport)
    {
        void CloseIfRevoked(AclUser changed)
        {
            if (changed == user
                && (services.Users.Find(user.Name) != user
                    || !user.Rights.Selectors.Exists(selector => selector.Commands.Has(ConnectionCommands.Peer))))
            {
                transport.Close();
            }
        }

        void OnUserChanged(AclUser changed, AclRights before) => CloseIfRevoked(changed);

        void OnMemberRemoved(int removed)
        {
            if (removed == from)
                transport.Close();
        }

        services.Users.Deleted += CloseIfRevoked;
        services.Users.Changed += OnUserChanged;
        services.Membership.MemberRemoved += OnMemberRemoved;
        try
        {
            if (services.Host.WasRemoved(from))
                return; // removed after its handshake

            Task receiving = ReceiveAsync(transport);
            if (UnverifiedLogin is { } login)
                _ = VerifyAsync(login, transport, receiving);

            await receiving.ConfigureAwait(false);
        }
        finally
        {
            services.Users.Deleted -= CloseIfRevoked;
            services.Users.Changed -= OnUserChanged;
            services.Membership.MemberRemoved -= OnMemberRemoved;
        }
    }

    private static ClientLogin? UnverifiedLoginOf(ClientConnection client) =>
        client.Services.ReplicatesUsers && client.Session.Login is { Password.Length: > 0 } login
        && (client.Services.Options.PeerCredentials is not { } own
            || login.Password != AclPassword.Hash(ByteText.Encode(own.Password))) ? login : null;

    /// <summary>
    /// <see cref="PeerLogin"/> cannot wait for the current users, so it may have accepted a revoked password. This
    /// checks the login again once this node has caught up.
    /// </summary>
    private async Task VerifyAsync(ClientLogin login, Transport transport, Task receiving)
    {
        while (!receiving.IsCompleted)
        {
            Completion<bool> caughtUp = new();
            if (services.Host.Admission.State == NodeState.Up
                && services.Host.Consensus.ReadBarrier(hasPassed => caughtUp.SetResult(hasPassed))
                && await caughtUp.Task.ConfigureAwait(false))
            {
                AclRights rights = login.User.Rights;
                if (!rights.IsEnabled || !(rights.NeedsNoPassword || rights.Passwords.Contains(login.Password)))
                    transport.Close();

                return;
            }

            await Platform.Delay(services.Options.Raft.ElectionTimeout).ConfigureAwait(false);
        }
    }

    private Task ReceiveAsync(Transport transport)
    {
        if (purpose == PeerPurpose.Proxy)
        {
            return services.Host.Router is { } router
                ? PeerSession.RunAsync(transport, from, router.AcceptProxy(transport, from), services.Logger)
                : Task.CompletedTask;
        }

        if (transport.Remote is IPEndPoint source && HostPort.TryParse(address, out string host, out _))
            TcpDialer.AddHint(host, source.Address);

        services.Host.Consensus.Connected(from, address);
        return PeerSession.RunAsync(transport, from, services.Host.Consensus, services.Logger);
    }

    private static string? FindRefusal(
        CommandArgs args, ClientConnection client, long version, string clusterId, int from, long to)
    {
        var host = client.Services.Host;
        if (PeerHandshake.VersionRefusal(version, host.GroupVersion) is { } tooOld)
            return tooOld;

        // A node that is loading or joining has no RaftServer yet that could take messages.
        if (!host.Consensus.IsStarted)
        {
            return host.Admission.State == NodeState.Loading
                ? "this node is loading its data" : "this node is not a member of a cluster";
        }

        if (clusterId != host.Self.ClusterId)
            return $"this node belongs to cluster {host.Self.ClusterId}, not to {clusterId}";

        if (host.WasRemoved(from))
            return $"{PeerHandshake.RemovedErrorPrefix["ERR ".Length..]}: it goes on without node {from}";

        // A node of another shard group sends OtherGroup in place of node ids.
        if (to != host.Self.NodeId && from != PeerHandshake.OtherGroup)
            return $"this node is {host.Self.NodeId}, not {to}";

        if (args.Count > 6 && !args.Is(6, "proxy"u8))
            return $"connections for {Encoding.Latin1.GetString(args[6])} are not known here: run the same version on all nodes";

        return FindTlsRefusal(client);
    }

    private static string? FindTlsRefusal(ClientConnection client)
    {
        ServerOptions options = client.Services.Options;
        return !options.PeersUseTls ? null
            : !client.TlsState.IsEncrypted ? "nodes of this cluster talk over TLS: set tls-cluster on all of them"
            : options.Tls.AuthClients != TlsClientAuthentication.No && !client.TlsState.ShowedCertificate
                ? "a node has to show a certificate"
            : null;
    }
}
