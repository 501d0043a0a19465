using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The leader's part of the metadata protocol (<see cref="Coordination"/>). It keeps a messenger to every other group,
/// proposes the entries that their digests call for, and holds replies until all groups have a change. Apply thread
/// only, unless a member says otherwise.
/// </summary>
internal sealed class MetadataService : IDisposable
{
    private readonly ClientServices _services;
    private readonly ShardState _state;
    private readonly ILogger _logger;
    private readonly List<Waiter> _waiters = [];
    private volatile GroupMessenger[] _messengers = [];
    private volatile bool _isStopped;
    private Task _proposal = Task.CompletedTask;
    private Fence _fence;

    public MetadataService(ClientServices services, ILogger logger)
    {
        (_services, _state, _logger) = (services, services.Context.Shards, logger);
        _state.Changed += () => Array.ForEach(_messengers, messenger => messenger.Wake());
    }

    /// <summary>Whether something waits for the other groups, so that their digests are fetched more often.</summary>
    public bool IsUrgent => _state.IsCatchingUp || _waiters.Count > 0;

    /// <summary>How long a change may take to reach the coordinator, and again to reach all groups.</summary>
    public TimeSpan Timeout => _services.Options.Raft.ConnectionTimeout + _services.Options.Raft.ResponseTimeout;

    private Coordination Coordination => _state.Coordination;

    private bool IsOrderingSupported => _services.Context.Version >= GroupVersion.OrderedMetadata;

    /// <summary>The reply to a change that has been committed here, but not confirmed by the given groups.</summary>
    public static string NotYetIn(string groups) =>
        $"ERR done in this shard group, but not yet in {groups}: it follows as soon as possible";

    /// <summary>Any thread.</summary>
    public void Tick()
    {
        if (_state.Table is not null || _messengers.Length > 0 || _waiters.Count > 0)
            _services.Host.ApplyLoop.Post(Reconcile);
    }

    /// <summary>Reacts to the current table and digests.</summary>
    public void Reconcile()
    {
        UpdateMessengers();
        _state.Messages.Trim(_services.Host.ApplyLoop.ClusterTime);
        _waiters.RemoveAll(waiter => waiter.TryComplete());
        if (_fence != _state.Fence)
            Array.ForEach(_messengers, messenger => messenger.Refresh());

        _fence = _state.Fence;
        if (_messengers.Length > 0 && _proposal.IsCompleted && NextEntry(_state.Table!) is { } entry)
            _proposal = _services.Sharding.Proposals.RunAsync(entry, _ => _services.Host.ApplyLoop.Post(Reconcile));
    }

    /// <inheritdoc cref="IShardRouter.TryHoldReply"/>
    public bool TryHoldReply(RequestStream stream, RespWriter reply)
    {
        // A follower cannot ask a leader of release 0.2.0 to wait for it.
        if (!_state.Guard.HasChangedMetadata || !_state.HasOthers || reply.Written is [(byte)'-', ..]
            || !(IsOrderingSupported || _services.Host.Consensus.IsUpToDateLeader))
        {
            return false;
        }

        stream.Head!.MarkDeferred();
        _ = ReplyAsync(reply.Written.ToArray(), Coordination.Position);
        return true;

        async Task ReplyAsync(byte[] held, MetadataPosition position)
        {
            string? missing = await (_services.Host.Consensus.IsUpToDateLeader ? WaitForAllAsync(position)
                : AskLeaderToWaitAsync(position)).ConfigureAwait(false);
            _services.Host.ApplyLoop.Complete(stream, writer =>
            {
                if (missing is null)
                    writer.Raw(held);
                else
                    writer.Error(NotYetIn(missing));
            });
        }
    }

    /// <summary>Waits until all groups have reached a position. Returns null, or the groups that have not.</summary>
    public Task<string?> WaitForAllAsync(MetadataPosition position) => WaitAsync(Timeout, () =>
    {
        if (!_services.Host.Consensus.IsUpToDateLeader)
            return "the others (the leader has changed)";

        // A gossiped change of a group that serves slots is merged into the first epoch.
        if (!position.IsOrdered && Coordination.IsOrdered && _state.Table?.Own.ServesSlots != false)
            position = Coordination.Position;

        return Describe(messenger => !messenger.HasReached(position) && !messenger.IsExempt);
    });

