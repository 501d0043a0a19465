using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// One check of the members' disks. Callers use it to decide whether a majority would still work if a voter stopped or
/// lost its vote, and to answer SENTINEL CKQUORUM. Heartbeats cannot show that, because they need no disk. A disk that
/// has just hung still looks healthy, so a member's state is undecided until it reaches a target index, or counts as
/// stalled.
/// </summary>
internal sealed class DiskSurvey(RaftReplica replica)
{
    // A container's stop hook waits 10 s. This check and the hook's other requests must fit within that time.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly long _began = Platform.Timestamp;

    // For each member, the target index that it must sync to prove that its disk works: one more entry, unless none is
    // due (ExpectedOf). A member that has synced 10 must reach 11 if 15 is due, and passes at once if 10 is due.
    private readonly Dictionary<int, long> _proofs = [];

    // On a follower: how many replies about synced indexes had come from a leader before this check first asked.
    private long? _replyCountAtStart;

    /// <summary>
    /// Returns the disk states of this node and of the voters that the caller counts on, such as those that would
    /// remain after a stop. It runs at a leader or a follower, and ends early if the healthy ones among those voters
    /// are a majority of the whole group. The result omits states that are still undecided then, or that no leader
    /// reports.
    /// </summary>
    public async Task<IReadOnlyDictionary<int, DiskState>> RunAsync(IReadOnlyCollection<int> voters)
    {
        Dictionary<int, DiskState> states = [];
        while (true)
        {
            bool isComplete = true; // stays true if Raft is not running, because Step then skips the callback
            replica.Step(server => isComplete = TryComplete(server, voters, states));
            if (isComplete)
                return states;

            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// A member's state; null while it is undecided. The first call for a member fixes the index that it must reach.
    /// Called under the consensus lock.
    /// </summary>
    public DiskState? StateOf(RaftServer server, int member)
    {
        long synced = replica.Acknowledgers.SyncedBy(server, member);
        _proofs.TryAdd(member, Math.Min(synced + 1, Acknowledgers.ExpectedOf(server, member)));
        DiskState state = replica.Acknowledgers.StateOf(server, member);
        if (state == DiskState.Stalled || synced >= _proofs[member])
            return state;

        return Platform.ElapsedSince(_began) > Timeout ? DiskState.Stalled : null;
    }

    /// <summary>
    /// Records the states that are decided by now. True means that the check is over, not that the disks work: all
    /// states are decided, a healthy majority is found, or there is no leader that replies in time.
    /// </summary>
    private bool TryComplete(RaftServer server, IReadOnlyCollection<int> voters, Dictionary<int, DiskState> states)
    {
        if (server.Role != RaftRole.Leader)
        {
            // A follower learns the states from the leader, in a reply that arrives after the check began.
            DurabilityTracker tracker = replica.Durability;
            _replyCountAtStart ??= tracker.ReplyCount;
            tracker.Request(server.Leader);
            if (tracker.ReplyCount == _replyCountAtStart)
                return server.Leader == 0 || Platform.ElapsedSince(_began) > LeaderTimeout;
        }

        int[] members = [.. voters, server.NodeId];
        foreach (int member in members)
        {
            if (StateOf(server, member) is { } state)
                states[member] = state;
        }

        return members.All(states.ContainsKey) || server.Configuration.HasMajority(IsHealthy);

        bool IsHealthy(Member voter) => voters.Contains(voter.Id)
            && states.TryGetValue(voter.Id, out DiskState state) && state == DiskState.Healthy;
    }
}
