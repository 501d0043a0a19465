using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage;
using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The replica of node 1 in a cluster of three, without threads and not yet started. What it sends is recorded, and the
/// test acts as the other nodes. The digest of its state is the index of the last applied entry.
/// </summary>
internal sealed class LoneMember
    : ApplyLoop<(LogEntry Entry, Action? Action)>, IReplicaHost<int>, IPeerLinks, IPeerLink, IDigestSource
{
    private readonly LoneDriver.Wire _sent = new();

    public LoneMember(RaftOptions? raft = null)
        : base("test loop", ApplyThreading.Manual)
    {
        Options = new RaftNodeOptions { Directory = "/data", Address = "n1:1", TimeProvider = Time };
        Options = raft is null ? Options : Options with { Raft = raft };
        StateMachineSnapshots<long> snapshots = new(
            new TestCounters(), null, new(Options, static _ => { }, NullLogger.Instance), new(null), new(),
            new(Options.Timeout, NullLogger.Instance), () => Replica!, Options);
        ReplicaOptions settings = new()
        {
            ProposalHeader = new ProposalHeader([0xFF]),
            TimeProvider = Time,
            DigestSource = this,
            ConfigureLog = static log => log with { HasThread = false, Schedule = static _ => { } },
        };
        Replica = new RaftReplica<int>(settings, this, admission: null, this, snapshots, this);
    }

    public ManualTime Time { get; } = new();

    public RaftNodeOptions Options { get; }

    public new RaftReplica<int> Replica { get; }

    public FaultyDisk Disk { get; } = new();

    public List<byte[]> Sent => _sent.Frames;

    public long Applied => AppliedIndex;

    long IReplicaHost.EntryTime => Replica.ClusterClock.Now;

    bool IDigestSource.IsSupportedByAll => true;

    TimeSpan IDigestSource.Interval => TimeSpan.Zero;

    IFrameQueue? IPeerLink.Queue => _sent;

    LongAppends IPeerLink.Appends { get; } = new(static () => null, int.MaxValue);

    int IPeerLink.LargeProposalBytes => int.MaxValue;

    public static ComputedDigest DigestAt(long index) => new(0, (UInt128)index, TimeSpan.Zero);

    /// <summary>Starts the replica, makes it the leader with the votes of node 2, and applies its whole log.</summary>
    public void Lead()
    {
        ReplicaFiles files = new("/data", "log", "snapshot", Disk);
        files.SaveIdentity("cluster", 1, isFounding: false);
        Replica.Open(files);
        Replica.Start(Options.Raft);
        Replica.Step(server => server.BootstrapTogether(
            [new Member(1, true, "", files.Identity.StoreId), new Member(2, true, "", 2), new Member(3, true, "", 3)]));
        files.Log!.Syncer.SyncOnce();
        WinElection();
    }

    /// <summary>As <see cref="Lead"/>, for a replica that runs as a follower.</summary>
    public void WinElection()
    {
        CollectVotes();
        Commit();
        RunApplyLoop();
    }

    /// <summary>Makes this follower the leader of a term in which nothing is committed yet.</summary>
    public void CollectVotes()
    {
        while (Replica.State.Role == RaftRole.Follower)
            Replica.Step(static server => server.Periodic(server.Options.ElectionTimeout));

        Replica.Step(static server => server.Receive(2, new VoteReply(server.Term + 1, true, Granted: true, 2)));
        Replica.Step(static server => server.Receive(2, new VoteReply(server.Term, false, Granted: true, 2)));
    }

    /// <summary>Makes the whole log durable on this leader and on node 2.</summary>
    public void Commit()
    {
        Replica.Files!.Log!.Syncer.SyncOnce();
        Replica.Step(static server =>
            server.Receive(2, new AppendReply(server.Term, true, server.Cursors.Last, default, 0, 2)));
    }

    public void RunApplyLoop() => RunPending();

    /// <summary>Delivers a frame from another node.</summary>
    public void Receive(int from, Action<IFrameQueue> write)
    {
        LoneDriver.Wire wire = new();
        write(wire);
        Replica.Steps.Receive(from, wire.Frames.Single(), new PeerFrameContext());
    }

    void IDigestSource.Compute(Action<ComputedDigest?> done) => done(DigestAt(Applied));

    IPeerLink? IPeerLinks.LinkTo(int nodeId) => nodeId is 2 or 3 ? this : null;

    IFrameLane IPeerLink.OpenLane() => _sent;

    void IPeerLinks.UpdateMembers(ClusterConfiguration configuration, int self)
    {
    }

    void IPeerLinks.Flush()
    {
    }

    void IReplicaHost.Fail(Exception exception) => Replica.Stop();

    void IReplicaHost<int>.OnCommitted(in LogEntry entry, ProposalId id, in int waiter) => Enqueue((entry, null));

    void IReplicaHost<int>.OnReadConfirmed(in int reader) => throw new NotSupportedException();

    void IReplicaHost<int>.OnRefused(in int waiter, ProposalRefusal reason) => throw new NotSupportedException();

    void IReplicaHost<int>.OnLost(in int waiter, ProposalFate fate) => throw new NotSupportedException();

    public override void Enqueue(Action action) => Enqueue((default, action));

    protected override WorkResult Execute(in (LogEntry Entry, Action? Action) work, bool isInline)
    {
        if (work.Action is { } action)
            action();
        else
            SetApplied(work.Entry.Id, work.Entry.Time);

        return WorkResult.Done;
    }
}
