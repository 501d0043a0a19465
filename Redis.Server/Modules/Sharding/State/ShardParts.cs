namespace Redis.Server.Modules.Sharding;

/// <summary>What several groups add to the replicated state.</summary>
internal static class ShardParts
{
    extension(CommandContext context)
    {
        /// <summary>The groups that share the slots.</summary>
        public ShardState Shards => context.Parts.Get(static own => new ShardState(own));

        /// <summary>Decides which requests run in this group; null: all do, as there is no other.</summary>
        public SlotGuard? Guard => context.Slots as SlotGuard;
    }
}
