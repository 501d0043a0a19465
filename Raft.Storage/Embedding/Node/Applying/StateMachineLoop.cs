using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// An item in the queue of a <see cref="StateMachineLoop{TResult}"/>. It is one of three things: a committed entry, a
/// read or an action. A committed entry has a <c>Request</c> only if it was proposed on this node. A read has a
/// <c>Request</c> and an empty <c>Entry</c>, whose index is 0. The item holds a reference to a pooled payload.
/// </summary>
internal readonly record struct StateMachineWork(LogEntry Entry, ProposalId Id, Request? Request, Action? Action = null)
{
    public bool IsEntry => Entry.Index != 0;

    public bool IsRead => Entry.Index == 0 && Action is null;

    public static StateMachineWork Read(Request read) => new(Entry: default, Id: default, read);

    public static StateMachineWork Run(Action action) => new(Entry: default, Id: default, Request: null, action);
}

/// <summary>
/// The apply loop of a <see cref="RaftNode{TResult}"/>. It runs the program's state machine on a separate thread, so
/// that a slow entry delays no heartbeat.
/// </summary>
/// <remarks>
/// The base class owns the queue, and calls Execute for each item. If the loop is idle and gets only reads, a thread of
/// the pool runs them instead ("inline"). That thread then runs the continuation of the last read's caller, which saves
/// a thread switch. If an entry arrives before that thread begins, the loop's own thread runs the reads too, so a
/// starved pool delays no entry. Other terms:
/// <code>
/// durable    a state machine that keeps its state in a database of its own, and replays only what that lacks
/// typed      a RaftStateMachine or RaftDictionary, whose commands and state the library serializes
/// Gate       knows the entries that the operator has chosen to skip
/// Lose       answers a request with "outcome unknown"
/// Schedule   completes an answered request's task on the thread pool; the request's Execute does so on this thread
/// refusal    an exception from Apply that fails one proposal, and does not stop the node
/// diverged   this node's state has been found to differ from the majority's
/// </code>
/// </remarks>
internal sealed class StateMachineLoop<TResult> : ApplyLoop<StateMachineWork>, IThreadPoolWorkItem
{
    // The state machines to which an earlier node of this process has applied entries.
    private static readonly ConditionalWeakTable<object, object?> UsedMachines = [];

    private readonly IStateMachine<TResult> _machine;
    private readonly INodeBound<TResult>? _typed; // null unless the machine has typed state
    // The results of entries that have an idempotency token, so that a retry gets the first result.
    private readonly TokenResults<TResult> _results;
    // Null unless the state machine keeps its state in a database of its own.
    private readonly DurableState<TResult>? _durable;
    private readonly Watchers<TResult> _watchers;
    private readonly ILogger _logger;
    private readonly Action<LogEntry>? _observer;
    private readonly bool _limitsReplayTime;
    private TimeSpan _stopTimeout;
    private RefusalRecord? _refusals; // detects a replay that refuses other entries than the first run did
    private Request? _lastInlineRead; // until its caller is continued
    private bool _areReadsScheduled;
    private volatile bool _isStopped; // no further work runs
    private volatile bool _isAbandoned;

    public StateMachineLoop(
        IStateMachine<TResult> machine, Watchers<TResult> watchers, RaftNodeOptions options, ILogger logger)
        : base("raft state machine", ApplyThreading.Dedicated, SharedThreads.StateMachines)
    {
        _machine = machine;
        _typed = machine as INodeBound<TResult>;
        _watchers = watchers;
        _results = new TokenResults<TResult>(machine as IResultFormat<TResult>);
        foreach (long index in options.SkippedEntries)
            Gate.Skip(new EntryPart(index, EntryPart.Whole));

        SetStopTimeout(options.Timeout);
        _logger = logger;
        _observer = options.EntryObserver;
        Watchdog = new StateMachineWatchdog(options.Timeout, logger);
        Version = new VersionState(options, version => machine.ActiveVersion = version, logger);
        _durable = machine is IDurableStateMachine<TResult> durable ? new(durable, Version, options) : null;
        Snapshots = new StateMachineSnapshots<TResult>(
            machine, _durable, Version, _results, watchers, Watchdog, () => Replica, options);

        // Slow entries trigger a snapshot, to limit how long a restart replays the log. Exempt are a state machine with
        // its own database, which replays nothing, and a program that has turned snapshots off, which may lack Save.
        _limitsReplayTime = _durable is null && options.SnapshotInterval < long.MaxValue;
    }

