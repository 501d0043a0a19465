using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Proposes the entries of a <see cref="WritePause"/>, and holds this node's writes back for as long as the log would
/// refuse them. Thread-safe.
/// </summary>
internal sealed class PauseLog(CommandContext engine, ClientPause pause, IGroupView group, IProposer proposer,
    ServerApplyLoop applyLoop, RaftSection options)
{
    private volatile bool _holdsWrites;
    private bool _isQueued;

    public long Stamp => engine.State.Pause.Stamp;

    /// <summary>Whether the group records pauses, or may turn out to once this node has replayed its log.</summary>
    public bool IsNeeded => group.AppliedVersion >= GroupVersion.LoggedPauses || group.IsReplayingLog
        || (group.IsStarted && group.AppliedVersion < GroupVersion.OldestPeer);

    /// <summary>Whether the last applied entry leaves writes paused.</summary>
    public bool IsPaused => engine.State.Pause.Until > applyLoop.ClusterTime;

    /// <summary>Returns whether this node's state of the pause has been committed. The default ends a pause.</summary>
    public Task<bool> TryCommitAsync(PauseSpan span, long stamp)
    {
        // The deadline rather errs early, so that no write is refused that its node has rightly released.
        long until = span.Kind == PauseKind.None ? WritePause.Ended : group.ReadTime() + span.MillisecondsLeft;
        return TryCommitAsync([EntryPayload.Pause, .. WritePause.Encode(until, stamp)], options.ConnectionTimeout);
    }

    /// <summary>Waits until the writes that this node has admitted are in the log, so that none is refused.</summary>
    public Task FlushWritesAsync() => TryCommitAsync(EntryPayload.TickBytes, options.ConnectionTimeout / 2);

    /// <summary>Called on the apply thread after a batch with entries.</summary>
    public void Update()
    {
        long until = engine.State.Pause.Until;
        bool isPaused = until > engine.Now;
        if (!isPaused && !_holdsWrites)
            return;

        // The leader's entry at the deadline releases the writes. If none comes, the rules of an outage take over.
        long grace = (long)options.ElectionTimeout.TotalMilliseconds;
        _holdsWrites = isPaused;
        pause.SetLogged(isPaused ? until - group.ReadTime() + grace : 0);
    }

    /// <summary>Follows snapshots, and a cluster time that runs at another speed than this node's clock.</summary>
    public void OnTick()
    {
        if ((!_holdsWrites && !IsPaused) || Interlocked.Exchange(ref _isQueued, true))
            return;

        applyLoop.Post(() =>
        {
            Volatile.Write(ref _isQueued, false);
            Update();
        });
    }

    private async Task<bool> TryCommitAsync(byte[] entry, TimeSpan limit)
    {
        // Without a leader, this node does not know the cluster time.
        if (group.AppliedVersion < GroupVersion.LoggedPauses || group.Is(NodeCondition.NoLeader | NodeCondition.NotUp))
            return false;

        Completion<bool> ended = new();
        bool isProposed = proposer.ProposeQueued(entry, fate =>
        {
            Update();
            ended.TrySetResult(fate == ProposalFate.Committed);
        });
        if (!isProposed)
            return false;

        Task<bool> outcome = ended.Task.WaitAsync(limit, Platform.Time);
        await ((Task)outcome).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return outcome is { IsCompletedSuccessfully: true, Result: true };
    }
}
