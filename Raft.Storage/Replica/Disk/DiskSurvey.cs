using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// One check of the members' disks. A disk that has just hung still looks healthy, so a member's state is undecided at
/// first. It is decided once the member has synced all entries that were due when the check began, has synced any
/// further entry, or counts as stalled.
/// </summary>
internal sealed class DiskSurvey(RaftReplica replica)
{
    // A container's stop hook waits 10 s. This check and the hook's other requests must fit within that time.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly long _began = Platform.Timestamp;

    // For each member, the synced index that proves that its disk works.
    private readonly Dictionary<int, long> _proofs = [];
    private long? _replyCountAtStart;

    /// <summary>
    /// Returns the states of the given voters and of this node, at a leader or a follower. It ends as soon as those
    /// voters include a healthy majority. The result omits states that are still undecided then, or that no leader
    /// reports.
    /// </summary>
    public async Task<IReadOnlyDictionary<int, DiskState>> RunAsync(IReadOnlyCollection<int> voters)
    {
        Dictionary<int, DiskState> states = [];
        while (true)
        {
            bool isComplete = true; // if Raft does not run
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
