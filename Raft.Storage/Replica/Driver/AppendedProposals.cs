using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Tracks the proposals that this member has appended as the leader, until each is committed, lost or timed out. Used
/// under the consensus lock.
/// </summary>
/// <remarks>
/// A proposal that times out normally fails. If the host still awaits its outcome, it stays queued and is "overdue",
/// and the host is asked again at every tick.
/// </remarks>
internal sealed class AppendedProposals<TWaiter>(
    IReplicaHost<TWaiter> host, RaftSteps steps, ProposalHeader header, TimeProvider time)
{
    private readonly StallTimer _timer = new(time);
    private long _completed; // how many waiters were resolved, or failed at their timeout
    private int _overdue; // how many of the oldest waiters are overdue

    /// <summary>The waiters with the ids of their entries, in log order.</summary>
    public PendingProposals<TWaiter> Waiters { get; } = new();

    public bool IsAnyOverdue => _overdue > 0;

    public bool IsAnyWithinDeadline => Waiters.Count > _overdue;

    public void FailAll()
    {
        while (Waiters.TryAbandon(out TWaiter waiter))
            host.OnLost(waiter, ProposalFate.Unknown);
    }

    /// <summary>
    /// Called at the end of a term. The forwarder, which sends proposals to the next leader, takes over those that the
    /// host still waits for. The others fail.
    /// </summary>
    public void MoveTo(ProposalForwarder<TWaiter> forwarder)
    {
        _overdue = 0;
        while (Waiters.TryAbandon(out EntryId id, out TWaiter waiter))
        {
            if (FindEntry(id) is { } entry && (host.SurvivesLeaderChange(waiter) || AwaitsOutcome(waiter, entry)))
                forwarder.AddAppended(id, entry.Payload.Span, waiter);
            else
                host.OnLost(waiter, ProposalFate.Unknown);
        }
    }

    /// <summary>Takes a committed entry's waiter, and fails the waiters whose entries it shows to be lost.</summary>
    public bool TryResolve(EntryId committed, out TWaiter waiter)
    {
        bool hasWaiter = false;
        waiter = default!;
        while (Waiters.TryResolve(committed, out TWaiter pending, out ProposalFate fate))
        {
            _completed++;
            _overdue = Math.Max(0, _overdue - 1);
            if (fate == ProposalFate.Committed)
            {
                waiter = pending;
                hasWaiter = true;
            }
            else
            {
                host.OnLost(pending, fate);
            }
        }

        return hasWaiter;
    }

    /// <summary>
    /// Handles the proposals whose deadline has passed, and returns whether any has newly timed out. Time does not
    /// count while <paramref name="isPaused"/> is true, and a large backlog extends the timeout.
    /// </summary>
    public bool Expire(TimeSpan timeout, bool isPaused, long backlogBytes)
    {
        // The timer numbers the waiters from 1: first the completed ones, then the overdue ones, then all others.
        long lastHandled = _completed + _overdue;
        long newest = _completed + Waiters.Count;
        long lastExpired = _timer.Sample(lastHandled, newest, timeout, isPaused, backlogBytes);
        bool hasExpired = lastExpired > lastHandled;
        if (hasExpired || _overdue > 0)
            AbandonOldest((int)(lastExpired - _completed));

        return hasExpired;
    }

    private void AbandonOldest(int count)
    {
        // Waiters leave the queue only at its front, so empty it and add back those that stay, in the same order.
        List<(EntryId Id, TWaiter Waiter)> all = [];
        while (Waiters.TryAbandon(out EntryId id, out TWaiter waiter))
            all.Add((id, waiter));

        _overdue = 0;
        foreach ((int place, (EntryId id, TWaiter waiter)) in all.Index())
        {
            if (place >= count)
            {
                Waiters.Add(id, waiter);
            }
            else if (AwaitsOutcome(waiter, FindEntry(id)))
            {
                Waiters.Add(id, waiter);
                _overdue++;
            }
            else
            {
                _completed++;
                host.OnLost(waiter, ProposalFate.Unknown);
            }
        }
    }

    private bool AwaitsOutcome(in TWaiter waiter, LogEntry? entry) => entry is { Type: EntryType.Application } proposed
        && host.AwaitsOutcome(waiter, header.Unwrap(proposed.Payload.Span), mayCommit: true);

    /// <summary>Reads an entry from the log; null if it has been truncated or overwritten.</summary>
    private LogEntry? FindEntry(EntryId id)
    {
        RaftLog log = steps.Log!;
        if (log.Last.Index < id.Index)
            return null;

        LogEntry entry = log.Slice(id.Index, maxCount: 1, maxBytes: long.MaxValue).Span[0];
        return entry.Id == id ? entry : null;
    }
}
