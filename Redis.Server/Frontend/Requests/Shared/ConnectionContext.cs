using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>The parts of a node that a connection needs to run local commands and to deliver replies.</summary>
internal sealed record ConnectionContext(
    ServerOptions Options, CommandTable Commands, LocalHandlers Handlers, CommandContext Engine,
    ServerApplyLoop ApplyLoop, UserDirectory Users, ClientRegistry Clients, CommandMeter Meter, ModuleHooks Hooks,
    IGroupView Group, ILogger Logger);
