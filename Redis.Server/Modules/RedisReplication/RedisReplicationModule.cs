using Microsoft.Extensions.Logging;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Replicates from an upstream Redis (REPLICAOF) and to Redis replicas (PSYNC), and imports append-only files.
/// </summary>
internal sealed class RedisReplicationModule : ServerModule, ISubcommandSource
{
    public IEnumerable<Subcommand> Subcommands => [MigrateCommand.Subcommand];

    public override IEnumerable<Command> Commands => [.. ReplicaOfCommands.Rows, .. ReplicaCommands.Rows];

    public override void AddOptions(ServerOptions options)
    {
        ReplicationOptions replication = options.Replication;

        // Tell the TLS configuration when replication needs its certificates.
        options.Tls.ModuleUses.Add(() => replication.UsesTls);
    }

    /// <summary>Registers the module's replicated state and its two kinds of log entry.</summary>
    public override void AddState(CommandContext context)
    {
        context.State.EntryKinds[EntryPayload.Source] =
            new EntryKind(SourceState.Of(context).Apply, SourceState.Of(context).IsQuick);
        context.State.EntryKinds[EntryPayload.Feed] = new EntryKind(ReplicaFeed.Of(context).Apply);
        context.State.VersionRaised += ReplicaFeed.Of(context).OnVersionRaised;
        DataReplacement.Of(context).Replaced += ReplicaFeed.Of(context).ForceFullResync;
        DataReplacement.Of(context).Replaced += PromotionState.Of(context).OnDataReplaced;
        context.State.SnapshotParts.Add(SourceState.Of(context));
        context.State.SnapshotParts.Add(ExactCopy.Of(context));
        context.State.SnapshotParts.Add(PromotionState.Of(context));
        context.State.SnapshotParts.Add(ReplicaFeed.Of(context));
    }

    public override IModuleService Attach(ModuleContext node) => new ReplicationService(node);

    public override IInitialData CreateInitialData(ServerOptions options, CommandContext context, ILogger logger) =>
        new AppendOnlyImport(options, context, logger);
}