    /// <summary>Whether disposal has given up waiting for a call of the state machine, which may still run.</summary>
    public bool IsAbandoned => _isAbandoned;

    /// <summary>Whether the state machine's own database has kept the state from before the restart.</summary>
    public bool HasKeptState { get; private set; }

    /// <summary>Tracks what the state machine is doing, so that a call that hangs can be reported.</summary>
    public StateMachineWatchdog Watchdog { get; }

    /// <summary>The cluster's application version, which selects the rules by which entries are applied.</summary>
    public VersionState Version { get; }

    public StateMachineSnapshots<TResult> Snapshots { get; }

    /// <inheritdoc cref="DurableState{TResult}.Open"/>
    public void Open(ReplicaFiles files)
    {
        Version.Open(files);
        _durable?.Open(files);
        HasKeptState = _durable?.CheckpointIndex > 0;
    }

    /// <summary>Called after Open and before the first entry. Sets up the checks for replaying the log.</summary>
    public void PrepareReplay(ReplicaFiles files)
    {
        Version.Open(files); // again, because damaged files may have been replaced since Open
        _refusals = _durable is null ? new RefusalRecord(files, _logger) : null;

        // This is only a warning, because the program may have reset the instance, or its entries may be idempotent.
        if (UsedMachines.TryGetValue(_machine, out _) && !files.Snapshots.Exists)
        {
            _logger.LogWarning(
                "An earlier node has used this {Type}, and the log is applied to it again. Give each node a new one",
                _machine.GetType().Name);
        }
    }

    /// <summary>Sets how long disposal waits for a state machine that hangs; at least a second.</summary>
    public void SetStopTimeout(TimeSpan limit) =>
        _stopTimeout = TimeSpan.FromMilliseconds(Math.Clamp(limit.TotalMilliseconds, 1000, int.MaxValue));

    public override void Enqueue(Action action) => Enqueue(StateMachineWork.Run(action));

    /// <summary>Runs a read after the work that is queued so far, without confirmation by a leader.</summary>
    public void ReadLocally(Request read)
    {
        Enqueue(StateMachineWork.Read(read));
        if (_isStopped)
            read.Lose(); // the stopped loop may have failed its queued requests before this read was added

        Signal();
    }

    /// <summary>
    /// Keeps retries from reordering this node's proposals, given oldest first, after an installed snapshot has hidden
    /// their outcome.
    /// </summary>
    /// <remarks>
    /// Suppose that A, B and C were proposed, and the snapshot has a result only for B's idempotency token. B may be
    /// retried, which only fetches that result. A may not, because it would take effect after B. C may be retried only
    /// if keepPlace is true, which means that retries are sent before any newer proposals.
    /// </remarks>
    public void ForbidOutOfOrderRetries(IEnumerable<Request> proposals, bool keepPlace)
    {
        bool isOvertaken = !keepPlace;
        foreach (Request proposal in proposals.Reverse()) // newest first
        {
            if (MayHaveTakenEffect(proposal))
                isOvertaken = true;
            else if (isOvertaken)
                proposal.ForbidRetry();
        }
    }

    /// <summary>Only a token without a stored result shows that a proposal has not taken effect.</summary>
    private bool MayHaveTakenEffect(Request proposal)
    {
        if (proposal.HasToken && TokenEntry.TryRead(proposal.Entry, out Guid token, out _))
            return _results.Contains(token);

        return true;
    }

    /// <summary>Runs the reads that TryDeferSignal has left to the thread pool.</summary>
    void IThreadPoolWorkItem.Execute()
    {
        Interlocked.Exchange(ref _areReadsScheduled, false);
        SignalInline(); // runs the queued reads on this thread, if the loop is still idle

        // Continue the last read's caller on this thread. The loop is free again, so the caller may block.
        Interlocked.Exchange(ref _lastInlineRead, null)?.Execute();
    }

