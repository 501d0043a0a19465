namespace Redis.Server.Modules.Sharding;

/// <summary>The subcommands of RAFT.SHARDGROUP with which an operator shows or changes the coordinator.</summary>
internal sealed class CoordinatorCommands(IGroupView group, IReadBarrier readBarrier, ShardingService sharding)
{
    /// <summary>COORDINATOR: the coordinator's id or null, its epoch (term), and the metadata version here.</summary>
    public LocalResult Show(ClientConnection client, RespWriter reply) =>
        ShardCommands.Read(readBarrier, client, reply, answer =>
        {
            ShardState state = sharding.State;
            answer.ArrayHeader(3);
            string? id = state.HasOthers ? state.Coordination.Coordinator?.Id : group.Self.ClusterId;
            if (id is not null)
                answer.BulkString(id);
            else
                answer.Null();

            answer.Integer(state.Coordination.Position.Epoch);
            answer.Integer(state.Coordination.Position.Version);
        });

    /// <summary>
    /// HANDOVER group: moves the coordinator role from this group to another one, named by a prefix of its id.
    /// </summary>
    public async Task<string?> HandOverAsync(string name)
    {
        Coordination coordination = sharding.State.Coordination;
        if (!coordination.IsCoordinator || sharding.State.Table is not { } table)
            return "ERR this shard group is not the coordinator: see RAFT.SHARDGROUP COORDINATOR";

        ShardGroup[] found = [.. table.Groups.Where(group => group.Id.StartsWith(name, StringComparison.Ordinal))];
        if (found is not [{ ServesSlots: true } target])
            return $"ERR '{name}' does not name exactly one shard group that serves slots";

        GroupDigest[] digests = await sharding.Metadata.FetchDigestsAsync().ConfigureAwait(false);
        if (target != table.Own && !digests.Any(digest => digest.Group == target.Id))
            return $"ERR shard group {target.Id} does not answer";

        // The callback runs once the entry is applied, so the wait is for the position that includes the handover.
        Task<string?>? propagation = null;
        string? failure = await sharding.Proposals.RunAsync(new ShardWriter(ShardAction.HandOver).Text(target.Id),
            _ => propagation = sharding.Metadata.WaitForAllAsync(coordination.Position)).ConfigureAwait(false);
        if (failure is not null)
            return failure;

        string? missing = await propagation!.ConfigureAwait(false);
        return missing is null ? null : MetadataService.UnconfirmedChangeError(missing);
    }

    /// <summary>
    /// TAKEOVER address: resolves a conflict with the group at that address, whose metadata has diverged from this
    /// group's. This group becomes the coordinator, and overwrites the other's metadata once the two are linked.
    /// </summary>
    public async Task<string?> SupersedeAsync(string ownId, string address)
    {
        GroupDigest? theirs = await sharding.Finder.TryFetchDigestAsync(address).ConfigureAwait(false);
        if (sharding.State.IsRestored)
            return ShardState.RestoredError;
        if (!sharding.State.Coordination.Position.HasDivergedFrom(theirs?.Position))
            return $"ERR no shard group whose users and functions have diverged from this one's answers at {address}";
        return await sharding.Proposals.RunAsync(
            new ShardWriter(ShardAction.Supersede).Text(ownId).Position(theirs!.Position!)).ConfigureAwait(false);
    }

    /// <summary>TAKEOVER: makes this group the coordinator in place of a lost one.</summary>
    public async Task<string?> TakeOverAsync()
    {
        ShardState state = sharding.State;
        MetadataPosition own = state.Coordination.Position;
        if (!state.HasOthers || state.Coordination.IsCoordinator)
            return null; // this group already orders its own changes

        // A metadata change is acknowledged only after every group with slots has stored it. So a group with slots has
        // all acknowledged changes, and may take over. But a migrating slot may already belong to its target group. If
        // all of this group's slots are migrating, the coordinator may have stopped waiting for this group. At least
        // one slot must therefore be stable.
        ShardGroup group = state.Table!.Own;
        if (state.IsRestored || !own.IsOrdered || !group.HasStableSlots)
        {
            return state.IsRestored ? ShardState.RestoredError
                : "ERR only a group that has stable slots and has followed a coordinator can take over";
        }

        GroupDigest[] digests = await sharding.Metadata.FetchDigestsAsync().ConfigureAwait(false);
        // Refuse if the coordinator still answers, or if another group has later metadata. Otherwise begin an epoch
        // above every epoch that the other groups report.
        if (digests.Any(digest => digest.Group == own.Coordinator))
            return $"ERR the coordinator {own.Coordinator} answers: send it RAFT.SHARDGROUP HANDOVER";
        if (digests.Any(digest =>
            digest.Position is { } theirs && theirs.Lineage == own.Lineage && theirs.IsAfter(own)))
        {
            return "TRYAGAIN this shard group is catching up with another one";
        }

        long highestEpoch = digests.Max(digest => digest.Position?.Epoch) ?? 0;
        ShardWriter entry = new ShardWriter(ShardAction.TakeOver).Text(group.Id).Position(own).Number(highestEpoch);
        return await sharding.Proposals.RunAsync(entry).ConfigureAwait(false);
    }
}
