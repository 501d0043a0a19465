using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The parts of a node that a connection needs to check and submit its requests. Only the classes that make up a
/// connection get it; commands and modules cannot reach it.
/// </summary>
internal sealed record ConnectionContext(
    ServerOptions Options, CommandTable Commands, LocalHandlers Handlers, CommandContext Engine, IGroupView Group,
    IReadBarrier ReadBarrier, IRequestSubmitter Submitter, ServerApplyLoop ApplyLoop, INodeControl Control,
    NodeStatus Status, NodeCapacity Capacity, UserDirectory Users, UserEntries UserEntries, Authenticator Logins,
    PeerAcceptor Peers, ClientRegistry Clients, CommandMeter Meter, ModuleHooks Hooks, ILogger Logger);
