namespace Redis.Server.Modules.Sharding;

/// <summary>Spreads the hash slots over several Raft groups.</summary>
internal sealed class ShardingModule : ServerModule
{
    public override IEnumerable<Command> Commands => ShardCommands.Rows;

    public override void AddState(CommandContext context)
    {
        ShardState shards = context.Shards;
        shards.Common.Users = context.Users;
        context.EntryKinds[EntryPayload.Shards] = new EntryKind(shards.Apply);
        context.TermBegan += shards.BeginTerm;
        context.SnapshotParts.Add(shards);
        context.SnapshotParts.Add(shards.Common);
        context.SnapshotParts.Add(shards.Announcements);
    }
}
