namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.SHARDGROUP MIGRATE slots: finds some keys of migrating slots and moves them, like RAFT.SCAN followed by
/// MIGRATE. Replies with the number of keys found. Once no key is left, the command copies the slots' stored RAFT.ONCE
/// replies to the target group and replies 0.
/// </summary>
internal sealed class SlotMigration(ServerOptions options, Databases databases, IReadBarrier readBarrier,
    ServerApplyLoop applyLoop, NodeClient nodeClient, ShardingService sharding)
{
    public LocalResult Run(ClientConnection client, string slots, RespWriter reply)
    {
        if (!SlotRanges.TryParseDashed(slots, out List<SlotRange> ranges))
            return reply.Fail("ERR couldn't parse slots");
        if (!sharding.Migration.TryBegin())
            return reply.Fail(sharding.Migration.BusyReason);

        return ShardCommands.Defer(client, RunAsync(ranges));
    }

    /// <summary>
    /// RAFT.SHARDGROUP TOKENS slots group-id: copies the slots' RAFT.ONCE tokens and their stored replies to the given
    /// group, and moves no keys. It is used when a migration is reverted, so that a request that is retried at that
    /// group gets its stored reply instead of running twice.
    /// </summary>
    public LocalResult CopyTokens(ClientConnection client, string slots, string group, RespWriter reply)
    {
        if (!SlotRanges.TryParseDashed(slots, out List<SlotRange> ranges))
            return reply.Fail("ERR couldn't parse slots");

        // The task's result is an error, or null for success. If the group is unknown here, no key has moved to it, so
        // the command succeeds without copying.
        return ShardCommands.Defer(client, sharding.State.Table?.Find(group) is { } target
            ? CopyTokensAsync(ranges, target) : Task.FromResult<string?>(null));
    }

    private async Task<string?> CopyTokensAsync(List<SlotRange> ranges, ShardGroup target)
    {
        Completion<bool> isCurrent = new();
        if (!readBarrier.TryBegin(isCurrent.SetResult) || !await isCurrent.Task.ConfigureAwait(false))
            return Refusal.NoLeader.Text;

        TokenMigration tokens = new(options, databases, applyLoop, nodeClient, sharding);
        return await tokens.RunAsync(target, ranges).ConfigureAwait(false);
    }

    /// <summary>Moves the next keys, and always ends the migration that Run has begun.</summary>
    private async Task<Action<RespWriter>> RunAsync(List<SlotRange> ranges)
    {
        try
        {
            (List<KeyBatch> batches, string? failure) = await FindAsync(ranges).ConfigureAwait(false);
            int count = batches.Sum(batch => batch.Keys.Count);
            failure ??= await sharding.Migration.RunAsync(batches, login: null).ConfigureAwait(false);

            // Once a scan finds no key, the slots' stored replies follow the keys. NextMigratingSlots returns slots
            // with one target group, so the first slot identifies that group.
            bool hasMovedAllKeys = failure is null && count == 0;
            if (hasMovedAllKeys
                && sharding.State.Table is { } table
                && NextMigratingSlots(table, ranges) is { Count: > 0 } slots
                && table.Owner(slots[0].First, SlotRole.Importing) is { } target)
            {
                TokenMigration tokens = new(options, databases, applyLoop, nodeClient, sharding);
                failure = await tokens.RunAsync(target, slots).ConfigureAwait(false);
            }

            return failure is null ? reply => reply.Integer(count) : reply => reply.Error(failure);
        }
        finally
        {
            sharding.Migration.End();
        }
    }

    /// <summary>
    /// Finds the next keys to move. An empty result ends the migration and must not be stale, so the scan runs after a
    /// read barrier.
    /// </summary>
    private async Task<FoundKeys> FindAsync(List<SlotRange> ranges)
    {
        FoundKeys noLeader = FoundKeys.Failed(Refusal.NoLeader.Text);
        while (true)
        {
            Completion<FoundKeys?> scanned = new();
            if (!readBarrier.TryBegin(isCurrent => scanned.SetResult(isCurrent ? TryScan(ranges) : noLeader)))
                return noLeader;

            if (await scanned.Task.ConfigureAwait(false) is { } found)
                return found;
        }
    }

    /// <summary>
    /// Returns the next keys to move, no keys if none is left, or a failure. Returns null if the scan stopped early
    /// without a key, as it does while the slot index is being built. The caller then scans again.
    /// </summary>
    private FoundKeys? TryScan(List<SlotRange> ranges)
    {
        ShardState state = sharding.State;
        if (state.MigrationRefusal is { } refusal)
            return FoundKeys.Failed(refusal);

        if (state.Table is not { } table || NextMigratingSlots(table, ranges) is not [_, ..] slots)
            return FoundKeys.Failed(ShardState.NotMigratingError);

        // Moved keys are deleted here, so every scan starts from the beginning. As in SCAN, a next cursor of 0 is the
        // end.
        SlotScan scan = new(state, databases[0], slots, options.Sharding.ScanSize);
        long nextCursor = scan.Next(cursor: 0);
        bool hasReachedEnd = nextCursor == 0;
        if (!hasReachedEnd && scan.Found.Count == 0)
            return null;

        return new FoundKeys(sharding.Migration.Batches(scan.Found), Failure: null);
    }

    /// <summary>
    /// Finds the first migrating slot in the ranges, and returns it with all others in the ranges that have the same
    /// target group and migration session.
    /// </summary>
    private static List<SlotRange> NextMigratingSlots(ShardTable table, List<SlotRange> ranges)
    {
        IEnumerable<int> slots = Enumerable.Range(0, KeySlot.Count)
            .Where(slot => table.PlaceOf(slot) == SlotPlace.Migrating && ranges.Exists(range => range.Includes(slot)))
            .GroupBy(slot => (table.Owner(slot, SlotRole.Importing)?.Id,
                table.Own.RangeOf(slot, SlotRole.Migrating).Session))
            .FirstOrDefault() ?? Enumerable.Empty<int>();
        List<SlotRange> joined = [];
        foreach (int slot in slots)
            SlotRange.Add(joined, slot, SlotRole.Migrating, session: 0);

        return joined;
    }

    private readonly record struct FoundKeys(List<KeyBatch> Batches, string? Failure)
    {
        public static FoundKeys Failed(string error) => new([], error);
    }
}
