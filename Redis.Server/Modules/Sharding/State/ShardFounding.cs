using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Gives a new cluster the slots of raft.slot-config through a log entry, so that changing the option later has no
/// effect. A cluster that is bootstrapped from another group's snapshot instead replaces that group in the slot table.
/// </summary>
internal static class ShardFounding
{
    /// <exception cref="StorageException">The entry could not be committed.</exception>
    public static async Task RunAsync(
        NodeIdentity self, ShardProposals proposals, ShardState state, ShardingOptions options)
    {
        ShardWriter entry;
        if (state.Table is { } known)
        {
            if (known.Own.Id == self.ClusterId)
                return;

            entry = new ShardWriter(ShardAction.AssignSuccessorId).Text(known.Own.Id).Text(self.ClusterId);
        }
        else
        {
            _ = SlotRanges.TryParse(options.SlotConfig, out List<(int First, int Last)> slots);
            ShardTable wanted = ShardTable.ForSingleGroup(self.ClusterId,
                [.. slots.Select(range => new SlotRange(range.First, range.Last, SlotRole.Stable, 0))]);
            if (wanted.IsSingleGroupWithAllSlots)
                return;

            entry = new ShardWriter(ShardAction.Bootstrap).Text(self.ClusterId).Ranges(wanted.Own.Ranges);
        }

        if (await proposals.RunAsync(entry).ConfigureAwait(false) is { } failure)
            throw new StorageException($"The cluster could not be given its slots: {failure}");
    }
}
