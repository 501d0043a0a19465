using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage;
using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Node 1 of a cluster of three, without threads and not yet started. What it sends is recorded, and the test acts as
/// the other nodes. The digest of its state is the index of the last applied entry.
/// </summary>
internal sealed class LoneMember : INodeNetwork, IPeerLink, IDigestSource
{
    private readonly StateMachineLoop<long> _loop;
    private readonly LoneDriver.Wire _sent = new();

    public LoneMember(RaftOptions? raft = null)
    {
        Options = new RaftNodeOptions
        {
            Directory = "/data",
            Address = "n1:1",
            TimeProvider = Time,
            HasThreads = false,
            Schedule = Pool.Enqueue,
            ConfigureLog = static log => log with { HasThread = false, Schedule = static _ => { } },
        };
        Options = raft is null ? Options : Options with { Raft = raft };
        _loop = new StateMachineLoop<long>(new TestCounters(), new Watchers<long>(), Options, NullLogger.Instance);
        Member = new NodeMember(Options, (_, _) => this, _loop, _loop.Snapshots, NullLogger.Instance, digests: this);
    }

    public ManualTime Time { get; } = new();

    /// <summary>The work for the thread pool, which the test runs.</summary>
    public Queue<IThreadPoolWorkItem> Pool { get; } = new();

    public RaftNodeOptions Options { get; }

    public NodeMember Member { get; }

    public FaultyDisk Disk { get; } = new();

    public List<byte[]> Sent => _sent.Frames;

    public long Applied => _loop.AppliedIndex;

    bool IDigestSource.IsSupportedByAll => true;

    TimeSpan IDigestSource.Interval => TimeSpan.Zero;

    IFrameQueue? IPeerLink.Queue => _sent;

    LongAppends IPeerLink.Appends { get; } = new(static () => null, int.MaxValue);

    int IPeerLink.LargeProposalBytes => int.MaxValue;

    public static ComputedDigest DigestAt(long index) => new(0, (UInt128)index, TimeSpan.Zero);

    /// <summary>Starts the node, makes it the leader with the votes of node 2, and applies its whole log.</summary>
    public void Lead()
    {
        ReplicaFiles files = new("/data", "log", "snapshot", Disk);
        files.SaveIdentity("cluster", 1, isFounding: false);
        Member.Replica.Open(files);
        _loop.Open(files);
        Member.Start();
        Member.Step(server => server.BootstrapTogether(
            [new Member(1, true, "", files.Identity.StoreId), new Member(2, true, "", 2), new Member(3, true, "", 3)]));
        files.Log!.Syncer.SyncOnce();
        while (Member.State.Role == RaftRole.Follower)
            Member.Step(static server => server.Periodic(server.Options.ElectionTimeout));

        Member.Step(static server => server.Receive(2, new VoteReply(server.Term + 1, true, Granted: true, 2)));
        Member.Step(static server => server.Receive(2, new VoteReply(server.Term, false, Granted: true, 2)));
        Commit();
        RunApplyLoop();
    }

    /// <summary>Makes the whole log durable on this leader and on node 2.</summary>
    public void Commit()
    {
        Member.Replica.Files!.Log!.Syncer.SyncOnce();
        Member.Step(static server =>
            server.Receive(2, new AppendReply(server.Term, true, server.Cursors.Last, default, 0, 2)));
    }

    public void RunApplyLoop() => _loop.RunPending();

    /// <summary>Delivers a frame from another node.</summary>
    public void Receive(int from, Action<IFrameQueue> write)
    {
        LoneDriver.Wire wire = new();
        write(wire);
        Member.Replica.Steps.Receive(from, wire.Frames.Single(), new PeerFrameContext());
    }

    void IDigestSource.Compute(Action<ComputedDigest?> done) => done(DigestAt(Applied));

    IPeerLink? IPeerLinks.LinkTo(int nodeId) => nodeId is 2 or 3 ? this : null;

    IFrameLane IPeerLink.OpenLane() => _sent;

    int INodeNetwork.ProtocolOf(int nodeId) => NodeCodec.Version;

    bool INodeNetwork.HasInbound(int nodeId) => false;

    void INodeNetwork.AddInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

    void INodeNetwork.RemoveInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

    void INodeNetwork.SetAnnouncedAddress(int nodeId, string address) => throw new NotSupportedException();

    void INodeNetwork.DisconnectRemoved(ClusterConfiguration committed)
    {
    }

    void IPeerLinks.UpdateMembers(ClusterConfiguration configuration, int self)
    {
    }

    void IPeerLinks.Flush()
    {
    }

    void IDisposable.Dispose()
    {
    }
}
