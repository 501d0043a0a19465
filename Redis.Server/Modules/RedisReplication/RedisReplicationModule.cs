namespace Redis.Server.Modules.RedisReplication;

/// <summary>Follows a Redis (REPLICAOF), and feeds plain Redis replicas (PSYNC).</summary>
internal sealed class RedisReplicationModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. ReplicaOfCommands.Rows, .. ReplicaCommands.Rows];

    public override void AddState(CommandContext context)
    {
        context.EntryKinds[EntryPayload.Source] = new EntryKind(context.Following.Apply, context.Following.IsQuick);
        context.EntryKinds[EntryPayload.Feed] = new EntryKind(context.ReplicaFeed.Apply);
        context.VersionRaised += context.ReplicaFeed.Upgraded;
        context.SnapshotParts.Add(context.Following);
        context.SnapshotParts.Add(context.ReplicaFeed);
    }
}
