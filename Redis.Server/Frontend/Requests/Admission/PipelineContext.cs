using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The parts of a node with which a network thread checks and submits requests. The engine and the apply loop are not
/// among them, because they belong to the apply thread.
/// </summary>
internal sealed record PipelineContext(
    ServerOptions Options, CommandTable Commands, LocalHandlers Handlers, EngineFacts Engine, UserDirectory Users,
    ClientRegistry Clients, CommandMeter Meter, ModuleHooks Hooks, IGroupView Group, ILogger Logger,
    IReadBarrier ReadBarrier, IRequestSubmitter Submitter, INodeControl Control, NodeStatus Status,
    NodeCapacity Capacity, UserEntries UserEntries, Authenticator Logins, PeerAcceptor Peers,
    SubscriptionBarrier Subscriptions)
{
    private readonly byte[] _newNames =
        CallerCache.Format(RenamedCommands.Compare(Users.Table, Commands, keepsOriginals: false));

    private readonly byte[] _bothNames =
        CallerCache.Format(RenamedCommands.Compare(Users.Table, Commands, keepsOriginals: true));

    /// <summary>The commands that rename-command has changed, in the form that log entries carry.</summary>
    public byte[] CommandNames => Options.Security.ScriptsKeepOriginalNames ? _bothNames : _newNames;
}
