using Raft.Core.Codec;
using Raft.Core.Simple;

namespace Raft.Core;

/// <summary>
/// A Raft node for a host with three callbacks: send, persist and apply. Pass it any number of messages and requests,
/// and then call <see cref="Step"/>. It keeps its log in memory, copies all bytes that it gets, and has no clock,
/// thread or I/O.
/// </summary>
/// <remarks>
/// Not thread-safe. Each request reports its outcome exactly once, during a later <see cref="Step"/>, unless the server
/// stops first. That callback may make new requests, which belong to the next batch.
/// </remarks>
public sealed class SimpleRaftServer
{
    private readonly ISimpleRaftHost _host;
    private readonly RaftServer _server;
    private readonly StoredState _stored;
    private readonly MessageBatch _messages;
    private readonly HeldOutputs _outputs;
    private readonly HostState _state;
    private readonly MemberChanges _changes;
    private readonly HandOvers _handOvers;
    private readonly Recovery _recovery;
    private readonly TimeSpan _requestTimeout;

    private LogEntry[] _receivedEntries = [];
    private (string? Reason, TimeSpan Until) _refusal;
    private TimeSpan? _lastStep;
    private long _clockOffset;
    private Phase _phase;
    private Exception? _failure;

    /// <summary>Starts or restarts a node. No callback is invoked.</summary>
    /// <param name="nodeId">The node's id, 1 or more. A node that has lost its storage needs a new one.</param>
    /// <param name="host">The callbacks. Their state machine starts empty.</param>
    /// <param name="stored">
    /// All that the host has stored. Without any bytes, the node waits for a bootstrap or a leader.
    /// </param>
    /// <param name="random">
    /// Usually <c>Random.Shared</c>. It also yields ids, so a simulation must not use a seed for two starts.
    /// </param>
    /// <param name="options">Timeouts and limits. By default, a command may have 64 MiB, and 256 MiB may wait.</param>
    /// <exception cref="InvalidDataException">The bytes are damaged, another node's or a later release's.</exception>
    /// <exception cref="ArgumentException">The id or an option is invalid, or lease reads are enabled.</exception>
    public SimpleRaftServer(
        int nodeId, ISimpleRaftHost host, ReadOnlySpan<byte> stored, Random random, RaftOptions? options = null)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(nodeId);
        ArgumentNullException.ThrowIfNull(host);
        ArgumentNullException.ThrowIfNull(random);
        options = (options ?? new RaftOptions()).WithDefaultLimits(64 << 20, 256 << 20);
        if (options.LeaseReads)
            throw new ArgumentException("Lease reads need a RaftServer.", nameof(options));

