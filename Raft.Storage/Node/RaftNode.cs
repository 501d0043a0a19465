using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage;

/// <summary>Starts nodes: <c>await RaftNode.StartAsync(options, stateMachine)</c>.</summary>
public static class RaftNode
{
    /// <summary>
    /// Starts a node: restores its state and begins to listen. It bootstraps or joins its cluster in the background,
    /// and any call made meanwhile waits until the node is a member.
    /// </summary>
    /// <param name="options">The node's settings.</param>
    /// <param name="stateMachine">The state machine, in its initial state.</param>
    /// <param name="cancellationToken">Cancels the start.</param>
    /// <exception cref="ArgumentException">A setting is out of its range, or the node would listen beyond loopback
    /// without a certificate or <see cref="RaftNodeOptions.TrustedNetwork"/>.</exception>
    /// <exception cref="StorageException">The directory is in use, damaged, or cannot be used; its application version
    /// exceeds <see cref="RaftNodeOptions.ApplicationVersion"/>; or this build replays the log to another state than
    /// the previous build had when it stopped.</exception>
    /// <exception cref="RaftEntryFailedException">This build cannot apply an entry that the previous one
    /// had.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">The address is not this machine's, or in use.</exception>
    public static async Task<RaftNode<TResult>> StartAsync<TResult>(
        RaftNodeOptions options, IStateMachine<TResult> stateMachine, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(stateMachine);
        options.Validate();

        // Precompile the election code, so that the JIT compiler does not slow the first failover. Skip this if the
        // node has been given a substitute for the real disk.
        if (options.Disk is null)
            JitWarmUp<TResult>.Begin();

        RaftNode<TResult> node = new(options, stateMachine);
        try
        {
            await Platform.Run(node.Open, cancellationToken).ConfigureAwait(false);
            return node;
        }
        catch
        {
            await node.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Starts a node without a state machine, for leader election alone (<see cref="RaftNode{TResult}.LeadAsync"/>). It
    /// still needs its directory, for its vote and the list of members.
    /// </summary>
    /// <inheritdoc cref="StartAsync{TResult}" path="/param[@name!='stateMachine']|/exception"/>
    public static Task<RaftNode<NoState>> StartAsync(
        RaftNodeOptions options, CancellationToken cancellationToken = default) =>
        StartAsync(options, new NoState(), cancellationToken);

    /// <summary>
    /// Restores a backup as the first node of a new cluster. Then start that node with the same options, and the others
    /// with empty directories. Terms and dictionary versions jump above those of the old cluster.
    /// </summary>
    /// <param name="options">The node's settings. Its directory must be empty.</param>
    /// <param name="backup">What <see cref="RaftNode{TResult}.BackupAsync"/> wrote. If it cannot seek, such as the
    /// body of a request, it is copied to a temporary file first.</param>
    /// <param name="cancellationToken">Cancels the wait, but not work that has begun.</param>
    /// <exception cref="InvalidOperationException">The directory already belongs to a node, or a working cluster with
    /// this name answers at <see cref="RaftNodeOptions.Members"/>.</exception>
    /// <exception cref="SnapshotDamagedException">The stream is not a complete backup.</exception>
    /// <exception cref="StorageException">The directory cannot be used, or the backup's application version exceeds
    /// <see cref="RaftNodeOptions.ApplicationVersion"/>.</exception>
    public static Task RestoreAsync(
        RaftNodeOptions options, Stream backup, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(backup);
        options.Validate();
        return NodeBackup.RestoreAsync(options, backup, cancellationToken);
    }

    /// <summary>
    /// Lets a stopped node start although some of its files are lost or damaged. It keeps the entries up to the first
    /// gap, and all that the state machine's own database holds. Use it only for the last node of a cluster: start the
    /// node afterwards, and call <see cref="RaftNode{TResult}.RecoverAloneAsync"/>. If its former peers return, it can
    /// destroy acknowledged writes on them too.
    /// </summary>
    /// <remarks>
    /// It first asks the other nodes, and changes nothing if their cluster still works. If only the database or the
    /// snapshot is left, the next start founds a new cluster from that.
    /// </remarks>
    /// <param name="options">The node's settings.</param>
    /// <param name="cancellationToken">Cancels the wait, but not work that has begun.</param>
    /// <returns>A description of what is missing; null if nothing is known to be.</returns>
    /// <exception cref="StorageException">The directory does not exist, is in use, or cannot be repaired, or it has a
    /// loss while the cluster still works.</exception>
    public static async Task<string?> AcceptLossAsync(
        RaftNodeOptions options, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Validate();
        string? loss = null;
        await Platform.Run(Accept, cancellationToken).ConfigureAwait(false);
        return loss;

        void Accept() => loss = SurvivorRepair.AcceptLoss(options, cancellationToken);
    }
}

/// <summary>
/// A member of a Raft cluster that replicates a state machine. A proposal is acknowledged once a majority has synced it
/// to disk. Leader and followers both accept proposals and reads. All methods and properties are thread-safe. Tasks and
/// streams never continue on a thread of the node, so their callers may block.
/// </summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
public sealed class RaftNode<TResult> : IRaftNode<TResult>, IAsyncDisposable
{
    // How long disposal waits for the disk beyond the timeout, and how much longer for a snapshot, which may be large.
    private static readonly TimeSpan CloseGrace = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan SnapshotGrace = TimeSpan.FromMinutes(10);

    private readonly RaftNodeOptions _options;
    private readonly IStateMachine<TResult> _stateMachine;
    private readonly ILogger _logger;
    private readonly NodeMember _member; // hosts the replica, and connects it to the apply loop and the network
    private readonly INodeBound<TResult>? _typed; // null on a witness, and for a state machine of plain bytes
    private readonly SubmissionQueue _requests;
    private readonly CallDrain _drain;
    private readonly NodeMeter _meter;
    private readonly IdleHeartbeats _idleHeartbeats;
    private readonly CancellationTokenSource _catchUpCancellation = new();
    private readonly Lock _openLock = new();
    private readonly NodeMembership _membership; // bootstraps or joins a cluster, and starts Raft
    private readonly MembershipCalls<TResult> _membershipCalls; // implements LeadAsync, LeaveAsync and the like
    private readonly ForcedRecovery<TResult> _recovery;
    private readonly CallFailures<TResult> _failures;
    private readonly TaskCompletionSource _firstCall = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Watchers<TResult> _watchers = new();
    private readonly StateMachineLoop<TResult> _loop;
    private Task _joining = Task.CompletedTask;

    // A node ends in two steps. It stops (Completion) when it fails, leaves or is disposed of, and OnStoppedAsync then
    // ends its background work. Only disposal (StopAsync) also closes the files and releases the state machine.
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationToken _stopping; // of _stop, and usable after its disposal
    private readonly Task _afterStop;
    private readonly Completion _disposalFinished = new();
    private bool _hasDisposalBegun;

    internal RaftNode(RaftNodeOptions options, IStateMachine<TResult> stateMachine)
    {
        // A typed state machine calls its node, so it is reset and bound to it even on a witness, which never runs it.
        (stateMachine as INodeBound<TResult>)?.Reset();
        _options = options;
        _stateMachine = options.Role == MemberRole.Witness ? new WitnessStateMachine<TResult>() : stateMachine;
        _typed = _stateMachine as INodeBound<TResult>;
        _logger = options.LoggerFactory.CreateLogger("Raft.Storage.RaftNode");
        _loop = new StateMachineLoop<TResult>(_stateMachine, _watchers, options, _logger);

        // The parts depend on each other, so some get callbacks that use _member or _failures. Those callbacks run only
        // after the fields are assigned.
        StateMachineDigests<TResult> digests = new(
            _stateMachine, () => _loop.Snapshots.BlockedReason, options, _logger);
        _member = new NodeMember(
            options, _loop, _loop.Snapshots, _logger, digests, poolsPayloads: !_stateMachine.KeepsPayloads);
        _member.RefusalRules = new RefusalRules(stateMachine is INodeBound<TResult> { CanUndoCommands: true });
        ConnectApplicationVersions();
        _member.Replica.Housekeeping += server => _loop.Watchdog.Check(server, _member.Replica.Acknowledgers);

        // An installed snapshot may cover pending proposals. Retrying them must not change their order.
        _member.Replica.Driver.Forwarding.OnCovered = _loop.ForbidOutOfOrderRetries;
        _requests = new SubmissionQueue(_member, options, TryReadLocally, request => _failures!.Describe(request));
        _drain = new CallDrain(_member, _requests, options.Timeout);
        _membership = new NodeMembership(options, _member, _member.Network, StartRaft, CatchUpAsync, _logger);
        _stopping = _stop.Token;
        _failures = new(options, _member, _membership.Cluster, _loop, () => _hasDisposalBegun);
        _membershipCalls = new(this, options, _member, _membership.Cluster, _requests, _drain, _failures, _stopping);
        _recovery = new(this, options, _member, _requests, _drain, _failures, _stopping);
        _idleHeartbeats = new IdleHeartbeats(options);
        _member.Replica.Housekeeping += _idleHeartbeats.Update;
        _member.Replica.StartClock();
        _meter = new NodeMeter(
            options, () => Status, () => _member.Replica.Files?.Log?.FileSize ?? 0, _member.Replica.Scrubber);
        _meter.Observe(_member.Replica.Digests);
        _afterStop = OnStoppedAsync();
        (stateMachine as INodeBound<TResult>)?.Bind(this);
    }

    /// <summary>
    /// Completes when this node has stopped, after <see cref="LeaveAsync"/> or <see cref="DisposeAsync"/>. It faults if
    /// the disk has failed, the state machine has thrown (<see cref="RaftEntryFailedException"/>), or the node was
    /// removed. The node must still be disposed.
    /// </summary>
    public Task Completion => _member.Ended;

    /// <summary>This node's id; 0 until it has joined a cluster.</summary>
    public int NodeId => _member.Identity.NodeId;

    /// <summary>Whether this node is the leader, as far as it knows.</summary>
    public bool IsLeader => _member.State.Role == RaftRole.Leader;

    /// <summary>
    /// Whether this node is a member, is not waiting to be promoted to voter, reaches the leader, and has caught up
    /// since the last election. Never blocks.
    /// </summary>
    public bool IsReady => _membership.Cluster.Readiness.NotReadyReason is null;

    /// <summary>The members as this node knows them; empty until it belongs to a cluster.</summary>
    public IReadOnlyList<Member> Members =>
        _member.Inspect(server => server.Configuration, ClusterConfiguration.Empty).Members;

    /// <summary>
    /// Role, term, log indexes and members; null before the node has joined and after it has stopped.
    /// </summary>
    public RaftStatus? Status => _member.Inspect<RaftStatus?>(server => server.Status(), otherwise: null);

    /// <summary>
    /// The application version in force after the last entry that this node has applied
    /// (<see cref="RaftNodeOptions.ApplicationVersion"/>). A command that is proposed now is applied under this version
    /// or a later one. After a start, it is current once a read has returned. Always 0 on a witness.
    /// </summary>
    public int ActiveVersion => _loop.Version.Active;

    /// <summary>
    /// The oldest application version that any member may still need, to replay its log or to fill a new node. A build
    /// may drop the code of all versions below it. It rises with the members' snapshots, and at once with
    /// <see cref="RetireVersionsBeforeAsync"/>. It is 0 until this node has heard from every member with data.
    /// </summary>
    public int OldestVersionInUse =>
        _member.Inspect(_member.ApplicationUpgrades.Retirement!.FindOldest, default).Version;

    internal NodeMember Member => _member;

    internal StateMachineLoop<TResult> Loop => _loop;

    internal RaftNodeOptions Options => _options;

    /// <summary>Takes the further steps of a call that has begun, even while the node is being disposed of.</summary>
    internal SubmissionQueue Requests => _requests;

    internal CallDrain Drain => _drain;

    internal CallFailures<TResult> Failures => _failures;

    internal NodeMeter Meter => _meter;

    internal ClusterMembership Membership => _membership.Cluster;

    /// <summary>Whether other members belong in the list that this node would ask after losing its disk.</summary>
    internal bool LacksSeeds =>
        _membership.ListsOnlyItself && Members.Any(member => member.Id != NodeId && member.Role == MemberRole.Voter);

    /// <summary>Whether the node has stopped while the state machine was still running.</summary>
    internal bool WasAbandoned => _loop.IsAbandoned;

    internal bool HasState => _options.Role != MemberRole.Witness;

    internal TimeProvider TimeProvider => _options.TimeProvider;

    internal ILogger Logger => _logger;

    /// <summary>How long a watch waits for a change before it checks that this node is still up to date.</summary>
    internal TimeSpan WatchTimeout => ClampedTimeout;

    /// <summary>The timeout of calls, but at least 100 ms and no more than any timer accepts.</summary>
    private TimeSpan ClampedTimeout =>
        TimeSpan.FromMilliseconds(Math.Clamp(_options.Timeout.TotalMilliseconds, 100, int.MaxValue));

    /// <inheritdoc cref="INodeBound{TResult}.SnapshotLoss"/>
    internal string? SnapshotLoss => _typed?.SnapshotLoss;

    /// <inheritdoc cref="INodeBound{TResult}.Warning"/>
    internal string? StateMachineWarning => _typed?.Warning;

    /// <summary>Whether the node is disposed of, and none of its threads still runs the state machine.</summary>
    internal bool HasReleasedStateMachine { get; private set; }

    /// <summary>
    /// Completes at the first call that needs a running node. If the node runs under the .NET generic host,
    /// <c>HostedNode</c> opens it at that point, without waiting for its own StartAsync to be called.
    /// </summary>
    internal Task FirstCall => _firstCall.Task;

    /// <summary>Proposes an entry. A follower forwards it to the leader.</summary>
    /// <param name="payload">The entry: any bytes. They are copied.</param>
    /// <param name="cancellationToken">Cancels the wait. The entry may still be applied.</param>
    /// <returns>The result of this node's state machine, once a majority has the entry on disk.</returns>
    /// <exception cref="ArgumentException">The entry exceeds <see cref="RaftOptions.MaxEntryBytes"/>.</exception>
    /// <exception cref="RaftUnavailableException">No leader accepted the entry within
    /// <see cref="RaftNodeOptions.Timeout"/>, or this node has stopped. Nothing was done.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The entry may or may not be applied.</exception>
    /// <exception cref="Exception">The state machine refused the entry with this exception
    /// (<see cref="IStateMachine{TResult}.IsRefusal"/>).</exception>
    public Task<TResult> ProposeAsync(ReadOnlyMemory<byte> payload, CancellationToken cancellationToken = default) =>
        RefuseUnreadable(payload) ?? ProposeEntryAsync(payload, token: null, cancellationToken);

    /// <summary>
    /// Proposes an entry idempotently. Within ten minutes, all attempts with the same token, on any node, apply the
    /// entry only once. Later attempts get the result of the first attempt, or its refusal.
    /// </summary>
    /// <param name="payload">The entry: any bytes. They are copied.</param>
    /// <param name="token">Identifies this entry, such as a <see cref="Guid.NewGuid"/>.</param>
    /// <param name="cancellationToken">Cancels the wait. The entry may still be applied.</param>
    /// <returns>The state machine's result from when the entry was applied.</returns>
    /// <exception cref="ArgumentException">The token is <see cref="Guid.Empty"/>, another entry has come with it, or
    /// the entry is too large.</exception>
    /// <exception cref="NotSupportedException">The state machine does not implement
    /// <see cref="IResultFormat{TResult}"/>.</exception>
    /// <exception cref="RaftUnavailableException">This call did nothing.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The entry may be applied. Retry with the same token.</exception>
    public Task<TResult> ProposeAsync(ReadOnlyMemory<byte> payload, Guid token, CancellationToken cancellationToken) =>
        RefuseUnreadable(payload) ?? ProposeEntryAsync(payload, token, cancellationToken);

    /// <summary>
    /// Reads the state machine linearizably, on any node: the function sees every entry that any node acknowledged
    /// before this call.
    /// </summary>
    /// <param name="read">Must be quick, because no entry is applied meanwhile, and must return nothing that later
    /// entries mutate.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="RaftUnavailableException">No majority confirmed the read within
    /// <see cref="RaftNodeOptions.Timeout"/>, or this node has stopped.</exception>
    public Task<T> ReadAsync<T>(Func<T> read, CancellationToken cancellationToken = default) =>
        ReadValueAsync(Invoker(read), read, cancellationToken).AsTask();

    /// <summary>Like <see cref="ReadAsync"/>, but allocates nothing. Await the result only once.</summary>
    /// <param name="read">As in <see cref="ReadAsync"/>.</param>
    /// <param name="argument">Passed to the function, so that it needs no closure.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <inheritdoc cref="ReadAsync" path="/exception"/>
    public ValueTask<T> ReadValueAsync<TArgument, T>(
        Func<TArgument, T> read, TArgument argument, CancellationToken cancellationToken = default) => _meter.IsObserved
            ? MeasureReadAsync(read, argument, cancellationToken)
            : QueueReadAsync(read, argument, isLocal: false, cancellationToken);

    /// <summary>
    /// Reads this node's state machine without contacting the others, so the result may be stale. After a restart, the
    /// call waits until the node has applied its log again, for which it needs a leader once.
    /// </summary>
    /// <param name="read">As in <see cref="ReadAsync"/>.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="RaftUnavailableException">This node has stopped, or has not recovered its state within
    /// <see cref="RaftNodeOptions.Timeout"/>.</exception>
    public Task<T> ReadLocalAsync<T>(Func<T> read, CancellationToken cancellationToken = default) =>
        QueueReadAsync(Invoker(read), read, isLocal: true, cancellationToken).AsTask();

    /// <summary>
    /// Streams every entry that this node applies from now on, in order. If it is called within the function passed to
    /// <see cref="ReadAsync"/> or <see cref="ReadLocalAsync"/>, the stream begins with the first entry after the state
    /// that the function sees.
    /// </summary>
    /// <param name="cancellationToken">Ends the subscription.</param>
    /// <returns>A stream that can be enumerated once; leaving the loop ends the subscription. It throws a
    /// <see cref="RaftWatchEndedException"/> rather than skip entries.</returns>
    public IAsyncEnumerable<AppliedEntry<TResult>> Watch(CancellationToken cancellationToken = default)
    {
        EnsureHasState();
        return _watchers.Add(cancellationToken);
    }

    /// <summary>
    /// Streams this node's view of its cluster: first the current one, and then one for each change of the leader, of
    /// this node's role, or of the members. The view may be stale, so use <see cref="LeadAsync"/> for a leader's work.
    /// </summary>
    /// <param name="cancellationToken">Ends the stream with an <see cref="OperationCanceledException"/>.</param>
    /// <returns>A stream that ends when the node stops; its last event has no leader. A reader that lags by more than
    /// 1,024 events misses the oldest, and the next one that it gets has the flags of all that differs.</returns>
    public IAsyncEnumerable<ClusterEvent> WatchClusterAsync(CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_hasDisposalBegun, this);
        return _member.Events.ReadAllAsync(cancellationToken);
    }

    /// <summary>
    /// Waits until this node is the leader, and has applied all entries of earlier leaders. Even a local read then sees
    /// every write that they acknowledged.
    /// </summary>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <returns>The leadership, which may already have ended.</returns>
    /// <exception cref="RaftUnavailableException">This node has stopped.</exception>
    public Task<RaftLeadership> LeadAsync(CancellationToken cancellationToken = default) =>
        _membershipCalls.LeadAsync(cancellationToken).OnThreadPool();

    /// <summary>Transfers leadership to another member. Returns once this node is not the leader.</summary>
    /// <param name="cancellationToken">Cancels the wait, but not a transfer that has begun.</param>
    /// <exception cref="RaftUnavailableException">No member took over within <see cref="RaftNodeOptions.Timeout"/>, or
    /// this node has stopped.</exception>
    public Task HandOverAsync(CancellationToken cancellationToken = default) =>
        _membershipCalls.HandOverAsync(cancellationToken);

    /// <summary>Makes a member the leader. It can be called on any node, and returns once that member leads.</summary>
    /// <param name="nodeId">The id of a voter (<see cref="Members"/>).</param>
    /// <param name="cancellationToken">Ends the wait, but not a transfer that has begun.</param>
    /// <exception cref="RaftUnavailableException">The member cannot lead, or did not take over in time.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The transfer was requested, but not confirmed in time.</exception>
    public Task HandOverToAsync(int nodeId, CancellationToken cancellationToken = default) =>
        _membershipCalls.ChangeAsync(
            new(MembershipChange.TransferLeadership, nodeId), $"The transfer of leadership to node {nodeId}",
            cancellationToken);

    /// <summary>
    /// Makes a learner a voter, or a voter a learner. A new voter gets its vote later, once it has caught up. A member
    /// cannot become or stop being a witness.
    /// </summary>
    /// <param name="nodeId">The id of the member (<see cref="Members"/>).</param>
    /// <param name="role">Its new role.</param>
    /// <param name="cancellationToken">Ends the wait, but not a change that has begun.</param>
    /// <exception cref="RaftUnavailableException">The change is impossible, would leave no responsive majority, or was
    /// not accepted in time.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The change was begun, but not confirmed in time.</exception>
    public Task ChangeRoleAsync(int nodeId, MemberRole role, CancellationToken cancellationToken = default) =>
        Enum.IsDefined(role)
            ? _membershipCalls.ChangeAsync(
                new(MembershipChange.SetRole, nodeId) { Role = role }, $"The role change of node {nodeId}",
                cancellationToken)
            : throw new ArgumentOutOfRangeException(nameof(role));

    /// <summary>
    /// Removes this node from the cluster permanently, and stops it. Its directory cannot be used again.
    /// </summary>
    /// <param name="cancellationToken">Cancels the wait. The node may still be removed.</param>
    /// <exception cref="RaftUnavailableException">This node is the only voter or has stopped, no responsive majority
    /// would remain, or no leader accepted the removal in time.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The removal was begun, but not confirmed in time.</exception>
    public Task LeaveAsync(CancellationToken cancellationToken = default) =>
        _membershipCalls.LeaveAsync(cancellationToken);

    /// <summary>Removes a member permanently, such as one whose machine is lost.</summary>
    /// <param name="nodeId">The id of the member (<see cref="Members"/>).</param>
    /// <param name="cancellationToken">Cancels the wait. The member may still be removed.</param>
    /// <exception cref="RaftUnavailableException">The id is unknown or that of the only voter, no responsive majority
    /// would remain, or no leader accepted the removal in time.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The removal was begun, but not confirmed in time. It is safe to
    /// call this again.</exception>
    public Task RemoveAsync(int nodeId, CancellationToken cancellationToken = default) =>
        _membershipCalls.RemoveAsync(nodeId, cancellationToken);

    /// <summary>
    /// Makes this node the only member, after the majority is permanently lost. Its whole log becomes committed, and
    /// writes that only the lost nodes had are gone. Those nodes must never return; new ones join with empty
    /// directories. If several nodes remain, choose the one with the most recent log (<see cref="Status"/>). If
    /// <see cref="CompareStatesAsync"/> has shown that the chosen node's state differs from the majority's, restart the
    /// node first. Otherwise its wrong in-memory state becomes the cluster's.
    /// </summary>
    /// <remarks>
    /// It first asks the other members for a few election timeouts, in addition to
    /// <see cref="RaftNodeOptions.Timeout"/>. It cannot tell a lost member from one that is stopped or cut off, so
    /// never call it at every start.
    /// </remarks>
    /// <param name="cancellationToken">Cancels the wait, but not work that has begun.</param>
    /// <exception cref="RaftUnavailableException">The cluster still has a leader or a majority; or this node has
    /// stopped, belongs to no cluster, has no data, or needs <see cref="RaftNode.AcceptLossAsync"/> first.
    /// Nothing was done.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The recovery was begun, but has not finished in time.</exception>
    public Task RecoverAloneAsync(CancellationToken cancellationToken = default) =>
        _recovery.RunAsync(cancellationToken).OnThreadPool();

    /// <summary>
    /// Writes a backup for <see cref="RaftNode.RestoreAsync"/>, with every entry acknowledged before this call. The
    /// node pauses meanwhile, unless the state machine provides a point-in-time view
    /// (<see cref="IStateMachine{TResult}.Capture"/>).
    /// </summary>
    /// <remarks><see cref="RaftNodeOptions.Timeout"/> limits the wait for a leader, not the writing.</remarks>
    /// <param name="destination">Written asynchronously, and never after the call has ended.</param>
    /// <param name="cancellationToken">Abandons the backup.</param>
    /// <exception cref="RaftUnavailableException">No majority confirmed the state, or this node has stopped. Nothing
    /// was written.</exception>
    /// <exception cref="RaftOutcomeUnknownException">This node stopped while the backup was written: discard
    /// it.</exception>
    public async Task BackupAsync(Stream destination, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        using CallDrain.Scope inFlight = _drain.Enter();
        EnsureHasState();
        using NodeMeter.Call call = _meter.Begin("backup");
        using CancellationTokenSource ended =
            CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _stopping);
        CancellationToken abandoned = ended.Token;
        bool hasBegun = false;
        try
        {
            await NodeBackup.CopyAsync(WriteAsync, destination, abandoned).ConfigureAwait(false);
            call.Succeeded();
        }
        catch (Exception exception) when (
            (exception is OperationCanceledException or ObjectDisposedException) && ended.IsCancellationRequested)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw Volatile.Read(ref hasBegun)
                ? new RaftOutcomeUnknownException("This node stopped while the backup was written: it is incomplete.")
                : _failures.Stopped();
        }

