using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Follows a Redis (REPLICAOF), and feeds plain Redis replicas (PSYNC).</summary>
internal sealed class RedisReplicationModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. ReplicaOfCommands.Rows, .. ReplicaCommands.Rows];

    public override void AddOptions(ServerOptions options)
    {
        ReplicationOptions replication = options.Replication;
        options.Tls.ModuleUses.Add(() => replication.UsesTls);
    }

    public override void AddState(CommandContext context)
    {
        context.EntryKinds[EntryPayload.Source] = new EntryKind(context.Following.Apply, context.Following.IsQuick);
        context.EntryKinds[EntryPayload.Feed] = new EntryKind(context.ReplicaFeed.Apply);
        context.VersionRaised += context.ReplicaFeed.Upgraded;
        context.Replacement.Replaced += context.ReplicaFeed.Break;
        context.SnapshotParts.Add(context.Following);
        context.SnapshotParts.Add(context.ReplicaFeed);
    }

    public override IModuleService Attach(ClientServices services) => new ReplicationService(services);

    public override IInitialData CreateInitialData(ServerOptions options, CommandContext context, ILogger logger) =>
        new AppendOnlyImport(options, context, logger);
}
