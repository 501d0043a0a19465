using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// One check of whether the members' disks work. Heartbeats cannot show that, because they need no disk. So a member
/// with unsynced entries must sync one more of them, and its state is undecided until it does so or counts as stalled.
/// </summary>
internal sealed class DiskSurvey(RaftReplica replica)
{
    // The hook that stops a container runs this check, and has 10 s for all of its requests.
    private static readonly TimeSpan SyncTimeout = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan LeaderReplyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly long _startedAt = Platform.Timestamp;

    // For each member, the log index that it must sync to prove that its disk works.
    private readonly Dictionary<int, long> _targetIndexes = [];

    // On a follower: the number of reports received from a leader before this check first requested one.
    private long? _reportCountAtStart;

    private enum Progress
    {
        Waiting,
        AllDecided,
        HealthyMajority,
        NoLeader,
        RaftNotRunning,
    }

    private TimeSpan Elapsed => Platform.ElapsedSince(_startedAt);

    /// <summary>
    /// Returns the disk states of this node and of the given voters. It ends early if the healthy ones among those
    /// voters are a majority of the whole group, or if no leader replies. The result omits undecided members.
    /// </summary>
    public async Task<IReadOnlyDictionary<int, DiskState>> RunAsync(IReadOnlyCollection<int> voters)
    {
        Dictionary<int, DiskState> states = [];
        while (true)
        {
            Progress progress = Progress.RaftNotRunning; // in which case Step skips its callback
            replica.Step(server => progress = PollAll(server, voters, states));
            if (progress != Progress.Waiting)
                return states;

            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Begins or continues the check of one member. Returns its state, or null while that is undecided. Called under
    /// the consensus lock.
    /// </summary>
    public DiskState? PollMember(RaftServer server, int member)
    {
        long synced = replica.Acknowledgers.SyncedBy(server, member);
        long target = GetOrAddTarget(server, member, synced);
        DiskState knownState = replica.Acknowledgers.StateOf(server, member);
        if (synced >= target)
            return knownState;

        bool isStalled = knownState == DiskState.Stalled || Elapsed > SyncTimeout;
        return isStalled ? DiskState.Stalled : null;
    }

    /// <summary>The target is the member's next entry. If it has nothing left to sync, it passes at once.</summary>
    private long GetOrAddTarget(RaftServer server, int member, long synced)
    {
        long lastIndexToSync = Acknowledgers.ExpectedOf(server, member);
        _targetIndexes.TryAdd(member, Math.Min(synced + 1, lastIndexToSync));
        return _targetIndexes[member];
    }

    /// <summary>Adds the members that are decided by now to <paramref name="states"/>.</summary>
    private Progress PollAll(RaftServer server, IReadOnlyCollection<int> voters, Dictionary<int, DiskState> states)
    {
        if (server.Role != RaftRole.Leader)
        {
            RequestReport(server.Leader);
            if (!HasFreshReport())
                return server.Leader == 0 || Elapsed > LeaderReplyTimeout ? Progress.NoLeader : Progress.Waiting;
        }

        int[] members = [.. voters, server.NodeId];
        foreach (int member in members)
        {
            if (PollMember(server, member) is { } state)
                states[member] = state;
        }

        if (members.All(states.ContainsKey))
            return Progress.AllDecided;

        return server.Configuration.HasMajority(IsHealthy) ? Progress.HealthyMajority : Progress.Waiting;

        bool IsHealthy(Member voter) => voters.Contains(voter.Id)
            && states.TryGetValue(voter.Id, out DiskState state) && state == DiskState.Healthy;
    }

    /// <summary>Asks the leader how far each member has synced. Its report updates replica.Acknowledgers.</summary>
    private void RequestReport(int leader)
    {
        _reportCountAtStart ??= replica.Durability.ReplyCount;
        replica.Durability.Request(leader);
    }

    private bool HasFreshReport() => replica.Durability.ReplyCount != _reportCountAtStart;
}