    /// <summary>Fetches the digests of all groups that answer within raft.response-timeout. Any thread.</summary>
    public async Task<GroupDigest[]> FetchDigestsAsync()
    {
        IApplyLoop apply = _services.Host.ApplyLoop;
        Task waiting = await apply.RunAsync(() =>
        {
            UpdateMessengers();
            Array.ForEach(_messengers, messenger => messenger.Refresh());
            return WaitAsync(_services.Options.Raft.ResponseTimeout,
                () => Describe(messenger => !messenger.IsFresh && messenger.Failure.Length == 0));
        }).ConfigureAwait(false);
        await waiting.ConfigureAwait(false);
        return await apply.RunAsync(() => _messengers.Where(one => one.IsFresh).Select(one => one.Digest!).ToArray())
            .ConfigureAwait(false);
    }

    /// <summary>Any thread.</summary>
    public void Dispose()
    {
        _isStopped = true;
        Array.ForEach(_messengers, messenger => messenger.Dispose());
    }

    private ShardWriter? NextEntry(ShardTable table)
    {
        // Other groups redirect clients to the first node of this list.
        List<ShardNode> nodes = _services.Host.Group.Nodes;
        if (_services.Options.Sharding is { IsEnabled: true, IsExternal: false } && nodes.Count > 0
            && table.Find(table.Own.Id) is { } own && (own.Version == EntryId.None || !nodes.SequenceEqual(own.Nodes)))
        {
            return new ShardWriter(ShardAction.Nodes).Text(own.Id).Nodes(nodes).Entry(EntryId.None);
        }

        if (!Coordination.IsGossiping && !Coordination.IsOrdered
            && _messengers.Any(one => one.Digest is { Position: null }))
        {
            return new ShardWriter(ShardAction.BeginGossip).Text(table.Own.Id);
        }

        // With raft.external-sharding, groups do not exchange tables, and only the operator can vouch for them.
        bool isExternal = _services.Options.Sharding.IsExternal;
        if ((_state.IsRestored && !isExternal && HasHeardAll(table))
            || (_state.Fence == Fence.Joining && (isExternal || HasJoined(table))))
        {
            // Release 0.2.0 lifts the fence at any table entry.
            return IsOrderingSupported ? new ShardWriter(ShardAction.Resume).Flag(false)
                : new ShardWriter(ShardAction.Table).Table(table);
        }

        return IsOrderingSupported && !_state.IsRestored ? NextRoleChange(table, Coordination.Position) : null;
    }

    /// <summary>
    /// The author of the first epoch becomes the coordinator once all groups have joined it. A coordinator without
    /// slots hands over. A vacant role is taken by the group with the lowest slot, once no other group is ahead of it.
    /// </summary>
    private ShardWriter? NextRoleChange(ShardTable table, MetadataPosition own)
    {
        if (own.Owner == table.Own.Id && own.Coordinator.Length == 0)
            return _messengers.All(one => one.HasReached(own) || one.IsExempt) ? HandOverTo(table.Own.Id) : null;

        if (own.Owner == table.Own.Id)
        {
            GroupMessenger? next = table.Own.ServesSlots ? null : Array.Find(_messengers,
                one => one.Failure.Length == 0 && one.HasReached(own) && table.Find(one.Group)!.ServesSlots);
            return next is null ? null : HandOverTo(next.Group);
        }

        return table.Find(own.Owner) is null && Candidate()?.Id == table.Own.Id && _messengers.All(MayFollow)
            ? new ShardWriter(ShardAction.TakeOver).Text(table.Own.Id).Position(own)
                .Number(_messengers.Max(one => one.Digest?.Position?.Epoch ?? 0))
            : null;

        static ShardWriter HandOverTo(string group) => new ShardWriter(ShardAction.HandOver).Text(group);

        // A group that has not joined this lineage lacks its history.
        ShardGroup? Candidate() => table.Groups
            .Where(group => !own.IsOrdered || !_messengers.Any(
                one => one.Group == group.Id && one.Digest?.Position?.Lineage != own.Lineage))
            .OrderBy(group => group.Ranges.Where(range => range.Role != SlotRole.Importing)
                .Min(range => (int?)range.First) ?? KeySlot.Count)
            .ThenBy(group => group.Id, StringComparer.Ordinal).FirstOrDefault();

        // An unreachable group may still run release 0.2.0, which must keep gossiping.
        bool MayFollow(GroupMessenger one) => one.Digest is { Position: { } theirs } digest
            ? !theirs.IsAfter(own) || (theirs.Lineage != own.Lineage && !digest.ServesSlots)
            : one.IsExempt && !Coordination.IsGossiping;
    }

