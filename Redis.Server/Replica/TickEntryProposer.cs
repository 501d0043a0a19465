using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// On the leader, proposes an empty "tick" entry when a key has expired or a blocked command has timed out. Both take
/// effect by cluster time, which only entries advance.
/// </summary>
internal sealed class TickEntryProposer(Consensus consensus, NodeStatus nodeStatus, RaftSection options)
{
    // Each entry removes only a few expired keys. While more keys are left, this many are proposed together, so that
    // they share one round trip and one sync.
    private const int TickEntriesPerBacklogRound = 16;

    // 1 while an entry proposed by ProposeIfDue is in flight.
    private int _isInFlight;

    /// <summary>
    /// How long Raft may wait before its next tick: raft.periodic-interval, or less if a key expires or a blocked
    /// command times out earlier. Only a leader acts on that.
    /// </summary>
    public TimeSpan TickInterval => consensus.State.Role != RaftRole.Leader
        ? options.PeriodicInterval
        : TimeSpan.FromMilliseconds(
            Math.Clamp(NextDueTime - consensus.Clock.Now + 1, 0, (long)options.PeriodicInterval.TotalMilliseconds));

    /// <summary>
    /// The cluster time at which the next key expires or blocked command times out. For the node of an offline tool
    /// nothing is ever due, because the tool's result must not depend on how long it runs.
    /// </summary>
    private long NextDueTime => nodeStatus.IsOffline ? long.MaxValue : consensus.ApplyLoop.NextDueTime;

    /// <summary>Called on the apply thread after a batch with entries.</summary>
    public void OnApplied()
    {
        // Keys that expire together are removed over several tick entries.
        bool hasBacklog = consensus.ApplyLoop.NextDueTime < consensus.ApplyLoop.ClusterTime;
        ProposeIfDue(hasBacklog ? TickEntriesPerBacklogRound : 1);
    }

    public void ProposeIfDue(int count = 1)
    {
        if (consensus.State.Role != RaftRole.Leader || NextDueTime >= consensus.Clock.Now)
            return;

        bool wasInFlight = Interlocked.Exchange(ref _isInFlight, 1) != 0;
        if (wasInFlight)
            return;

        if (!TryPropose(count))
            Volatile.Write(ref _isInFlight, 0);
    }

    /// <summary>Appends up to <paramref name="count"/> entries in one step; false if none was accepted.</summary>
    private bool TryPropose(int count) =>
        consensus.Propose((RaftServer server, out EntryId last) =>
        {
            last = default;
            ProposeResult result = ProposeResult.Overloaded;
            for (int i = 0; i < count && consensus.Replica.Disk.HasSpaceFor(EntryPayload.TickBytes.Length); i++)
            {
                if (server.Propose(EntryPayload.TickBytes, out EntryId id) != ProposeResult.Accepted)
                    break;

                last = id;
                result = ProposeResult.Accepted;
            }

            return result;
        }, _ => Volatile.Write(ref _isInFlight, 0)) == ProposeResult.Accepted;
}