    protected override WorkResult Execute(in StateMachineWork work, bool isInline)
    {
        if (isInline)
        {
            if (!work.IsRead)
                return WorkResult.NeedsDedicatedThread;

            // The previous read was not the last, so another thread continues its caller.
            Interlocked.Exchange(ref _lastInlineRead, null)?.Schedule();
        }

        // The time spent on entries is what a restart would need to replay them.
        MeasureEntries(work.IsEntry && _limitsReplayTime);
        if (_isStopped)
        {
            work.Request?.Lose();
        }
        else if (work.Action is { } action)
        {
            _durable?.Commit(LastApplied);
            action();
        }
        else if (work.IsRead && IsDiverged)
        {
            work.Request!.Lose(); // this node's state differs from the majority's, so it serves no reads
        }
        else if (work.IsRead)
        {
            ExecuteRead(work.Request!, isInline);
        }
        else
        {
            ExecuteEntry(work);
        }

        return WorkResult.Done;
    }

    protected override void OnBatchCompleted(bool hasApplied)
    {
        if (!_isAbandoned)
            _durable?.Commit(LastApplied);

        Watchdog.Enter(StateMachineActivity.Idle);
        if (hasApplied)
            Replica.Snapshots.TakeIfDue();
    }

    protected override void OnFailed() => StopAndLoseRequests();

    protected override void Dispose(bool disposing)
    {
        StopAndLoseRequests(); // first, because callers must not wait for a state machine that hangs
        base.Dispose(disposing);
        JoinUnlessStuck();
        Replica.Snapshots.JoinWriter();
        _durable?.Dispose();

        // A later node would apply the log to this instance a second time, so let PrepareReplay warn of that. A typed
        // state machine is safe because it is reset, and a durable one because it skips what it already has.
        if (AppliedIndex > 0 && _durable is null && _typed is null && _machine is not NoState)
            UsedMachines.AddOrUpdate(_machine, null);

        if (!_isAbandoned && !IsDiverged)
            _refusals?.Save(AppliedIndex);
    }

    /// <summary>
    /// If only reads are queued, leaves them to the thread pool instead of waking the loop's own thread.
    /// </summary>
    private protected override bool TryDeferSignal()
    {
        // The reads of a database may wait for its disk, so they stay off the thread pool.
        if (_durable is not null || !CanRunInline(static work => work.IsRead))
            return false;

        if (!Interlocked.Exchange(ref _areReadsScheduled, true))
            Platform.Queue(this);

        return true;
    }

    private void StopAndLoseRequests()
    {
        _isStopped = true;
        VisitUnfinished(static (in work) => work.Request?.Lose());
    }

    /// <summary>
    /// Waits for the thread to end. If the thread hangs in Apply or in a read function, it is abandoned. That is safe
    /// because the thread touches no file after that call returns.
    /// </summary>
    private void JoinUnlessStuck()
    {
        while (!Join(_stopTimeout))
        {
            if (Watchdog.Activity is StateMachineActivity.Applying or StateMachineActivity.Reading)
            {
                _isAbandoned = true;
                _logger.LogWarning(
                    "The node stops although the state machine is still {Activity}", Watchdog.Description);
                return;
            }
        }
    }

    private void ExecuteRead(Request read, bool isInline)
    {
        _durable?.Commit(LastApplied); // the read must see every applied entry in the database
        Watchdog.Enter(StateMachineActivity.Reading);

        bool hasResultToDeliver = read.TryRead();
        if (!hasResultToDeliver)
            return;

        if (isInline)
            Volatile.Write(ref _lastInlineRead, read);
        else
            read.Schedule();
    }

    private void ExecuteEntry(in StateMachineWork work)
    {
        Watchdog.Enter(StateMachineActivity.Applying, work.Entry.Index);
        Apply(work.Entry, work.Request as Request<TResult>);
        RecordProposalId(work);
        _results.Expire(work.Entry.Time);
        PayloadBlock.Release(work.Entry.Payload);
    }

    /// <summary>Updates the table from which a snapshot's receiver learns which of its proposals took effect.</summary>
    private void RecordProposalId(in StateMachineWork work)
    {
        Snapshots.Proposals.Add(work.Id.Session, work.Id.Sequence);
        if (work.Entry.Type == EntryType.Configuration)
            Snapshots.Proposals.ForgetRemoved(ClusterConfiguration.Decode(work.Entry.Payload.Span));
    }