        async Task WriteAsync(Stream stream)
        {
            // The read is not cancellable: this task must not end while the state machine still writes to the stream.
            Action? writeView = await ReadAsync(() => WriteOrCapture(stream), CancellationToken.None)
                .ConfigureAwait(false);

            // Without a point-in-time view, the read itself has written the backup.
            if (writeView is not null)
                await Platform.RunLong(writeView).ConfigureAwait(false);
        }

        Action? WriteOrCapture(Stream stream)
        {
            abandoned.ThrowIfCancellationRequested();

            // A confirmed read still runs after Raft has stopped, but the members are then unknown.
            ClusterConfiguration members = _member.Replica.ConfigurationAt(_loop.AppliedIndex);
            if (members.Members.Count == 0)
                throw _failures.Stopped();

            Volatile.Write(ref hasBegun, true);
            return _loop.Snapshots.BackUp(stream, members);
        }
    }

    /// <summary>
    /// Takes a snapshot of this node's state now, and compacts its log, so that the next start replays no entry that
    /// the node has applied so far. Other nodes are not affected.
    /// </summary>
    /// <param name="cancellationToken">Cancels the wait, but not a snapshot that has begun.</param>
    /// <exception cref="RaftUnavailableException">No snapshot was taken; the message names the cause.</exception>
    public async Task TakeSnapshotAsync(CancellationToken cancellationToken = default)
    {
        using CallDrain.Scope inFlight = _drain.Enter();

        // The read waits while the state is being recovered or replaced.
        await ReadLocalAsync(static () => true, cancellationToken).ConfigureAwait(false);
        Task<string?> taking = _member.Replica.Snapshots.TakeAsync(keepsTail: true, waits: true);
        await Task.WhenAny(taking, Platform.Share(Completion)).WaitAsync(cancellationToken).OnThreadPool()
            .ConfigureAwait(false);
        if (Completion.IsCompleted)
            throw _failures.Stopped();

        if (await taking.ConfigureAwait(false) is { } failure)
            throw new RaftUnavailableException($"No snapshot was taken: {failure}");
    }

    /// <summary>
    /// Makes sure that no node applies an entry of an earlier application version again, so that the next build may
    /// drop that code (<see cref="RaftNodeOptions.OldestApplicationVersion"/>). All members take a snapshot, one after
    /// the other, and discard those entries. Call it on any one node; it is safe to call it again.
    /// </summary>
    /// <param name="version">The oldest version to keep.</param>
    /// <param name="cancellationToken">Cancels the wait, but not the snapshots.</param>
    /// <returns>A task that completes once <see cref="OldestVersionInUse"/> has reached the version.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The version exceeds
    /// <see cref="RaftNodeOptions.ApplicationVersion"/>.</exception>
    /// <exception cref="RaftUnavailableException">Within <see cref="RaftNodeOptions.Timeout"/>, the version was not
    /// active or a member had not finished. The members go on, so call it again.</exception>
    public Task RetireVersionsBeforeAsync(int version, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(version, _options.ApplicationVersion);
        return _membershipCalls.RetireVersionsAsync(version, cancellationToken);
    }

    /// <summary>
    /// Compares the digests of all nodes' states now, taken at the same log index
    /// (<see cref="IStateMachine{TResult}.CaptureDigest"/>). A node that differs from the majority stops serving until
    /// it has reloaded its state from the leader.
    /// </summary>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <returns>Inconclusive without a leader, or without digests.</returns>
    public async Task<StateComparison> CompareStatesAsync(CancellationToken cancellationToken = default)
    {
        using CallDrain.Scope inFlight = _drain.Enter();
        EnsureHasState();
        return await _member.Replica.Digests.CompareAsync().WaitAsync(cancellationToken).OnThreadPool()
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Refuses new calls, lets those in flight finish, and stops the node. It waits for them only while it reaches a
    /// leader or a majority, and no longer than <see cref="RaftNodeOptions.Timeout"/>; the remaining ones fail. The
    /// node remains a member, so the cluster expects it back. If the disk hangs, disposal ends with a warning, and
    /// the directory stays locked until the disk answers.
    /// </summary>
    public ValueTask DisposeAsync() => new(StopAsync(CancellationToken.None));

    /// <summary>Disposes of the node.</summary>
    /// <param name="cancellation">Ends the wait for the calls in flight; the node stops all the same.</param>
    internal async Task StopAsync(CancellationToken cancellation)
    {
        // The others elect a leader as soon as the connections close, so the program's leader tasks must end first.
        _member.Leadership.Work.ExemptCaller(); // the work itself may be stopping the node, and cannot wait for itself
        await _member.Leadership.Work.PauseAsync().ConfigureAwait(false);
        _member.Leadership.Dispose();
        if (Interlocked.Exchange(ref _hasDisposalBegun, true))
        {
            await _disposalFinished.Task.ConfigureAwait(false);
            return;
        }

        try
        {
            await Platform.CancelAsync(_catchUpCancellation).ConfigureAwait(false);
            TimeSpan drainTime = await _drain.RunAsync(cancellation).ConfigureAwait(false);
            _loop.SetStopTimeout(_options.Timeout - drainTime);
            lock (_openLock)
                _member.Dispose();

            _requests.Dispose();
            await _afterStop.ConfigureAwait(false);
            await _joining.ConfigureAwait(false);
            await CloseAsync().ConfigureAwait(false);
            _stop.Dispose();
        }
        finally
        {
            _disposalFinished.SetResult();
        }
    }

    /// <summary>As <see cref="Watch"/>, for a typed state machine that converts the entries.</summary>
    internal IAsyncEnumerable<T> WatchAs<T>(
        Func<AppliedEntry<TResult>, FiredTimer?, T> convert, CancellationToken cancellation)
    {
        EnsureHasState();
        return _watchers.Add(convert, cancellation);
    }

    /// <summary>The node's own read barrier. No caller awaits it, so a stop does not wait for it either.</summary>
    internal Task CatchUpAsync() =>
        _requests.ReadAsync(static _ => true, argument: 0, isLocal: false, _catchUpCancellation.Token).AsTask();

    internal void Open()
    {
        try
        {
            OpenAndListen();
        }
        catch (StorageException refusal) when (HasState && SurvivorRepair.CanRepair(refusal))
        {
            refusal.WayOut = SurvivorRepair.WayOut;
            throw;
        }
    }

    private void OpenAndListen()
    {
        // The .NET generic host may dispose of the node while it is being opened.
        lock (_openLock)
        {
            ObjectDisposedException.ThrowIf(_hasDisposalBegun, this);
            _member.Network.EnsureProtected();
            ReplicaFiles files = _options.OpenFiles();
            _member.Replica.Open(files);

            // Only a new node refuses to start with a state that cannot be stored. An existing member has data to
            // serve, so it starts and reports that fault.
            if (!files.IsMember && !files.Snapshots.Exists)
                _typed?.CheckInitialState();

            _loop.Open(files);
            if (!files.IsMember && files.Snapshots.Exists)
                LostIdentity.PrepareToRejoin(files, _options, _logger);

            // A member with damaged files may rejoin as a new one, but only with a state machine in its initial state.
            // A loaded snapshot or a database of the machine's own rules that out.
            _membership.Resume(isStateUntouched: () =>
                _loop.Snapshots is { HasLoaded: false, ReplayedAhead: 0 }
                && _stateMachine is not IDurableStateMachine<TResult>);
            _member.Network.Listen();
            _joining = Platform.Run(_membership.RunAsync);
        }
    }

    /// <summary>Creates the parts that raise and retire application versions.</summary>
    private void ConnectApplicationVersions()
    {
        VersionReports reports = new(_options, _member.Network);
        VersionRetirement retirement = new(_member.Replica, _loop.Version, reports);
        _member.ApplicationUpgrades.Retirement = retirement;
        _member.ApplicationUpgrades.Coordinator =
            new VersionCoordinator(_options, _loop.Version, _member.Network.OfferOf, reports, _logger);
        _member.Replica.Snapshots.IsRequested = () => retirement.NeedsSnapshot;
        _member.Replica.Snapshots.Reported = retirement.OnSnapshot;
    }

    /// <summary>
    /// Ends <see cref="Watch"/> subscriptions and background work as soon as the node stops, which may be long before
    /// disposal.
    /// </summary>
    private async Task OnStoppedAsync()
    {
        await Platform.Share(Completion).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // During disposal, the watches end later, after the apply loop has stopped (see Close).
        if (!_hasDisposalBegun)
            _watchers.Close("the node has stopped");

        _membership.Dispose();
        await Platform.CancelAsync(_stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>
    /// Returns a failed task if a typed state machine cannot read the payload, and otherwise null. In the log, such a
    /// payload would stop all nodes.
    /// </summary>
    private Task<TResult>? RefuseUnreadable(ReadOnlyMemory<byte> payload)
    {
        try
        {
            _typed?.CheckPayload(payload);
            return null;
        }
        catch (Exception exception)
        {
            return Task.FromException<TResult>(exception);
        }
    }

    internal Task<TResult> ProposeEntryAsync(
        ReadOnlyMemory<byte> payload, Guid? token, CancellationToken cancellation) => _meter.IsObserved
            ? MeasureProposalAsync(payload, token, cancellation) : QueueProposalAsync(payload, token, cancellation);

    private async Task<TResult> MeasureProposalAsync(
        ReadOnlyMemory<byte> payload, Guid? token, CancellationToken cancellation)
    {
        using NodeMeter.Call call = _meter.Begin("proposal");
        try
        {
            TResult result = await QueueProposalAsync(payload, token, cancellation).ConfigureAwait(false);
            call.Succeeded();
            return result;
        }
        catch (Exception exception)
        {
            call.Failed(exception);
            throw;
        }
    }

    private async ValueTask<T> MeasureReadAsync<TArgument, T>(
        Func<TArgument, T> read, TArgument argument, CancellationToken cancellation)
    {
        using NodeMeter.Call call = _meter.Begin("read");
        try
        {
            T result = await QueueReadAsync(read, argument, isLocal: false, cancellation).ConfigureAwait(false);
            call.Succeeded();
            return result;
        }
        catch (Exception exception)
        {
            call.Failed(exception);
            throw;
        }
    }

    private Task<TResult> QueueProposalAsync(ReadOnlyMemory<byte> payload, Guid? token, CancellationToken cancellation)
    {
        try
        {
            ReadOnlySpan<byte> bytes = payload.Span;
            if (bytes.Length > _options.Raft.MaxEntryBytes)
                throw _failures.TooLarge(bytes);

            if (token is { } given)
                CheckToken(given);
            else
                token = EscapeTokenFor(bytes);

            EnsureHasState();
        }
        catch (Exception exception)
        {
            return Task.FromException<TResult>(exception); // as an async method would
        }

        return cancellation.IsCancellationRequested
            ? Task.FromCanceled<TResult>(cancellation)
            : _requests.ProposeAsync<TResult>(payload.Span, token, cancellation);
    }

    /// <summary>Adapts a read without an argument. Null stays null, so that QueueReadAsync rejects it.</summary>
    private static Func<Func<T>, T> Invoker<T>(Func<T>? read) => read is null ? null! : static function => function();

    private ValueTask<T> QueueReadAsync<TArgument, T>(
        Func<TArgument, T> read, TArgument argument, bool isLocal, CancellationToken cancellation)
    {
        try
        {
            ArgumentNullException.ThrowIfNull(read);
            EnsureHasState();
        }
        catch (Exception exception)
        {
            return ValueTask.FromException<T>(exception);
        }

        return cancellation.IsCancellationRequested
            ? ValueTask.FromCanceled<T>(cancellation)
            : _requests.ReadAsync(read, argument, isLocal, cancellation);
    }

    private bool TryReadLocally(Request read)
    {
        // After a restart, the state is back once the log is applied again, or at once if it is in a database.
        bool isStateRestored = _member.Replica.IsStarted && (_loop.HasKeptState || _member.HasRecovered);
        if (!isStateRestored)
            return false;

        _loop.ReadLocally(read);
        return true;
    }

    /// <summary>
    /// Returns the placeholder token for a payload without a token that happens to begin like a token header. Such a
    /// payload is escaped by a real header. Returns null for any other, which needs no header.
    /// </summary>
    private static Guid? EscapeTokenFor(ReadOnlySpan<byte> payload) =>
        TokenEntry.NeedsEscape(payload) ? TokenEntry.NoToken : null;

    private void CheckToken(Guid token)
    {
        if (_stateMachine is not IResultFormat<TResult>)
        {
            throw new NotSupportedException(
                $"For entries with a token, the state machine must implement IResultFormat<{typeof(TResult).Name}>.");
        }

        // Reject an empty token. Otherwise unrelated entries whose token was left unset would be treated as retries of
        // one another.
        if (token == Guid.Empty || TokenEntry.IsReserved(token))
            throw new ArgumentException($"{token} is not a token. Give each entry a Guid of its own.", nameof(token));
    }

    /// <summary>Opens the log and starts Raft, once the node has a cluster id and a node id.</summary>
    private void StartRaft()
    {
        ReplicaFiles files = _member.Replica.Files!;
        _member.Replica.OpenLog().Statistics.Measured = _meter.RecordSync;
        _loop.PrepareReplay(files);
        _member.IsBootstrapping = files.Identity.IsFounding;
        _member.Start(snapshot => _loop.CheckDeploy(files, snapshot));
        _logger.LogInformation(
            "Node {NodeId} of cluster {ClusterId} at {Address} runs",
            files.Identity.NodeId,
            files.Identity.ClusterId,
            _options.Address);
    }

    /// <summary>
    /// Closes the files. A write cannot be cancelled, so if the disk hangs, this method returns after a time limit, and
    /// the closing continues in the background.
    /// </summary>
    private async Task CloseAsync()
    {
        Task closing = Platform.Run(Close, CancellationToken.None);
        await WaitAsync(ClampedTimeout + CloseGrace).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_member.Replica.Snapshots.IsInProgress
            || _loop.Watchdog.Activity is StateMachineActivity.Saving or StateMachineActivity.Restoring)
        {
            await WaitAsync(SnapshotGrace).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (closing.IsCompleted)
        {
            await closing.ConfigureAwait(false);
            return;
        }

        _watchers.Close("the node has stopped");
        _logger.LogWarning(
            "The node stops although its disk or its snapshot hangs. '{Directory}' stays locked until that ends",
            _options.Directory);

        Task WaitAsync(TimeSpan limit) => closing.WaitAsync(limit, Platform.Time);
    }

    private void Close()
    {
        if (Completion.IsFaulted)
            _loop.MarkFailed();

        _member.Replica.Dispose();
        HasReleasedStateMachine = !WasAbandoned;
        DetachObservers();
    }

    /// <summary>Ends the watches, and removes the node from what the whole process counts and measures.</summary>
    internal void DetachObservers()
    {
        _watchers.Close("the node has stopped");
        _meter.Dispose();
        _idleHeartbeats.Dispose();
    }

    /// <summary>
    /// Begins a call: completes FirstCall, and throws if the node is disposed or has stopped. Disposal is checked only
    /// here, so a pending call never gets an ObjectDisposedException.
    /// </summary>
    internal void EnsureRunning()
    {
        ObjectDisposedException.ThrowIf(_hasDisposalBegun, this);
        if (!FirstCall.IsCompleted)
            _firstCall.TrySetResult();

        if (Completion.IsCompleted)
            throw _failures.Stopped();
    }

    /// <summary>As <see cref="EnsureRunning"/>, for a call that needs the replicated state.</summary>
    internal void EnsureHasState()
    {
        EnsureRunning();
        if (_options.Role == MemberRole.Witness)
            throw RaftUnavailableException.Permanent("This node is a witness and has no data: call another node.");
    }
}
