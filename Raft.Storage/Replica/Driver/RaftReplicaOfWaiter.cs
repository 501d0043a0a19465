using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Limping;
using Raft.Storage.Links;
using Raft.Storage.Scrubbing;

namespace Raft.Storage.LowLevel;

/// <summary>An input to Raft that may append an entry.</summary>
/// <param name="server">The server.</param>
/// <param name="id">The id of the entry, if it is accepted.</param>
internal delegate ProposeResult EntryProposal(RaftServer server, out EntryId id);

/// <summary>What a batch of requests needs from Raft.</summary>
[Flags]
internal enum BatchContent
{
    /// <summary>The batch only needs the lock, so that it runs in order with the host's callbacks.</summary>
    None = 0,

    /// <summary>It may append or forward proposals.</summary>
    Proposals = 1,

    /// <summary>It may request a read index.</summary>
    Reads = 2,
}

/// <summary>
/// The low-level Raft node, on which <see cref="RaftNode{TResult}"/> is built. It allocates nothing per request.
/// Instead of getting a task, the caller passes a waiter of its own with each proposal and read. When the request ends,
/// one callback of <see cref="IReplicaHost{TWaiter}"/> returns the waiter with the outcome.
/// </summary>
/// <remarks>
/// A request either takes a step of its own, or is part of a batch, which <see cref="Submit{TState}"/> runs as one step
/// without copying payloads:
/// <code>
/// request                   in its own step    within a batch
/// propose on any member     TryPropose         Forward
/// propose on the leader     Propose            Append
/// read                      TryRead            RequestRead
/// </code>
/// </remarks>
/// <typeparam name="TWaiter">Identifies a request. Its default value stands for no request.</typeparam>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class RaftReplica<TWaiter> : RaftReplica
{
    private readonly RaftSteps _steps;
    private readonly PayloadPacker _packer;

    /// <summary>Creates a replica that is not open yet.</summary>
    /// <param name="options">Its settings.</param>
    /// <param name="host">Receives the committed entries and the outcomes of requests.</param>
    /// <param name="loop">Runs the state machine. It is disposed with the replica.</param>
    /// <param name="format">Writes and reads snapshots.</param>
    public RaftReplica(ReplicaOptions options, IReplicaHost<TWaiter> host, ApplyLoop loop, ISnapshotFormat format)
        : this(options, host, loop, format, mesh: null)
    {
    }

    /// <summary>Creates a replica that is not open yet, and may have peers.</summary>
    /// <param name="options">Its settings.</param>
    /// <param name="host">Receives the committed entries and the outcomes of requests.</param>
    /// <param name="loop">Runs the state machine. It is disposed with the replica.</param>
    /// <param name="format">Writes and reads snapshots.</param>
    /// <param name="mesh">The connections to the other members; null if there will be none.</param>
    /// <param name="admission">Decides whether a proposal may enter the log. By default, if the disk has space.</param>
    internal RaftReplica(
        ReplicaOptions options, IReplicaHost<TWaiter> host, ApplyLoop loop, ISnapshotFormat format,
        PeerMesh? mesh, IProposalAdmission<TWaiter>? admission = null)
        : this(options, host, admission, loop, format, (IPeerLinks?)mesh ?? new NoLinks())
    {
    }

    internal RaftReplica(
        ReplicaOptions options, IReplicaHost<TWaiter> host, IProposalAdmission<TWaiter>? admission, ApplyLoop loop,
        ISnapshotFormat format, IPeerLinks links)
        : base(options, host, loop, format)
    {
        _packer = new PayloadPacker(options.PoolsPayloads, options.IsolatesPayloads);
        StatusExchange status = new(Clocks, Disk, Rotation);
        DriverParts parts = new(
            this, links, status, _packer, options.ProposalHeader, options.TimeProvider, options.Tracing,
            options.Logger);
        Driver = new RaftDriver<TWaiter>(host, admission ?? new DiskAdmission(this), parts);
        _steps = Driver.Steps;
        Driver.Digests = Digests = new StateDigests(this, links, options);
        Driver.Limping = Limping = new LimpDetector(this, links, Driver, options);
        Housekeeping += new UnappliedEntryRepair(this, links, options.Logger).OnTick;
        if (options.HoldHost is { } holdHost)
            Driver.Holds = Holds = new EntryHolds(this, holdHost, links, options);
    }

    /// <inheritdoc/>
    internal override RaftChange State => Driver.State;

    /// <inheritdoc/>
    internal override StateDigests Digests { get; }

    /// <inheritdoc/>
    internal override bool ReachesLeader => Driver.Forwarding.ReachesLeader;

    /// <summary>
    /// Identifies this run of the node, from start to exit. With a sequence number it forms a <see cref="ProposalId"/>,
    /// by which the leader drops duplicates. It is 0 before the start.
    /// </summary>
    internal long Session => Driver.Forwarding.Session;

    /// <summary>Statistics since the start.</summary>
    internal ReplicaCounters Counters => Driver.Counters;

    /// <summary>The number of waiters for entries that this member has appended as the leader.</summary>
    internal int PendingCount => Driver.PendingCount;

    /// <summary>
    /// A follower's estimate of the leader's wall clock, in Unix milliseconds; null if no leader has confirmed a read.
    /// It is never ahead of the leader, and never behind the leader's time at the last confirmed read.
    /// </summary>
    internal long? LeaderTime => Driver.LeaderTime.Now;

    /// <summary>
    /// Within a step: whether earlier proposals are still queued for a leader or on their way to it. If so, a new
    /// proposal must go through <see cref="Forward"/> even on the leader, so that it does not overtake them.
    /// </summary>
    internal bool IsForwarding => ForwarderOfStep().HasProposals;

    /// <summary>Within a step: the size of the proposals that are queued or forwarded.</summary>
    internal long ForwardedBytes => ForwarderOfStep().Bytes;

    /// <summary>Within a step: whether a leader is reachable, or was within the request timeout.</summary>
    internal bool ExpectsLeader => ForwarderOfStep().ExpectsLeader;

    /// <summary>
    /// For how long this member has reached no leader, or its requests have made no progress; otherwise zero. A lack of
    /// progress shows only once a request has timed out. Thread-safe.
    /// </summary>
    internal TimeSpan OutageDuration => Driver.Outage.Elapsed;

    internal RaftDriver<TWaiter> Driver { get; }

    internal override long Timeouts => Driver.Timeouts;

    internal override LimpDetector Limping { get; }

    internal override RaftSteps Steps => _steps;

    internal override Acknowledgers Acknowledgers => Driver.Acknowledgers;

    internal override DurabilityTracker Durability => Driver.Durability;

    /// <summary>
    /// Within a step, on a follower: whether the leader that appended an entry is known to have committed it. If so,
    /// that leader applies the entry itself and computes its result. If not, it may be deposed and get the entry only
    /// in a snapshot, so that it never computes the result for its client.
    /// </summary>
    internal bool IsCommittedByItsLeader(EntryId entry) =>
        entry.Term == Driver.LeaderCommit.Term && entry.Index <= Driver.LeaderCommit.Index;

    /// <summary>Proposes a payload through the current or next leader.</summary>
    /// <param name="payload">The payload, which is copied.</param>
    /// <param name="waiter">Identifies the proposal.</param>
    /// <param name="needsLeader">Whether to give up at once if no leader is known.</param>
    /// <returns>False if nothing was done, and no callback follows.</returns>
    public bool TryPropose(byte[] payload, TWaiter waiter, bool needsLeader = false) =>
        Driver.Forward(payload, waiter, needsLeader);

    /// <summary>Requests a linearizable read from the current or next leader.</summary>
    /// <param name="reader">Identifies the read.</param>
    /// <param name="needsLeader">Whether to give up at once if no leader is known.</param>
    /// <returns>False if nothing was done, and no callback follows.</returns>
    public bool TryRead(TWaiter reader, bool needsLeader = false) => Driver.TryRead(reader, needsLeader);

    /// <summary>On the leader: runs a step that appends an entry, such as a change of the members.</summary>
    /// <returns>The result of <paramref name="append"/>. A callback follows only if it is accepted.</returns>
    internal ProposeResult Propose(EntryProposal append, TWaiter waiter) => Driver.Propose(append, waiter);

    /// <summary>
    /// Whether this member has the entry on disk (IsLocal), and how many other members are known to have it (Others).
    /// </summary>
    /// <remarks>A follower asks the leader in the background, so only a later call has current figures.</remarks>
    internal (bool IsLocal, int Others) CountCopies(long index) => Driver.CountCopies(index);

    /// <summary>
    /// Runs a batch of <see cref="Append"/>, <see cref="Forward"/> and <see cref="RequestRead"/> calls as one step, and
    /// replicates the new entries. If called on the network event loop (<see cref="SocketLoop"/>), replication is
    /// deferred to the end of the loop's iteration, so that the batches of all connections share their messages.
    /// </summary>
    /// <param name="content">What the batch may do.</param>
    /// <param name="state">Passed to <paramref name="batch"/>, so that the delegate needs no closure.</param>
    /// <param name="batch">
    /// The delegate that makes the calls. Its server argument is null if the replica is not running. If the delegate
    /// throws, the replica fails.
    /// </param>
    internal void Submit<TState>(BatchContent content, TState state, Action<RaftServer?, TState> batch)
    {
        bool isDeferred = SocketLoop.TryDefer(Driver);
        using (_steps.Lock())
        {
            try
            {
                if (content != BatchContent.None && _steps.Server is { } server)
                {
                    BeginBatchStep(server, content);
                    batch(server, state);
                    EndBatchStep(server, isDeferred);
                }
                else
                {
                    batch(_steps.Server, state);
                }
            }
            catch (Exception exception)
            {
                _steps.Fail(exception);
            }
        }

        // Send the messages and signal the apply loop. Deliver would only repeat the TryDefer above before doing so.
        if (!isDeferred)
            Driver.DeliverNow();
    }

    /// <summary>
    /// Within a batch: space for a payload in a pooled block, for <see cref="Append"/> or <see cref="Forward"/>. Needs
    /// <see cref="ReplicaOptions.PoolsPayloads"/>.
    /// </summary>
    internal Memory<byte> AllocatePayload(int length)
    {
        Affinity.Require(ThreadRole.Consensus);
        return MemoryMarshal.AsMemory(_packer.BlockFor(length).Advance(length));
    }

    /// <summary>
    /// Within a batch, on the leader: appends an entry. The caller must do any admission check itself.
    /// </summary>
    /// <param name="payload">
    /// The payload, which must not be modified afterwards. A <see cref="ProposalHeader"/> (a prefix with the proposal's
    /// id) is optional, unless the payload's first bytes could be mistaken for such a header.
    /// </param>
    /// <param name="waiter">Identifies the proposal.</param>
    /// <param name="id">The id of the entry.</param>
    /// <returns>Whether the entry was accepted. Only then does a callback follow.</returns>
    internal ProposeResult Append(ReadOnlyMemory<byte> payload, in TWaiter waiter, out EntryId id)
    {
        ProposeResult result = ServerOfStep().Propose(payload, out id);
        if (result == ProposeResult.Accepted)
        {
            Driver.Counters.Proposals++;
            Driver.Await(id, waiter);
        }

        return result;
    }

    /// <summary>Within a batch: queues a proposal for the current or next leader, which may be this member.</summary>
    /// <param name="payload">
    /// The payload, which is not copied. It must begin with a <see cref="ProposalHeader"/> that contains this node's
    /// <see cref="Session"/>.
    /// </param>
    /// <param name="waiter">Identifies the proposal.</param>
    internal void Forward(ReadOnlyMemory<byte> payload, in TWaiter waiter)
    {
        ServerOfStep(); // throws if the replica is not running
        Driver.Counters.Proposals++;
        Driver.Forwarding.Add(payload, waiter);
    }

    /// <summary>
    /// Within a batch: requests a linearizable read. It is confirmed before any entry that is proposed after it.
    /// </summary>
    /// <returns>True if the read was confirmed during this call, as when this member is the only voter.</returns>
    internal bool RequestRead(in TWaiter reader)
    {
        Driver.Counters.Reads++;
        Driver.Reads.Request(ServerOfStep(), reader);
        return Driver.Reads.IsEmpty;
    }

    internal override void OnApplied() => Driver.OnApplied();

    internal override void FailProposalsInSnapshot(EntryId last, ClusterConfiguration members, AppliedProposals applied)
    {
        // AppliedProposals forgets removed nodes. If this node is one, any of its proposals may have been applied.
        bool isRemoved = members.HasRemoved(ProposalHeader.NodeOf(Session));
        long lastAppliedSequence = isRemoved ? long.MaxValue : applied.Latest(Session);
        Driver.Forwarding.FailCoveredBySnapshot(last, lastAppliedSequence);
    }

    private protected override void StartDriver(Func<IRaftCallbacks, RaftServer> create) =>
        Driver.Start(Files!, create);

    private protected override void StopDriver() => Driver.Stop();

    private protected override void TickDriver() => Driver.Periodic();

    private protected override void Flush() => Driver.Deliver();

    private void BeginBatchStep(RaftServer server, BatchContent content)
    {
        bool hasReads = (content & BatchContent.Reads) != 0;
        if (hasReads && server is { Role: RaftRole.Leader, Options.LeaseReads: true })
            _steps.AdvanceTime(server); // the lease depends on the current time

        _steps.Begin(server);
    }

    private void EndBatchStep(RaftServer server, bool defersReplication)
    {
        if (defersReplication)
            Driver.DeferReplication();
        else
            server.Replicate();

        _steps.End(server);
    }

    private ProposalForwarder<TWaiter> ForwarderOfStep()
    {
        Affinity.Require(ThreadRole.Consensus);
        return Driver.Forwarding;
    }

    private RaftServer ServerOfStep()
    {
        Affinity.Require(ThreadRole.Consensus);
        return _steps.Server ?? throw new InvalidOperationException("The replica does not run.");
    }

    private sealed class DiskAdmission(RaftReplica replica) : IProposalAdmission<TWaiter>
    {
        public ProposalRefusal Admit(
            RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload)
        {
            if (replica.Steps.Backlog.IsFull)
                return ProposalRefusal.Deferred;

            return replica.Disk.HasSpaceFor(payload.Length) ? ProposalRefusal.None : ProposalRefusal.DiskIsFull;
        }
    }

    private sealed class NoLinks : IPeerLinks
    {
        public IPeerLink? LinkTo(int nodeId) => null;

        public void UpdateMembers(ClusterConfiguration configuration, int self)
        {
        }

        public void Flush()
        {
        }
    }
}