    /// <summary>
    /// Whether a restored group knows all that the others know. It must ask all of them: a slot may have moved to any
    /// group since the snapshot, and those that answer may have been restored too.
    /// </summary>
    private bool HasHeardAll(ShardTable table)
    {
        return _messengers.All(one => one.Digest is { } theirs
            ? theirs.Nodes.ContainsKey(table.Own.Id) && theirs.Position?.IsAfter(Coordination.Position) != true
                && !_state.Items.IsBehind(theirs) && !TableMerge.IsBehind(table, theirs)
            : one.IsExempt && _messengers.Any(other => HasForgotten(other.Digest, one.Group)));

        bool HasForgotten(GroupDigest? digest, string group) =>
            digest is { IsRestored: false, Nodes.Count: > 0 } && !digest.Nodes.ContainsKey(group);
    }

    /// <summary>
    /// Whether a group that gets its first slots has all acknowledged changes, and the coordinator will wait for it
    /// before acknowledging more.
    /// </summary>
    private bool HasJoined(ShardTable table) => Coordination.IsGossiping
        ? _messengers.All(one => one.IsExempt || one.Digest is { IsGossiping: true })
        : Coordination.IsCoordinator || _messengers.Any(one => one is { IsFresh: true, Digest.Position: { } theirs }
            && theirs.Owner == one.Group && Coordination.Position.Includes(theirs)
            && one.Digest.GroupsWithSlots.Contains(table.Own.Id));

    private async Task<string?> AskLeaderToWaitAsync(MetadataPosition position)
    {
        await Platform.Yield();
        try
        {
            using CancellationTokenSource timeout = Platform.NewTimeout(2 * Timeout);
            RespReply reply = await _services.Host.NodeClient.CallAsync(
                _services.Host.Consensus.LeaderAddress ?? throw new IOException("no leader is known"),
                ["RAFT.SHARDGROUP", "AWAIT", new ShardWriter().Position(position).ToBase64()], timeout.Token)
                .ConfigureAwait(false);
            return reply.IsError ? throw new IOException(reply.Text) : reply.Text.Length > 0 ? reply.Text : null;
        }
        catch (IOException exception)
        {
            return $"the others ({exception.Message})";
        }
    }

    /// <summary>Completes with null once there is no obstacle, or with the obstacle at the timeout.</summary>
    private Task<string?> WaitAsync(TimeSpan timeout, Func<string?> obstacle)
    {
        Waiter waiter = new(obstacle, Platform.TickCount + (long)timeout.TotalMilliseconds);
        _waiters.Add(waiter);
        _services.Host.ApplyLoop.Post(Reconcile);
        Array.ForEach(_messengers, messenger => messenger.Wake());
        return waiter.Result.Task;
    }

    /// <summary>Names the matching groups and why they lag; null if there is none.</summary>
    private string? Describe(Func<GroupMessenger, bool> isMissing)
    {
        string[] groups = [.. _messengers.Where(isMissing).Select(one => $"{one.Group} ({ReasonOf(one)})")];
        return groups.Length == 0 ? null : string.Join(", ", groups);

        string ReasonOf(GroupMessenger one) => one.Failure.Length > 0 ? one.Failure
            : one.Digest is { Position: null } && Coordination.IsOrdered ? "it must be upgraded" : "it does not answer";
    }

    private void UpdateMessengers()
    {
        string[] groups = !_isStopped && _services.Host.Consensus.IsUpToDateLeader && _state.Table is { } table
            ? [.. table.Groups.Select(group => group.Id).Where(id => id != table.Own.Id)] : [];
        GroupMessenger[] before = _messengers;
        if (groups.SequenceEqual(before.Select(one => one.Group)))
            return;

        _messengers = [.. groups.Select(id =>
            Array.Find(before, one => one.Group == id) ?? new GroupMessenger(id, _services, this, _logger))];
        foreach (GroupMessenger removed in before.Except(_messengers))
            removed.Dispose();

        foreach (GroupMessenger added in _messengers.Except(before))
            added.Start();
    }

    private sealed record Waiter(Func<string?> Obstacle, long Deadline)
    {
        public Completion<string?> Result { get; } = new();

        public bool TryComplete() =>
            Obstacle() is var obstacle && (obstacle is null || Platform.TickCount >= Deadline)
                && Result.TrySetResult(obstacle);
    }
}
