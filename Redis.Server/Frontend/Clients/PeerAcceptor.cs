using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Another node whose handshake was accepted, with the negotiated version. Its login is unverified if this node may
/// have checked it against outdated users.
/// </summary>
internal sealed record InboundPeer(
    int NodeId, string Address, PeerPurpose Purpose, AclUser User, int Version, ClientLogin? UnverifiedLogin);

/// <summary>
/// Logs in and accepts a connection from another node. Nodes connect to the client port, and send AUTH if they have a
/// password, followed by RAFT.PEER.
/// </summary>
internal sealed class PeerAcceptor(ServerOptions options, IGroupView group, INodeControl control, NodeStatus nodeStatus,
    ClusterMembership membership, UserDirectory users, PeerAuthenticator authenticator, ModuleHooks hooks,
    ILogger logger)
{
    // The positions of the arguments of RAFT.PEER.
    private const int VersionPosition = 1;
    private const int ClusterIdPosition = 2;
    private const int FromPosition = 3;
    private const int ToPosition = 4;
    private const int AddressPosition = 5;

    /// <summary>The position of the optional PROXY or LANE.</summary>
    public const int PurposePosition = 6;

    private string WrongNodePrefix => $"this node is {group.Self.NodeId}, not ";

    /// <summary>Answers a connection's first request if it is a node's valid AUTH. Otherwise returns false.</summary>
    public bool TryAnswerLogin(
        ClientConnection client, Command? command, CommandArgs args, ReadOnlySpan<byte> following) =>
        authenticator.TryAnswerLogin(client, command, args, following);

    /// <summary>
    /// Validates <c>RAFT.PEER version cluster-id from-id to-id address [PROXY|LANE]</c>. Returns false with the reason
    /// if the peer is refused.
    /// </summary>
    public bool TryAccept(CommandArgs args, ClientConnection client,
        [NotNullWhen(true)] out InboundPeer? peer, [NotNullWhen(false)] out string? refusal)
    {
        peer = null;
        if (Parse(args) is not { } handshake)
        {
            refusal = "malformed handshake between nodes";
            return false;
        }

        refusal = FindVersionRefusal(handshake)
            ?? FindMembershipRefusal(handshake)
            ?? FindPurposeRefusal(args)
            ?? FindTlsRefusal(client);
        if (handshake.Purpose == PeerPurpose.Raft && group.IsStarted && handshake.ClusterId != group.Self.ClusterId)
            membership.ReportForeignCluster(handshake.ClusterId, handshake.Address);

        if (handshake.Purpose == PeerPurpose.Raft && HostPort.TryParse(handshake.Address, out _, out _))
            membership.OnCalled(handshake.Address);

        if (refusal is not null)
            return false;

        // A login with raft.cluster-user and raft.cluster-password has a PeerUser, which ACL changes do not affect.
        AclUser user = client.Info.PeerUser ?? client.Info.User;
        peer = new InboundPeer(handshake.From, handshake.Address, handshake.Purpose, user,
            PeerHandshake.Negotiate(handshake.Version), authenticator.UnverifiedLoginOf(client));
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
        void CloseIfRevoked(AclUser changed)
        {
            if (changed == peer.User && !MayActAsPeer(changed))
                transport.Close();
        }

        void OnUserChanged(AclUser changed, AclRights before) => CloseIfRevoked(changed);

        void OnMemberRemoved(int removed)
        {
            if (removed == peer.NodeId)
                transport.Close();
        }

        users.Deleted += CloseIfRevoked;
        users.Changed += OnUserChanged;
        membership.MemberRemoved += OnMemberRemoved;
        try
        {
            if (group.WasRemoved(peer.NodeId))
                return; // removed after its handshake

            transport.HasFrameChecksums = true;
            Task receiving = ReceiveAsync(transport, peer.NodeId, peer.Address, peer.Purpose);
            if (peer.UnverifiedLogin is { } login)
                _ = authenticator.VerifyLoginAsync(login, transport, receiving);

            await receiving.ConfigureAwait(false);
        }
        finally
        {
            users.Deleted -= CloseIfRevoked;
            users.Changed -= OnUserChanged;
            membership.MemberRemoved -= OnMemberRemoved;
        }
    }

    private static Handshake? Parse(CommandArgs args)
    {
        if (!Numbers.TryParseInteger(args[VersionPosition], out long version)
            || !Numbers.TryParseInteger(args[FromPosition], out long from) || from != (int)from
            || !Numbers.TryParseInteger(args[ToPosition], out long to))
        {
            return null;
        }

        string clusterId = Encoding.Latin1.GetString(args[ClusterIdPosition]);
        string address = Encoding.Latin1.GetString(args[AddressPosition]);
        return new Handshake(version, clusterId, (int)from, to, address, PurposeOf(args));
    }

    // An unknown word counts as PROXY here, and FindPurposeRefusal refuses it.
    private static PeerPurpose PurposeOf(CommandArgs args)
    {
        if (args.Count <= PurposePosition)
            return PeerPurpose.Raft;
        return args.Is(PurposePosition, "lane"u8) ? PeerPurpose.Lane : PeerPurpose.Relay;
    }

    private bool MayActAsPeer(AclUser user)
    {
        Command raftPeer = PeerHandshake.Row;
        bool stillExists = users.Find(user.Name) == user;
        return stillExists && user.Rights.Selectors.Exists(selector => selector.Commands.Has(raftPeer));
    }

    private Task ReceiveAsync(Transport transport, int from, string address, PeerPurpose purpose)
    {
        if (purpose == PeerPurpose.Relay)
        {
            return hooks.Router is { } router
                ? PeerReader.RunAsync(transport, from, router.AcceptRelay(transport, address), logger)
                : Task.CompletedTask;
        }

        // This lets the node dial the peer even if no name server answers.
        if (transport.Remote is IPEndPoint source && HostPort.TryParse(address, out string host, out _))
            TcpDialer.AddHint(host, source.Address);

        return control.ServePeerAsync(transport, from, address, isLane: purpose == PeerPurpose.Lane, logger);
    }

    private string? FindVersionRefusal(Handshake handshake)
    {
        // A member must support this group's version. For a node of another shard group, an older one can be enough.
        int requiredVersion = PeerHandshake.RequiredOf(handshake.From, handshake.Purpose, group.Version);
        return PeerHandshake.VersionRefusal(handshake.Version, requiredVersion);
    }

    private string? FindMembershipRefusal(Handshake handshake)
    {
        // A node that is loading or joining cannot take messages yet.
        if (!group.IsStarted)
        {
            return nodeStatus.State == NodeState.Loading
                ? "this node is loading its data" : "this node is not a member of a cluster";
        }

        if (handshake.ClusterId != group.Self.ClusterId)
            return $"this node belongs to cluster {group.Self.ClusterId}, not to {handshake.ClusterId}";

        // The peer recognizes its removal by this prefix. "ERR " is cut off because the caller adds it to each refusal.
        if (group.WasRemoved(handshake.From))
            return $"{PeerHandshake.RemovedErrorPrefix["ERR ".Length..]}: it goes on without node {handshake.From}";

        bool isFromOwnShardGroup = handshake.From != PeerHandshake.OtherGroup;
        return handshake.To != group.Self.NodeId && isFromOwnShardGroup ? $"{WrongNodePrefix}{handshake.To}" : null;
    }

    private static string? FindPurposeRefusal(CommandArgs args)
    {
        if (args.Count <= PurposePosition || args.Is(PurposePosition, "proxy"u8) || args.Is(PurposePosition, "lane"u8))
            return null;

        return $"connections for {Encoding.Latin1.GetString(args[PurposePosition])} are not known here: "
            + "run the same version on all nodes";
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

    /// <summary>The arguments of RAFT.PEER. From and To are node ids.</summary>
    private sealed record Handshake(
        long Version, string ClusterId, int From, long To, string Address, PeerPurpose Purpose);
}
