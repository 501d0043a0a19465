using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The leader's part of the protocol that gives all groups the same metadata (see <see cref="Coordination"/>). For
/// every other group, the service keeps a messenger: a connection that fetches the group's digest. From the digests,
/// the service decides which log entries to propose. It also delays the reply to a metadata change until all groups
/// have committed it. The same periodic step, Reconcile, keeps this group's node list current in the slot table, and
/// trims the pub/sub messages that are retained for other groups. Apply thread only, except where documented otherwise.
/// </summary>
/// <remarks>
/// Until groups are linked, each changes its own metadata. The first coordinator begins by merging the metadata of the
/// groups, and positions are ordered from its takeover on.
/// </remarks>
internal sealed class MetadataService : IDisposable
{
    private readonly ModuleContext _node;
    private readonly ShardState _state;
    private readonly ShardProposals _proposals;
    private readonly GroupFinder _finder;
    private readonly ILogger _logger;
    private readonly CatchUpCheck _catchUp;
    private readonly CoordinatorSuccession _succession;
    private readonly List<Waiter> _waiters = [];
    private volatile GroupMessenger[] _messengers = [];
    private volatile bool _isStopped;

    // The last proposal of Reconcile, which has at most one in flight.
    private Task _proposal = Task.CompletedTask;

    // This group's status at the last call of Reconcile.
    private (Fence, bool MayBeStale, bool IsCoordinator) _lastStatus;

    public MetadataService(ModuleContext node, ShardProposals proposals, GroupFinder finder, ILogger logger)
    {
        _proposals = proposals;
        _finder = finder;
        _node = node;
        _state = ShardState.Of(node.Engine);
        _logger = logger;
        _catchUp = new CatchUpCheck(_state, node, () => _messengers);
        _succession = new CoordinatorSuccession(_state.Coordination, () => _messengers);
        _state.Changed += () => Array.ForEach(_messengers, messenger => messenger.Wake());
    }

    /// <summary>
    /// Whether something is waiting for the other groups. If so, their digests are fetched more often.
    /// </summary>
    public bool IsUrgent => _state.IsCatchingUp || _waiters.Count > 0;

    /// <summary>
    /// The timeout for each of two steps: forwarding a change to the coordinator, and spreading it to all groups.
    /// </summary>
    public TimeSpan Timeout => _node.Options.Raft.ConnectionTimeout + _node.Options.Raft.ResponseTimeout;

    private Coordination Coordination => _state.Coordination;

    /// <summary>
    /// Whether an operator has split the cluster by removing a group with slots, and this side has yet to begin its own
    /// branch of the history of changes.
    /// </summary>
    private bool IsSplitPending => Coordination.NeedsBranch;

    private (Fence, bool MayBeStale, bool IsCoordinator) Status =>
        (_state.Fence, Coordination.MayBeStale, Coordination.IsCoordinator);

    /// <summary>The reply to a change that has been committed here, but not confirmed by the given groups.</summary>
    public static string UnconfirmedChangeError(string groups) =>
        $"ERR done in this shard group, but not yet in {groups}: it follows as soon as possible";

    /// <summary>Schedules Reconcile, which also ends the waits that have timed out. Thread-safe.</summary>
    public void Tick()
    {
        if (_state.Table is not null || _messengers.Length > 0 || _waiters.Count > 0)
            _node.ApplyLoop.Post(Reconcile);
    }

    /// <summary>
    /// Starts and stops messengers, completes waiters, and proposes the next entry that the slot table and the other
    /// groups' digests require.
    /// </summary>
    public void Reconcile()
    {
        Affinity.Require(ThreadRole.Apply);
        UpdateMessengers();
        _state.Messages.Trim(_node.ApplyLoop.ClusterTime);
        _waiters.RemoveAll(waiter => waiter.TryComplete());
        RefreshDigestsIfStatusChanged();

        // A follower has no messengers, and so proposes nothing.
        if (_messengers.Length > 0 && _proposal.IsCompleted && NextEntry(_state.Table!) is { } entry)
            _proposal = _proposals.RunAsync(entry, _ => _node.ApplyLoop.Post(Reconcile));
    }

    /// <summary>
    /// If the request that has just run has changed metadata, defers its reply until the other groups have committed
    /// the change, or the wait times out. Returns false if the caller must send the reply itself.
    /// </summary>
    public bool TryHoldReply(RequestQueue queue, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);

        if (!_state.Guard.HasChangedMetadata || !_state.HasOthers)
            return false;

        bool isError = reply.Written is [(byte)'-', ..];
        if (isError)
            return false;

        long number = queue.Head!.Number;
        queue.Head.MarkDeferred();
        _ = ReplyAsync(reply.Written.ToArray(), Coordination.Position);
        return true;