        _host = host;
        _requestTimeout = 10 * options.ElectionTimeout;
        _stored = new StoredState(nodeId, stored, random);
        _messages = new MessageBatch(_stored);
        _outputs = new HeldOutputs(_messages, _stored);
        options = options with { MaxUnappliedBytes = long.MaxValue }; // each step applies all that is committed
        _server = new RaftServer(nodeId, options, _stored.Log, _outputs, random, _stored.Restart);
        _state = new HostState(host, _server, _stored, _outputs);
        _changes = new MemberChanges(_server, _outputs);
        _handOvers = new HandOvers(_server, _outputs);
        _recovery = new Recovery(_server, _stored, _outputs, random);
    }

    private enum Phase { Collecting, Persisting, Releasing, Stopped }

    /// <summary>This node's id.</summary>
    public int NodeId => _server.NodeId;

    /// <summary>
    /// The leader's id, or 0 if none is known. It is a hint for clients, and may be out of date. To find out whether
    /// this node may act as the leader, use <see cref="LeadingTerm"/>.
    /// </summary>
    public int Leader => _server.Leader;

    /// <summary>
    /// The term in which this node leads, once it has applied all commands of earlier leaders. It is null at any other
    /// time, and during a <see cref="HandOver"/>.
    /// </summary>
    /// <remarks>
    /// A leader that is cut off or paused notices that late, so two nodes can briefly have a value. The later leader's
    /// is higher, which makes it a fencing token for other systems. A linearizable read still needs <see cref="Read"/>.
    /// </remarks>
    public long? LeadingTerm =>
        _state.Applied >= _server.State.Leadership?.FirstIndex && !_handOvers.IsInProgress && _phase != Phase.Stopped
            ? _server.Term : null;

    /// <summary>
    /// Why the request that was reported last has not succeeded, and what to do about it; null if it has succeeded.
    /// Read it in the request's callback. It is text for a log, and its wording may change.
    /// </summary>
    public string? OutcomeReason { get; private set; }

    /// <summary>Without snapshots, commands are rejected from here on, because a restart takes at most 2 GiB.</summary>
    internal long MaxStoredBytes { get; init; } = 1536 << 20;

    /// <summary>The live node's copy of what it must remember.</summary>
    internal StoredState Stored => _stored;

    private bool IsStorageFull => _stored.Length >= MaxStoredBytes;

    private bool IsLogFull => IsStorageFull && _host is not ISimpleRaftSnapshotHost;

    private TimeSpan Deadline => _server.State.Now + _requestTimeout;

    /// <summary>
    /// Ends a batch of inputs. It persists their changes with at most one call, and only then sends, applies and
    /// reports. Call it after each batch, and several times per heartbeat interval even without inputs.
    /// </summary>
    /// <param name="now">The reading of a monotonic clock, such as <c>Stopwatch.Elapsed</c>.</param>
    /// <remarks>An exception from a callback passes through, and stops the server for good.</remarks>
    /// <exception cref="ArgumentOutOfRangeException">The time is earlier than in the last call.</exception>
    /// <exception cref="InvalidOperationException">The server has stopped, or a step is running.</exception>
    public void Step(TimeSpan now)
    {
        if (_phase != Phase.Collecting)
            throw Unavailable();

        TimeSpan elapsed = now - (_lastStep ?? now);
        if (elapsed < TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(now), "Pass a monotonic clock's reading, not an interval.");

        _recovery.BeforeTick(elapsed);
        _server.Periodic(elapsed);
        _lastStep = now;
        AdvanceEntryClock();
        try
        {
            _phase = Phase.Persisting;
            PersistBatch();
            _phase = Phase.Releasing;
            ReleaseBatch();
            _phase = Phase.Collecting;
        }
        catch (Exception failure)
        {
            _failure = failure;
            _phase = Phase.Stopped;
            throw;
        }
    }

    /// <summary>Takes the bytes of one call of another node's <see cref="ISimpleRaftHost.Send"/>.</summary>
    /// <returns>
    /// False if they are malformed, or meant for another node or cluster. They are then ignored, and
    /// <see cref="Status"/> has a warning.
    /// </returns>
    public bool Receive(ReadOnlySpan<byte> message)
    {
        ThrowIfUnavailable();
        EntryId last = _stored.Log.Last;
        long ownCluster = _stored.ClusterId;
        try
        {
            ReadOnlySpan<byte> frame = _messages.Open(message, out int from, out long cluster);
            if (ownCluster != 0 && cluster != ownCluster)
            {
                _recovery.OnFrameOfOtherCluster(from, frame);
                return Refuse($"Node {from} belongs to another cluster. Call Bootstrap on only one node. After "
                    + "RecoverAlone, the other old nodes need empty storage and new ids.");
            }

            _stored.ClusterId = cluster; // a new node joins the first cluster that addresses it
            if (!_recovery.IsListening || _recovery.Admits(from, frame))
                MessageCodec.Deliver(_server, from, _stored.Payloads.Copy(frame), ref _receivedEntries);
        }
        catch (Exception refusal) when (refusal is FormatException or RaftInvariantException && !_server.IsBusy)
        {
            _stored.ClusterId = ownCluster;
            return Refuse(refusal.Message);
        }

        if (_stored.Log.Last != last)
            _stored.Payloads.KeepLastCopy();

        return true;
    }

    /// <summary>
    /// Reports that the connection from a node has closed. If that node was the leader, the election begins at once,
    /// and not after the election timeout. A false report does not depose a leader that the majority still hears.
    /// </summary>
    /// <param name="nodeId">The other node's id.</param>
    /// <exception cref="ArgumentOutOfRangeException">The id is less than 1.</exception>
    public void PeerDisconnected(int nodeId)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(nodeId);
        ThrowIfUnavailable();

        // Raft remembers each id until it hears from that node, so strangers must not fill its table.
        if (nodeId != NodeId && _server.Configuration.Find(nodeId) is not null)
            _server.PeerDisconnected(nodeId);
    }

    /// <summary>Returns a member's address, or null if it has none or this node knows no such member.</summary>
    /// <remarks>
    /// A node that joins or lags must answer a leader whose address it does not have yet. So the transport should also
    /// carry the sender's address, and prefer that one. This method may be called from any callback.
    /// </remarks>
    public string? AddressOf(int nodeId) =>
        _server.Configuration.Find(nodeId) is { Address: not "" and var address } ? address : null;

    /// <summary>
    /// Proposes a command at the leader. It is rejected if it is too large, or the log is full. Its outcome is unknown
    /// if the leader is deposed, or commits nothing for ten election timeouts.
    /// </summary>
    /// <param name="command">The bytes for <see cref="ISimpleRaftHost.Apply"/>.</param>
    /// <param name="onOutcome">On success, it runs right after this command is applied, and before the next.</param>
    public void Propose(ReadOnlySpan<byte> command, Action<RequestOutcome> onOutcome)
    {
        BeginRequest(onOutcome);
        EntryId id = default;
        ProposeResult result =
            IsLogFull ? ProposeResult.NoRoom
            : _handOvers.IsInProgress && Leader == NodeId ? ProposeResult.Transferring
            : _server.Propose(_stored.Payloads.Copy(command), out id);
        if (result == ProposeResult.Accepted)
        {
            _stored.Payloads.KeepLastCopy();
            _outputs.Proposals.Add(id, onOutcome);
            return;
        }

        _outputs.Report(onOutcome, Verdict.Of(result));
    }

    /// <summary>Begins a linearizable read, at any member. It ends within ten election timeouts.</summary>
    /// <param name="onOutcome">
    /// On success, read the state in this callback. It then has every command that succeeded before this call.
    /// </param>
    public void Read(Action<RequestOutcome> onOutcome)
    {
        BeginRequest(onOutcome);
        if (!_server.RequestRead(_outputs.AddRead(onOutcome, Deadline)))
            _outputs.ReadsFailed();
    }

    /// <summary>
    /// Founds a cluster with this node as its only member and leader. Call it on one node, on an operator's command.
    /// Never call it because the storage is empty: a node that has lost its disk would found a second cluster.
    /// </summary>
    /// <param name="onOutcome">Gets <see cref="RequestOutcome.Rejected"/> if the node already has a cluster.</param>
    public void Bootstrap(Action<RequestOutcome> onOutcome) => Bootstrap(address: "", onOutcome);

    /// <inheritdoc cref="Bootstrap(Action{RequestOutcome})" path="/summary"/>
    /// <param name="address">This node's address for <see cref="AddressOf"/>, in any form that the host likes.</param>
    /// <param name="onOutcome">Gets <see cref="RequestOutcome.Rejected"/> if the node already has a cluster.</param>
    public void Bootstrap(string address, Action<RequestOutcome> onOutcome)
    {
        ArgumentNullException.ThrowIfNull(address);
        BeginRequest(onOutcome);
        if (_stored.ClusterId != 0)
        {
            _outputs.Report(onOutcome, Verdict.Rejected("This node already belongs to a cluster."));
            return;
        }

        _stored.ClusterId = _server.State.StoreId;
        _server.Bootstrap(address);
        _outputs.Reports.Add((_stored.Log.Last.Index, onOutcome, Verdict.Succeeded));
    }

    /// <summary>
    /// Adds a node, at the leader. This succeeds once the node has caught up and votes. After ten election timeouts
    /// the outcome is unknown, and repeating the call waits again.
    /// </summary>
    /// <param name="nodeId">The node's id. That of a removed member, or one that lost its storage, is rejected.</param>
    /// <param name="onOutcome">Gets the outcome.</param>
    public void AddMember(int nodeId, Action<RequestOutcome> onOutcome) =>
        ChangeMember(MemberChangeKind.Add, nodeId, address: null, onOutcome);

    /// <inheritdoc cref="AddMember(int, Action{RequestOutcome})" path="/summary"/>
    /// <param name="nodeId">The node's id. That of a removed member, or one that lost its storage, is rejected.</param>
    /// <param name="address">
    /// The node's address, which <see cref="AddressOf"/> then returns on all members. A member without an address gets
    /// this one. If it has another, the call is rejected; use <see cref="MoveMember"/>.
    /// </param>
    /// <param name="onOutcome">Gets the outcome.</param>
    public void AddMember(int nodeId, string address, Action<RequestOutcome> onOutcome)
    {
        ArgumentNullException.ThrowIfNull(address);
        ChangeMember(MemberChangeKind.Add, nodeId, address, onOutcome);
    }

    /// <summary>Sets or changes a member's address, at the leader. It is safe to repeat the call.</summary>
    /// <param name="nodeId">The member's id, which may be the leader's own. Any other id is rejected.</param>
    /// <param name="address">The address that <see cref="AddressOf"/> returns from now on.</param>
    /// <param name="onOutcome">Gets the outcome.</param>
    public void MoveMember(int nodeId, string address, Action<RequestOutcome> onOutcome)
    {
        ArgumentNullException.ThrowIfNull(address);
        ChangeMember(MemberChangeKind.Move, nodeId, address, onOutcome);
    }

    /// <summary>
    /// Removes a member for good, at the leader. It is safe to repeat the call. A removed follower is not notified, so
    /// stop it yourself.
    /// </summary>
    /// <remarks>
    /// The call is rejected unless a majority of the voters that would remain answers and has caught up. Otherwise the
    /// cluster would stop. So remove dead members first.
    /// </remarks>
    /// <param name="nodeId">The member's id. That of the last voter, or one that was never used, is rejected.</param>
    /// <param name="onOutcome">Gets the outcome.</param>
    public void RemoveMember(int nodeId, Action<RequestOutcome> onOutcome) =>
        ChangeMember(MemberChangeKind.Remove, nodeId, address: null, onOutcome);

    /// <summary>
    /// Hands the leadership to another voter, so that a clean stop costs no election timeout. Call it on any node that
    /// is about to stop, and keep stepping until the outcome arrives. Proposals must be tried again meanwhile.
    /// </summary>
    /// <remarks>
    /// This also works if the host can still send but no longer receive. The outcome is then unknown, and takes longer.
    /// </remarks>
    /// <param name="onOutcome">
    /// Gets <see cref="RequestOutcome.Succeeded"/> once another node leads. A follower gets
    /// <see cref="RequestOutcome.NotLeader"/>, and the only voter <see cref="RequestOutcome.Rejected"/>. Any other
    /// outcome means that no voter was seen to take over in time (<see cref="RaftOptions.TransferTimeout"/>).
    /// </param>
    public void HandOver(Action<RequestOutcome> onOutcome)
    {
        BeginRequest(onOutcome);
        _handOvers.Add(onOutcome);
    }

    /// <summary>
    /// Makes this node the only member of a new cluster with its data, after a majority is lost for good, or to restore
    /// a copy of its stored bytes. <b>Acknowledged commands that this node has not stored are lost</b>, and commands
    /// whose outcome was unknown may take effect. The new cluster refuses the old nodes, so add empty ones.
    /// </summary>
    /// <remarks>
    /// The node first listens for three election timeouts, without voting. It cannot tell lost members from those that
    /// are stopped or cut off, so call this on one node, on an operator's command.
    /// </remarks>
    /// <param name="onOutcome">
    /// On success, this node leads and has applied its whole log. The call is rejected if another node leads, if a
    /// majority answers, if a member that this node does not know yet asks for its vote, if another survivor has been
    /// recovered already, or if this node has no data.
    /// </param>
    /// <param name="minTerm">
    /// The new cluster's <see cref="LeadingTerm"/> exceeds this, and in any case the old cluster's terms. A copy knows
    /// nothing of later recoveries, so if terms are fencing tokens, always pass the Unix time in microseconds.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">The term is so high that it could overflow.</exception>
    public void RecoverAlone(Action<RequestOutcome> onOutcome, long minTerm = 0)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(minTerm, RaftServer.MaxCounter / 2);
        BeginRequest(onOutcome);
        _recovery.Add(onOutcome, minTerm);
    }

    /// <summary>Returns the role, members and warnings for monitoring. It includes inputs not yet persisted.</summary>
    public RaftStatus Status()
    {
        RaftStatus status = _server.Status();
        status = status with { Peers = [.. status.Peers.Select(WithKnownLagTime)] };
        if (IsLogFull)
            status = status with { Warnings = [.. status.Warnings, Verdict.Of(ProposeResult.NoRoom).Reason!] };

        return _server.State.Now < _refusal.Until
            ? status with { Warnings = [.. status.Warnings, $"A message was refused. {_refusal.Reason}"] }
            : status;
    }

    /// <summary>Timestamps are not stored, and nodes share no clock, so only this leader's own compare.</summary>
    private PeerStatus WithKnownLagTime(PeerStatus peer) =>
        peer.Match < _server.State.Leadership!.FirstIndex ? peer with { LagTime = null } : peer;

    /// <summary>Timestamps never decrease, so the clock continues from the latest one of an earlier leader.</summary>
    private void AdvanceEntryClock()
    {
        long elapsed = _server.State.Now.Ticks / TimeSpan.TicksPerMillisecond;
        _clockOffset = Math.Max(_clockOffset, _server.State.LastEntryTime - elapsed);
        _server.Time = _clockOffset + elapsed;
    }

    private bool Refuse(string reason)
    {
        _refusal = (reason, Deadline);
        return false;
    }

    private void ChangeMember(MemberChangeKind kind, int nodeId, string? address, Action<RequestOutcome> onOutcome)
    {
        BeginRequest(onOutcome);
        _changes.Add(new MemberChange(kind, nodeId, address, Deadline, onOutcome));
    }

    private void PersistBatch()
    {
        long firstChanged = _server.State.Synced + 1;
        _outputs.ExpireReads(_server.State.Now);
        _outputs.ExpireProposals(_server.State.Now, Deadline);
        _recovery.Advance();
        _handOvers.Advance();
        _changes.Advance();
        bool hasNewSnapshot = _state.TryInstallSnapshot() || _state.TryTakeSnapshot(IsStorageFull);

        // Replies and ticks cause their own messages.
        if (firstChanged <= _stored.Log.Last.Index || _outputs.HasReads)
            _server.Replicate();
        else
            _server.State.Monitor.OnBatch();

        // Raft may count the entries as durable already, because all its outputs are held until they are. A commit can
        // append a further entry, which promotes a member.
        while (_server.State.Synced < _stored.Log.Last.Index)
            _server.LogSynced(_stored.Log.Last);

        _stored.Persist(_host, _server.State, firstChanged, hasNewSnapshot, sealDelay: _server.Options.ElectionTimeout);
    }

    private void ReleaseBatch()
    {
        // Callbacks may add inputs, whose outputs must wait for the next step.
        long committed = _server.State.Delivered;
        int reports = _outputs.Reports.Count;
        _messages.SendAll(_host);
        for (; reports > 0; reports--)
        {
            (long index, Action<RequestOutcome> onOutcome, Verdict verdict) = _outputs.Reports.Take();
            _state.ApplyThrough(index);
            OutcomeReason = verdict.Reason;
            onOutcome(verdict.Outcome);
        }

        _state.ApplyThrough(committed);
        _server.RecordApplied(committed);
    }

    private void BeginRequest(Action<RequestOutcome> onOutcome)
    {
        ArgumentNullException.ThrowIfNull(onOutcome);
        ThrowIfUnavailable();
    }

    private void ThrowIfUnavailable()
    {
        if (_phase is Phase.Persisting or Phase.Stopped)
            throw Unavailable();
    }

    private InvalidOperationException Unavailable() => _phase == Phase.Stopped
        ? new("The server has stopped after an exception. Start a new one from the stored bytes.", _failure)
        : new("A step is running. The host must use the server from one thread at a time, never call it from Persist "
            + "or SaveState, and never call Step from a callback.");
}
