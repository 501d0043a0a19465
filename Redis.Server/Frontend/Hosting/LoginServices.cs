using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Logging;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Creates the services with which a node logs in clients and other nodes.</summary>
internal sealed class LoginServices
{
    public LoginServices(ModuleContext node, ILogger logger)
    {
        Comparison = new AccessComparison(node.Group, node.Status, node.NodeClient, node.Users, node.Options,
            node.Loggers.CreateRaftLogger<AccessComparison>());
        Warnings = new AccessWarnings(node, logger);
        LoginVerifier verifier = new(node.ReadBarrier, node.Status, node.Clients);
        Authenticator = new(node.Group, node.Users, verifier, new NodeLogin(node.Options.Raft, node.Users),
            Comparison, new PeerRefusalLog(node.Options, () => Platform.TickCount, logger));
        PeerAuthenticator peerLogins =
            new(node.Options, node.ReadBarrier, node.ApplyLoop, node.Status, node.Users, Authenticator, node.Meter);
        Peers = new PeerAcceptor(node.Options, node.Group, node.Control, node.Status, node.Membership, node.Users,
            peerLogins, node.Hooks, logger);
    }

    public AccessComparison Comparison { get; }

    public AccessWarnings Warnings { get; }

    public Authenticator Authenticator { get; }

    public PeerAcceptor Peers { get; }
}
