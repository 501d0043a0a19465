using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;

namespace Redis.Server.Replica;

/// <summary>
/// Gives commands and modules a read-only view of the Raft group. It reads the replica's state, under the consensus
/// lock where needed: Replica.Read runs a function under that lock, or returns its second argument if Raft is not
/// running.
/// </summary>
internal sealed class GroupView(Consensus consensus, CommandContext context, NodeStatus nodeStatus, RaftSection options)
    : IGroupView
{
    public event Action<RaftChange>? StateChanged;

    /// <summary>The index of the log's last entry when this node started.</summary>
    public long RecoveredIndex { get; set; }

    /// <summary>The group version that this node has proposed as the leader, or 0.</summary>
    public Func<int> ProposedVersion { private get; set; } = static () => 0;

    public NodeIdentity Self => consensus.Self;

    public bool IsStarted => Replica.IsStarted;

    public RaftChange State => Replica.State;

    /// <summary>The members, with the leader first. There are none while Raft is not running.</summary>
    public GroupMembers Members => Replica.Read<GroupMembers?>(MembersOf, null)
        ?? new GroupMembers(Self.ClusterId, Self.NodeId, 0, null, []);

    public RaftStatus? Status => Replica.Read<RaftStatus?>(static server => server.Status(), null);

    public ReplicaStatistics Statistics
    {
        get
        {
            // These values are available even while Raft is not running.
            ReplicaStatistics always = new(Replica.Counters, Replica.Clocks, Replica.Scrubber,
                Replica.Files?.Log?.Statistics, Replica.Files?.Snapshots.ReceivedBytes ?? 0,
                consensus.Backpressure.HoldCount) // how often reading from clients was paused
            {
                DiskWantedBytes = Replica.Disk.WantedFreeBytes,
                SlowSync = Replica.Steps.SlowSync,
            };
            return Replica.Read((server, log) => always with
            {
                LogBytes = log.FileSize,
                CacheBytes = log.CacheBytes,
                CacheEntries = log.CacheEntries,
                UncommittedBytes = server.WaitingBytes,
                PendingProposals = Replica.PendingCount,
            }, always);
        }
    }

    /// <summary>Null if the free space is unknown, which the files report as long.MaxValue.</summary>
    public long? DiskFreeBytes => Replica.Files?.FreeBytes is long free && free < long.MaxValue ? free : null;

    /// <summary>Knows which members run but are slow.</summary>
    public Raft.Storage.Limping.LimpDetector Limping => Replica.Limping;

    public IReadOnlyList<PeerLink> Links => consensus.Mesh.Links;

    public bool IsFollower => nodeStatus.State != NodeState.Uninitialized && State.Role != RaftRole.Leader;

    /// <summary>Whether this node leads, and has applied everything that earlier leaders committed.</summary>
    public bool IsUpToDateLeader =>
        Replica.Read(server => server.Role == RaftRole.Leader && HasAppliedRecoveredLog(server), false);

    /// <summary>
    /// Whether a follower may have committed entries before this leader. A follower can commit on its own up to the
    /// index that the leader has announced as synced.
    /// </summary>
    public bool MayTrailFollower =>
        Replica.Read(static server => server.AnnouncedIndex > server.Cursors.Committed, false);

    /// <summary>
    /// For how long this node has been unable to commit, in multiples of raft.proxy-response-timeout. When the outage
    /// is Overdue, plain requests fail. When it has Expired, clients are disconnected.
    /// </summary>
    public OutageStage Outage => (Replica.OutageDuration / options.ProxyResponseTimeout) switch
    {
        >= OutageRules.TimeoutsUntilExpiry => OutageStage.Expired,
        >= 1 => OutageStage.Overdue,
        _ => OutageStage.None,
    };

    /// <summary>
    /// Whether the group's Version allows entries with proposal ids, which forwarding needs. OldestPeer is the version
    /// of release 0.3.0, the oldest that is accepted as a peer, so every member supports it. A group that is new, or
    /// has opened old data, can still start below that version, and reaches it once it has a leader.
    /// </summary>
    public bool SupportsProposalIds => Version >= GroupVersion.OldestPeer;

    public bool ForwardsRequests => options.FollowerProxy && SupportsProposalIds;

    /// <summary>
    /// The group version, which is the feature level that all members support. Unlike AppliedVersion, it includes an
    /// increase that this leader has only proposed: every member applies that before this leader's later entries.
    /// </summary>
    public int Version => Math.Max(context.Version, ProposedVersion());

    public int AppliedVersion => context.Version;

    /// <summary>The timestamp that this node would give an entry as the leader, in Unix milliseconds.</summary>
    public long Time => Clock.Now;

    public ClusterClock Clock => consensus.Clock;

    private RaftReplica<RaftWaiter> Replica => consensus.Replica;

    private long AppliedIndex => consensus.ApplyLoop.AppliedIndex;

    /// <summary>This node's estimate of the leader's clock, by which reads decide whether a key has expired.</summary>
    public long ReadTime() => State.Role == RaftRole.Leader ? Time : Replica.LeaderTime ?? Time;

    public PeerLink? LinkTo(int nodeId) => consensus.Mesh.LinkTo(nodeId);

    /// <summary>
    /// Whether a member has stopped answering. Only the leader gets Raft messages from all members, so a follower
    /// relies on its own polls (SilentMembers), and takes its leader to be answering.
    /// </summary>
    public bool IsSilent(int nodeId) => State.Role == RaftRole.Leader
        ? Status?.Peers.Any(peer => peer.Id == nodeId && peer.Silence > 2 * options.ElectionTimeout) == true
        : nodeId != State.Leader && nodeStatus.SilentMembers.Contains(nodeId);

    public Task<IReadOnlyDictionary<int, DiskState>> SurveyDisksAsync(IReadOnlyCollection<int> voters) =>
        new DiskSurvey(Replica).RunAsync(voters);

    // Either applied index can be the later one. Raft's (Cursors.Applied) learns of the apply loop's (AppliedIndex)
    // with a delay, but jumps to a received snapshot before the loop has loaded it. ConfigurationAt throws for an index
    // before the latest snapshot, so both are read under the consensus lock, where no snapshot can intervene.
    public bool WasRemoved(int nodeId) => Replica.Read(
        server => server.ConfigurationAt(Math.Max(AppliedIndex, server.Cursors.Applied)).HasRemoved(nodeId), false);

    /// <summary>Whether this node has synced an entry, and how many other members are known to have done so.</summary>
    public (bool IsLocal, int Others) CountCopies(long index) => Replica.CountCopies(index);

    /// <summary>Null if this node is what a request needs; otherwise the error reply.</summary>
    /// <remarks>
    /// The first matching row decides. A "held" node has stopped before an entry that it cannot apply.
    /// <code>
    /// need            this node                                                 reply
    /// Member          has started Raft                                          null
    /// LeaderOrProxy   forwards requests, and is not held                        null
    /// any             has no cluster, or is joining one                         NOCLUSTER
    /// any             is loading its data                                       LOADING
    /// any             is held                                                   HELD
    /// any             leads                                                     null
    /// LeaderOrProxy   knows a leader, and is set to forward but cannot yet      LOADING
    /// any             knows the leader's address                                MOVED
    /// any             otherwise                                                 CLUSTERDOWN
    /// </code>
    /// </remarks>
    public byte[]? RefusalFor(Need need)
    {
        bool forwardsNow = ForwardsRequests && nodeStatus.Held is null;
        if (need == Need.Member && IsStarted)
            return null;
        if (need == Need.LeaderOrProxy && forwardsNow)
            return null;

        // This node may be configured to forward the request, but still be waiting for SupportsProposalIds.
        bool willForward = need == Need.LeaderOrProxy && options.FollowerProxy;

        // The second argument is the result if Raft is not running.
        return Replica.Read(server => RefusalUnlessLeader(server, willForward && server.Leader != 0),
            RefusalUnlessLeader(server: null, willForward: false))?.Reply;
    }

    /// <summary>Decides how this node refuses a request that it can neither serve nor forward.</summary>
    /// <param name="server">Null if Raft is not running; otherwise the caller must hold its lock.</param>
    /// <param name="willForward">
    /// Whether this node will forward the request once it has caught up. It then redirects nobody, because its clients
    /// may not understand MOVED.
    /// </param>
    public Refusal? RefusalUnlessLeader(RaftServer? server, bool willForward) => nodeStatus.State switch
    {
        NodeState.Uninitialized => Refusal.NoCluster,
        NodeState.Joining => Refusal.Joining,
        NodeState.Loading => Refusal.Loading,
        NodeState.Held => nodeStatus.Held?.Refusal ?? Refusal.Held,
        _ when server?.Role == RaftRole.Leader => null,
        _ when willForward => Refusal.Loading,
        _ when server?.Configuration.Find(server.Leader) is { } leader =>
            Refusal.Moved.To(slot: 0, HostPort.WithoutBrackets(leader.Address)),
        _ => Refusal.NoLeader,
    };

    /// <summary>
    /// Whether a new leader has applied what was committed before its term, or a follower has applied the log that it
    /// had at startup. Until then not even stale reads are served, because they would miss keys that were written long
    /// ago. Called under the consensus lock.
    /// </summary>
    public bool HasAppliedRecoveredLog(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        long applied = AppliedIndex;
        RaftLog log = Replica.Files!.Log!;
        // A leader has caught up once it has applied an entry of its own term. The log has no terms below its base.
        return server.Role == RaftRole.Leader
            ? applied >= log.Base.Index && log.TermAt(applied) == server.Term
            : applied >= Math.Min(RecoveredIndex, log.Last.Index);
    }

    public void OnStateChanged(RaftChange change) => StateChanged?.Invoke(change);

    private GroupMembers MembersOf(RaftServer server)
    {
        Member? leader = server.Configuration.Find(server.Leader);
        return new GroupMembers(Self.ClusterId, Self.NodeId, server.Term, leader,
            [.. server.Configuration.Members.OrderBy(member => member != leader)]);
    }
}