    private void Apply(in LogEntry entry, Request<TResult>? waiter)
    {
        bool isInDatabase = _durable?.Holds(entry.Id) == true;
        if (entry.Type == EntryType.Application && TokenEntry.VersionOf(entry.Payload.Span) is { } version)
        {
            // This entry is the library's, not a command. Raise ignores it unless it exceeds the active application
            // version, so it is harmless if the database already holds the entry.
            Version.Raise(version, entry.Id);
            SetApplied(entry.Id, entry.Time);
        }
        else if (isInDatabase)
        {
            RestoreTokenResult(entry);
            SetApplied(entry.Id, entry.Time);
        }
        else if (entry.Type != EntryType.Application)
        {
            SetApplied(entry.Id, entry.Time);
        }
        else if (Gate.IsSkipped(entry.Index))
        {
            Skip(entry, waiter);
        }
        else
        {
            ApplyCommand(entry, waiter);
        }
    }

    private void Skip(in LogEntry entry, Request<TResult>? waiter)
    {
        _logger.LogWarning("Entry {Entry} is skipped", entry.Id);
        _typed?.OnSkipped(entry);
        _refusals?.OnSkipped(entry.Index);
        SetApplied(entry.Id, entry.Time);
        waiter?.Lose();
    }

    private void ApplyCommand(in LogEntry entry, Request<TResult>? waiter)
    {
        Version.EnsureNotRetired(entry.Index); // throws if this build has dropped the active version's code
        try
        {
            ApplyOnce(entry, waiter);
        }
        catch (LostResultException exception)
        {
            // The entry is a retry whose first result is not available. Only its caller fails.
            SetApplied(entry.Id, entry.Time);
            waiter?.Fail(exception);
        }
        catch (Exception exception)
        {
            throw new RaftEntryFailedException(entry.Index, exception);
        }
    }

    /// <summary>
    /// Handles an entry that the state machine's own database already contains. The entry is not applied again, but its
    /// idempotency token and result are restored, so that retries are still recognized.
    /// </summary>
    private void RestoreTokenResult(in LogEntry entry)
    {
        if (entry.Type != EntryType.Application || Gate.IsSkipped(entry.Index))
            return;

        if (!TokenEntry.TryRead(entry.Payload, out Guid token, out _))
            return;

        bool isRetry = _results.TryFind(token, entry.Time, out _);
        if (!isRetry && _durable!.ResultOf(entry.Index) is { } result)
            _results.AddEncoded(token, entry.Time, result);
    }

    /// <summary>
    /// Passes an entry to the state machine. If the state machine throws an exception that it declares to be a refusal
    /// of the command, only the request fails. Any other exception stops the node.
    /// </summary>
    private void ApplyOnce(in LogEntry entry, Request<TResult>? waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        TResult? result;
        bool hasToken = TokenEntry.TryRead(entry.Payload, out Guid token, out ReadOnlyMemory<byte> payload);
        // A retry of an entry that was already applied gets the stored result.
        if (hasToken && _results.TryFind(token, entry.Time, out result))
        {
            SetApplied(entry.Id, entry.Time);
            waiter?.Complete(result);
            return;
        }

        LogEntry unwrapped = entry with { Payload = payload };
        _observer?.Invoke(unwrapped);
        try
        {
            result = _machine.Apply(unwrapped);
        }
        catch (Exception exception) when (_machine.IsRefusal(exception))
        {
            // This throws if an earlier run has accepted the entry. mayWrite lets it save the refusal to its file.
            _refusals?.OnRefused(entry.Index, exception, mayWrite: !_isStopped && !IsDiverged);
            if (hasToken)
                _durable?.AddResult(entry.Index, result: null); // null records a refusal

            SetApplied(entry.Id, entry.Time);
            waiter?.Fail(exception);
            return;
        }

        _refusals?.OnAccepted(entry.Index);
        if (hasToken)
        {
            byte[] encoded = _results.Add(token, entry.Time, result);
            _durable?.AddResult(entry.Index, encoded);
        }

        SetApplied(entry.Id, entry.Time);
        if (_watchers.Count > 0)
            _watchers.Publish(unwrapped, Detach(result), _typed?.Fired); // the timer that the entry has fired, if any

        waiter?.Complete(Detach(result));
    }

    // Returns the result in a form that shares nothing mutable with a typed state.
    private TResult Detach(TResult result) => _typed is null ? result : _typed.Detach(result);
}