        async Task ReplyAsync(byte[] held, MetadataPosition position)
        {
            Task<string?> waiting =
                _node.Group.IsUpToDateLeader ? WaitForAllAsync(position) : AskLeaderToWaitAsync(position);
            string? missing = await waiting.ConfigureAwait(false);
            _node.ApplyLoop.Post(() =>
            {
                // If the request arrived while this group was alone, a later write may have ended its wait.
                if (queue.LastAnswered < number)
                    _node.ApplyLoop.Responder.Complete(queue, WriteReply);
            });

            void WriteReply(RespWriter writer)
            {
                if (missing is null)
                    writer.Raw(held);
                else
                    writer.Error(UnconfirmedChangeError(missing));
            }
        }
    }

    /// <summary>Waits until all groups have reached a position. Returns null, or the groups that have not.</summary>
    public Task<string?> WaitForAllAsync(MetadataPosition position)
    {
        Affinity.Require(ThreadRole.Apply);

        bool wasSplitAtStart = IsSplitPending;
        MetadataPosition? positionAfterMerge = null;
        return WaitAsync(Timeout, DescribePending);

        string? DescribePending()
        {
            // The wait succeeds once no messenger's group lags. But losing the leadership, or a split during the wait,
            // removes messengers whose groups may still lack the change. That must not count as success. A group that
            // was split off earlier had no part in this wait.
            bool hasSplitMeanwhile = IsSplitPending && !wasSplitAtStart;
            if (!_node.Group.IsUpToDateLeader || hasSplitMeanwhile)
                return "the others (the leader or the groups have changed)";

            // This is set only once, so that later changes do not prolong the wait.
            if (positionAfterMerge is null && WasMergedByFirstCoordinator(position))
                positionAfterMerge = Coordination.Position;

            MetadataPosition target = positionAfterMerge ?? position;
            return DescribeGroups(messenger => !messenger.HasReached(target) && !messenger.IsExempt)
                ?? DescribeUnexpectedSlotOwners(target);
        }
    }

    /// <summary>Fetches the digests of all groups that answer within raft.response-timeout. Thread-safe.</summary>
    public async Task<GroupDigest[]> FetchDigestsAsync()
    {
        ServerApplyLoop apply = _node.ApplyLoop;
        Task waiting = await apply.RunAsync(() =>
        {
            UpdateMessengers();
            Array.ForEach(_messengers, messenger => messenger.Refresh());
            return WaitAsync(_node.Options.Raft.ResponseTimeout,
                () => DescribeGroups(messenger => !messenger.IsFresh && !HasFailed(messenger)));
        }).ConfigureAwait(false);
        await waiting.ConfigureAwait(false);
        return await apply.RunAsync(
            () => _messengers.Where(peer => peer.IsFresh).Select(peer => peer.Digest!).ToArray()).ConfigureAwait(false);
    }

    /// <summary>Thread-safe.</summary>
    public void Dispose()
    {
        _isStopped = true;
        Array.ForEach(_messengers, messenger => messenger.Dispose());
    }

    /// <summary>Decisions must not rest on digests from before a change of this group's status.</summary>
    private void RefreshDigestsIfStatusChanged()
    {
        if (_lastStatus != Status)
            Array.ForEach(_messengers, messenger => messenger.Refresh());

        _lastStatus = Status;
    }

    /// <summary>
    /// A position from before the first coordinator cannot be compared with later ones. But if this group serves slots,
    /// that coordinator has merged its changes, so the current position includes them. A group without a table is
    /// alone, and serves all slots.
    /// </summary>
    private bool WasMergedByFirstCoordinator(MetadataPosition position) =>
        !position.IsOrdered && Coordination.IsOrdered && _state.Table is null or { Own.ServesSlots: true };

    /// <summary>
    /// The first entry that is due, or null: this group's node list, the end of its catching up, or a change of the
    /// coordinator.
    /// </summary>
    private ShardWriter? NextEntry(ShardTable table)
    {
        if (NodeListIfDue(table) is { } nodeList)
            return nodeList;
        if (_node.Engine.Version < GroupVersion.OrderedMetadata)
            return null; // this leader is about to raise the version

        if (_catchUp.MayLiftFence(table))
            return new ShardWriter(ShardAction.Resume).Flag(false); // not forced by an operator
        if (_catchUp.MayClearStaleMark(table))
            return new ShardWriter(ShardAction.CaughtUp).Text(table.Own.Id);

        // A restored group's table and position may be outdated. It neither takes over nor hands over while fenced.
        if (_state.IsRestored)
            return null;
        return _succession.NextEntry(table);
    }

    /// <summary>Records this group's members in the table if they have changed, or have no version yet.</summary>
    private ShardWriter? NodeListIfDue(ShardTable table)
    {
        // The leader comes first, because other groups redirect clients to the first node.
        List<ShardNode> nodes = _node.Group.Members.Nodes;
        bool publishesNodes = _node.Options.Sharding is { IsEnabled: true, IsExternal: false } && nodes.Count > 0;
        if (!publishesNodes || table.Find(table.Own.Id) is not { } own)
            return null;

        bool isRecorded = own.Version != EntryId.None && nodes.SequenceEqual(own.Nodes);
        if (isRecorded)
            return null;

        // The list gets its version when the entry is applied.
        return new ShardWriter(ShardAction.Nodes).Text(own.Id).Nodes(nodes).Entry(EntryId.None);
    }

    /// <summary>
    /// Lists the groups that have not reached a position and that have slots according to another group's table; null
    /// if there is none. Without this check, a change such as ACL DELUSER could be acknowledged while a group whose
    /// slots are unknown here still serves clients with the old users.
    /// </summary>
    /// <remarks>
    /// For example, this group is A, and B (the reporter) says that C has slots. C has not confirmed the change:
    /// <code>
    /// tables                          possible cause                                  A waits for C
    /// B's is later than A's           C got its first slots, and A has not heard yet  yes
    /// otherwise, if A's lacks C       an operator removed C from A's table only       unless B is exempt
    /// otherwise (A's table lists C)   B's digest is outdated                          not on B's word
    /// </code>
    /// </remarks>
    private string? DescribeUnexpectedSlotOwners(MetadataPosition position)
    {
        if (_state.Table is not { } table)
            return null;

        IEnumerable<string> groups =
            from reporter in _messengers
            from id in reporter.Digest?.GroupsWithSlots ?? []
            where id.Length > 0 // an empty list is parsed as one empty id
            where id != table.Own.Id
            where !_messengers.Any(peer => peer.Group == id && peer.HasReached(position))
            where IsCredible(reporter, id)
            select $"{id} (it has slots according to another group)";
        string list = string.Join(", ", groups.Distinct());
        return list.Length > 0 ? list : null;

        bool IsCredible(GroupMessenger reporter, string slotOwner)
        {
            if (_catchUp.HasLaterTable(reporter.Digest!, table))
                return true;

            // An exempt reporter is unreachable, so its digest is not renewed, and could hold up every change.
            bool isUnknownHere = table.Find(slotOwner) is null;
            return isUnknownHere && !reporter.IsExempt;
        }
    }

    /// <summary>Runs WaitForAllAsync on this group's leader, because only the leader has messengers.</summary>
    private async Task<string?> AskLeaderToWaitAsync(MetadataPosition position)
    {
        await Platform.Yield();
        try
        {
            using CancellationTokenSource timeout = Platform.NewTimeout(2 * Timeout);
            string leader = _node.Group.Members.Leader?.Address ?? throw new IOException("no leader is known");
            string[] request = ["RAFT.SHARDGROUP", "AWAIT", new ShardWriter().Position(position).ToBase64()];
            RespReply reply = await _node.NodeClient.CallAsync(leader, request, timeout.Token).ConfigureAwait(false);
            if (reply.IsError)
                throw new IOException(reply.Text);

            // The reply lists the groups that have not reached the position.
            if (reply.Text.Length > 0)
                return reply.Text;
            return null;
        }
        catch (IOException exception)
        {
            return $"the others ({exception.Message})";
        }
    }

    /// <summary>
    /// Polls <paramref name="describePending"/>, which describes what is still awaited. Completes with null once the
    /// function returns null, or with its last description at the timeout.
    /// </summary>
    private Task<string?> WaitAsync(TimeSpan timeout, Func<string?> describePending)
    {
        Waiter waiter = new(describePending, Platform.TickCount + (long)timeout.TotalMilliseconds);
        _waiters.Add(waiter);
        _node.ApplyLoop.Post(Reconcile);
        Array.ForEach(_messengers, messenger => messenger.Wake());
        return waiter.Result.Task;
    }

    /// <summary>
    /// Lists the groups that match the predicate, each with the reason why it lags; null if none matches.
    /// </summary>
    private string? DescribeGroups(Func<GroupMessenger, bool> isMissing)
    {
        string[] groups = [.. _messengers.Where(isMissing).Select(peer => $"{peer.Group} ({ReasonOf(peer)})")];
        return groups.Length == 0 ? null : string.Join(", ", groups);

        string ReasonOf(GroupMessenger peer)
        {
            if (HasFailed(peer))
                return peer.Failure;
            if (peer.Digest is { Position: null } && Coordination.IsOrdered)
                return "it must be upgraded";
            if (Coordination.Position.HasDivergedFrom(peer.Digest?.Position))
                return Coordination.DivergedReason;
            return "it does not answer";
        }
    }

    private static bool HasFailed(GroupMessenger peer) => peer.Failure.Length > 0;

    private void UpdateMessengers()
    {
        string[] groups = [];
        if (!_isStopped && _node.Group.IsUpToDateLeader && _state.Table is { } table)
            groups = [.. table.Groups.Select(group => group.Id).Where(id => id != table.Own.Id)];

        GroupMessenger[] before = _messengers;
        if (groups.SequenceEqual(before.Select(peer => peer.Group)))
            return;

        _messengers = [.. groups.Select(id =>
            Array.Find(before, peer => peer.Group == id)
                ?? new GroupMessenger(id, _node, _proposals, _finder, this, _logger))];
        foreach (GroupMessenger removed in before.Except(_messengers))
            removed.Dispose();

        foreach (GroupMessenger added in _messengers.Except(before))
            added.Start();
    }

    private sealed record Waiter(Func<string?> DescribePending, long Deadline)
    {
        public Completion<string?> Result { get; } = new();

        public bool TryComplete()
        {
            string? pending = DescribePending();
            bool isOver = pending is null || Platform.TickCount >= Deadline;
            return isOver && Result.TrySetResult(pending);
        }
    }
}
