using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Replicates from an upstream Redis (REPLICAOF) and to Redis replicas (PSYNC), and imports append-only files.
/// </summary>
internal sealed class RedisReplicationModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. ReplicaOfCommands.Rows, .. ReplicaCommands.Rows];

    public override void AddOptions(ServerOptions options)
    {
        ReplicationOptions replication = options.Replication;

        // Tell the TLS configuration when replication needs its certificates.
        options.Tls.ModuleUses.Add(() => replication.UsesTls);
    }

    /// <summary>
    /// Registers the module's replicated state and its two kinds of log entry. "Source" is replication from an upstream
    /// Redis; "feed" is the command stream for Redis replicas.
    /// </summary>
    public override void AddState(CommandContext context)
    {
        context.EntryKinds[EntryPayload.Source] = new EntryKind(context.SourceState.Apply, context.SourceState.IsQuick);
        context.EntryKinds[EntryPayload.Feed] = new EntryKind(context.ReplicaFeed.Apply);
        context.VersionRaised += context.ReplicaFeed.OnVersionRaised;
        context.Replacement.Replaced += context.ReplicaFeed.ForceFullResync;
        context.SnapshotParts.Add(context.SourceState);
        context.SnapshotParts.Add(context.ReplicaFeed);
    }

    public override IModuleService Attach(ClientServices services) => new ReplicationService(services);

    public override IInitialData CreateInitialData(ServerOptions options, CommandContext context, ILogger logger) =>
        new AppendOnlyImport(options, context, logger);
}
