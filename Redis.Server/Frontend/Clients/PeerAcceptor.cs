using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Another node whose handshake was accepted, with the negotiated version. Its login is unverified if this node may
/// have checked it against outdated users.
/// </summary>
internal sealed record InboundPeer(
    int NodeId, string Address, PeerPurpose Purpose, AclUser User, int Version, ClientLogin? UnverifiedLogin);

/// <summary>
/// Logs in and accepts a connection from another node. Nodes connect to the client port, and send AUTH if they have a
/// password, followed by RAFT.PEER. The connection calls TryAnswerLogin for its first request, TryAccept for RAFT.PEER,
/// and then RunAsync, which receives the peer's frames: Raft messages, or with PROXY, relayed client requests.
/// </summary>
/// <remarks>
/// A peer normally sends this node's "own password", the one with which this node logs in at others (PeerCredentials).
/// While the password is being changed, it may send another, which is checked against the ACL users. If these are
/// replicated and this node lags, it may accept a password that the cluster has already revoked. It cannot catch up
/// first, because that may need this very link. RunAsync therefore checks such a login again later (VerifyLoginAsync).
/// </remarks>
internal sealed class PeerAcceptor(ServerOptions options, IGroupView group, IReadBarrier readBarrier,
    INodeControl control, ServerApplyLoop applyLoop, NodeStatus nodeStatus, ClusterMembership membership,
    UserDirectory users, Authenticator logins, CommandMeter meter, ModuleHooks hooks, ILogger logger)
{
    // The positions of the arguments of RAFT.PEER.
    private const int VersionPosition = 1;
    private const int ClusterIdPosition = 2;
    private const int FromPosition = 3;
    private const int ToPosition = 4;
    private const int AddressPosition = 5;

    // The position of the optional PROXY or LANE. A lane is a second connection, for large entries.
    private const int PurposePosition = 6;

    private string WrongNodePrefix => $"this node is {group.Self.NodeId}, not ";

    /// <summary>
    /// Logs a connection in if its first request is a valid login of a node. Otherwise does nothing and returns false.
    /// </summary>
    /// <param name="client">The new connection.</param>
    /// <param name="command">The command of its first request.</param>
    /// <param name="args">That request.</param>
    /// <param name="following">The input after that request.</param>
    /// <remarks>
    /// Answers the AUTH with which another node opens its connection, on the network thread. Unlike a client's login,
    /// it must not wait for the apply loop, a pause or a read barrier, because each of these may be waiting for the new
    /// link.
    /// </remarks>
    public bool TryAnswerLogin(
        ClientConnection client, Command? command, CommandArgs args, ReadOnlySpan<byte> following)
    {
        // A node sends "AUTH user password" to a regular port. ModulePort is an extra one, such as Sentinel's.
        bool isAuthWithUser = command is LocalCommand { Role: LocalRole.Auth } && args.Count == 3;
        if (!isAuthWithUser || client.Session.ModulePort is not null)
            return false;

        ReadOnlySpan<byte> userName = args[1];
        ReadOnlySpan<byte> password = args[2];
        if (!userName.SequenceEqual(ByteText.Encode(options.Raft.ClusterUser)))
            return false;

        // Any password but this node's own may have been revoked. It is therefore tried here only if RAFT.PEER follows,
        // after which the connection cannot act as a client. Otherwise the AUTH takes the path of a client's login.
        bool isOwnPassword = options.PeerCredentials is { } own
            && AclPassword.AreEqual(password, ByteText.Encode(own.Password));
        if (!isOwnPassword && !IsPermittedHandshake(client, userName, following))
            return false;
        if (!logins.TryLogIn(client, userName, password))
            return false;

        client.Session.LastCommand = command!.FullName;
        RecordLogin(client, command, args.Frame.ToArray());
        client.AnswerAtOnce("+OK\r\n"u8);
        return true;
    }

    /// <summary>
    /// Validates <c>RAFT.PEER version cluster-id from-id to-id address [PROXY|LANE]</c>. Returns false with the reason
    /// if the peer is refused.
    /// </summary>
    public bool TryAccept(CommandArgs args, ClientConnection client,
        [NotNullWhen(true)] out InboundPeer? handshake, out string refusal)
    {
        handshake = null;
        if (!Numbers.TryParseInteger(args[VersionPosition], out long version)
            || !Numbers.TryParseInteger(args[FromPosition], out long from)
            || !Numbers.TryParseInteger(args[ToPosition], out long to))
        {
            refusal = "malformed handshake between nodes";
            return false;
        }

        string clusterId = Encoding.Latin1.GetString(args[ClusterIdPosition]);
        string address = Encoding.Latin1.GetString(args[AddressPosition]);
        PeerPurpose purpose = PurposeOf(args);

        // The peer must support the version that this group uses. RequiredOf takes the sender's id to recognize a PROXY
        // connection from another shard group, for which an older version can be enough.
        int requiredVersion = PeerHandshake.RequiredOf((int)from, purpose, group.Version);
        refusal = PeerHandshake.VersionRefusal(version, requiredVersion)
            ?? FindRefusal(args, client, clusterId, (int)from, to) ?? ""; // empty if the peer is accepted
        if (purpose == PeerPurpose.Raft && group.IsStarted && clusterId != group.Self.ClusterId)
            membership.ReportForeignCluster(clusterId, address);

        if (refusal.Length > 0)
            return false;

        // RunAsync watches this user for lost permissions. PeerUser is set if the login matched raft.cluster-user and
        // raft.cluster-password; it has fixed rights, which ACL changes do not affect. Otherwise the peer depends on
        // User, the ACL user as which it is logged in.
        AclUser user = client.Session.PeerUser ?? client.Session.User;
        handshake = new InboundPeer(
            (int)from, address, purpose, user, PeerHandshake.Negotiate(version), UnverifiedLoginOf(client));
        return true;
    }

    /// <summary>
    /// Whether a refusal is expected, and indicates no misconfiguration. There are two such cases. This node may not
    /// have started yet. Or the peer wanted another node, because it tries every known address when a member is
    /// missing. If the peer expected that member at this address, it logs a warning of its own.
    /// </summary>
    public bool IsRoutine(string refusal) =>
        !group.IsStarted || refusal.StartsWith(WrongNodePrefix, StringComparison.Ordinal);

    /// <summary>
    /// Receives frames until the connection ends. Closes the connection if the peer's ACL user loses the permission for
    /// RAFT.PEER, or if the peer is removed from the cluster.
    /// </summary>
    public async Task RunAsync(InboundPeer peer, Transport transport)
    {
        int from = peer.NodeId;
        AclUser user = peer.User;

        void CloseIfRevoked(AclUser changed)
        {
            if (changed != user)
                return;

            // PeerHandshake.Row is RAFT.PEER's row in the command table.
            bool isDeleted = users.Find(user.Name) != user;
            if (isDeleted || !user.Rights.Selectors.Exists(selector => selector.Commands.Has(PeerHandshake.Row)))
                transport.Close();
        }

        void OnUserChanged(AclUser changed, AclRights before) => CloseIfRevoked(changed);

        void OnMemberRemoved(int removed)
        {
            if (removed == from)
                transport.Close();
        }

        users.Deleted += CloseIfRevoked;
        users.Changed += OnUserChanged;
        membership.MemberRemoved += OnMemberRemoved;
        try
        {
            if (group.WasRemoved(from))
                return; // removed after its handshake

            Task receiving = ReceiveAsync(transport, from, peer.Address, peer.Purpose);
            if (peer.UnverifiedLogin is { } login)
                _ = VerifyLoginAsync(login, transport, receiving);

            await receiving.ConfigureAwait(false);
        }
        finally
        {
            users.Deleted -= CloseIfRevoked;
            users.Changed -= OnUserChanged;
            membership.MemberRemoved -= OnMemberRemoved;
        }
    }

    // An unknown word counts as PROXY here, and FindRefusal refuses it.
    private static PeerPurpose PurposeOf(CommandArgs args)
    {
        if (args.Count <= PurposePosition)
            return PeerPurpose.Raft;
        return args.Is(PurposePosition, "lane"u8) ? PeerPurpose.Lane : PeerPurpose.Proxy;
    }

    /// <summary>
    /// The login that VerifyLoginAsync must check again; null if users are not replicated, or if the peer gave no
    /// password or this node's own. A session's Login holds its User and the hash of the password that it sent.
    /// </summary>
    private ClientLogin? UnverifiedLoginOf(ClientConnection client)
    {
        if (!users.AreReplicated(nodeStatus) || client.Session.Login is not { Password.Length: > 0 } login)
            return null;
        bool isOwnPassword = options.PeerCredentials is { } own
            && login.Password == AclPassword.Hash(ByteText.Encode(own.Password));
        return isOwnPassword ? null : login;
    }

    /// <summary>
    /// <see cref="TryAnswerLogin"/> cannot wait for the current users, so it may have accepted a revoked password. This
    /// checks the login again once this node has caught up.
    /// </summary>
    private async Task VerifyLoginAsync(ClientLogin login, Transport transport, Task receiving)
    {
        while (!receiving.IsCompleted)
        {
            // A read barrier passes once this node has applied all that was committed before it began.
            Completion<bool> caughtUp = new();
            bool hasBegun = nodeStatus.State == NodeState.Up
                && readBarrier.TryBegin(hasPassed => caughtUp.SetResult(hasPassed));
            if (hasBegun && await caughtUp.Task.ConfigureAwait(false))
            {
                AclRights rights = login.User.Rights;
                bool isValid = rights.IsEnabled
                    && (rights.NeedsNoPassword || rights.Passwords.Contains(login.Password));
                if (!isValid)
                    transport.Close();

                return;
            }

            await Platform.Delay(options.Raft.ElectionTimeout).ConfigureAwait(false);
        }
    }

    private Task ReceiveAsync(Transport transport, int from, string address, PeerPurpose purpose)
    {
        if (purpose == PeerPurpose.Proxy)
        {
            return hooks.Router is { } router
                ? PeerSession.RunAsync(transport, from, router.AcceptProxy(transport, address), logger)
                : Task.CompletedTask;
        }

        // This lets the node dial the peer even if no name server answers.
        if (transport.Remote is IPEndPoint source && HostPort.TryParse(address, out string host, out _))
            TcpDialer.AddHint(host, source.Address);

        return control.ServePeerAsync(transport, from, address, isLane: purpose == PeerPurpose.Lane, logger);
    }

    private string? FindRefusal(CommandArgs args, ClientConnection client, string clusterId, int from, long to)
    {
        // A node that is loading or joining cannot take messages yet.
        if (!group.IsStarted)
        {
            return nodeStatus.State == NodeState.Loading
                ? "this node is loading its data" : "this node is not a member of a cluster";
        }

        if (clusterId != group.Self.ClusterId)
            return $"this node belongs to cluster {group.Self.ClusterId}, not to {clusterId}";

        // The peer recognizes its removal by this prefix. "ERR " is cut off because the caller adds it to each refusal.
        if (group.WasRemoved(from))
            return $"{PeerHandshake.RemovedErrorPrefix["ERR ".Length..]}: it goes on without node {from}";

        // A node of another shard group sends OtherGroup in place of node ids.
        if (to != group.Self.NodeId && from != PeerHandshake.OtherGroup)
            return $"{WrongNodePrefix}{to}";

        bool hasPurpose = args.Count > PurposePosition;
        if (hasPurpose && !args.Is(PurposePosition, "proxy"u8) && !args.Is(PurposePosition, "lane"u8))
        {
            return $"connections for {Encoding.Latin1.GetString(args[PurposePosition])} are not known here: "
                + "run the same version on all nodes";
        }

        return FindTlsRefusal(client);
    }

    private string? FindTlsRefusal(ClientConnection client)
    {
        if (!options.PeersUseTls)
            return null;
        if (!client.TlsState.IsEncrypted)
            return "nodes of this cluster talk over TLS: set tls-cluster on all of them";
        if (options.Tls.AuthClients != TlsClientAuthentication.No && !client.TlsState.ShowedCertificate)
            return "a node has to show a certificate";
        return null;
    }

    /// <summary>Whether the input begins with a complete RAFT.PEER request that this user may run.</summary>
    private bool IsPermittedHandshake(ClientConnection client, ReadOnlySpan<byte> user, ReadOnlySpan<byte> input)
    {
        RequestParser parser = new() { IsAuthenticated = false };
        if (parser.Parse(input, out int length) != ParseStatus.Complete || parser.Count == 0)
            return false;

        CommandArgs args = parser.Args(parser.Frame(input, length));
        Command peer = PeerHandshake.Row;
        return client.Commands.Lookup(args) == peer && peer.Accepts(args.Count)
            && users.Find(user)?.Rights.Check(peer, args).IsDenied == false;
    }

    /// <summary>
    /// Records the login for statistics and MONITOR, because a client may use the nodes' credentials too.
    /// </summary>
    private void RecordLogin(ClientConnection client, Command command, byte[] frame)
    {
        // Queue the work without signalling the apply loop, which could then run on this network thread. Raft's next
        // step signals the loop.
        applyLoop.Add(Work.Run(() =>
        {
            RequestParser parser = new();
            parser.Parse(frame, out _);
            meter.RecordExecuted(command, parser.Args(frame), meter.Start(), failed: false, client.Requests);
        }));
    }
}
