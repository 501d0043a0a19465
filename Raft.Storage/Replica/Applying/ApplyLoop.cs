using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Holds;

namespace Raft.Storage.LowLevel;

/// <summary>The threads on which an <see cref="ApplyLoop"/> runs.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public enum ApplyThreading
{
    /// <summary>Always on a thread of its own. The state machine may block.</summary>
    Dedicated,

    /// <summary>
    /// On the thread that submits the work, if the loop is idle. This saves a thread switch for each request. If work
    /// piles up or an item is slow, the loop moves to its dedicated thread.
    /// </summary>
    Inline,

    /// <summary>Only within <see cref="ApplyLoop.RunPending"/>, for a simulator.</summary>
    Manual,
}

/// <summary>
/// Runs a state machine: committed entries, confirmed reads and posted actions, one at a time and in order. Nothing
/// else touches the state, so it needs no lock. Derive from <see cref="ApplyLoop{TWork}"/>.
/// </summary>
/// <remarks>
/// <para>
/// An exception from the state machine stops the loop and fails its replica. The state may be half changed, so nothing
/// more is applied, read or saved in a snapshot.
/// </para>
/// <para>
/// An entry contains one or more commands, and an operator can skip a command that ends the process
/// (<see cref="EntryHolds"/>). To support that, a derived loop calls <c>BeginCommand</c>, runs the command,
/// and then calls <see cref="ConfirmCommand"/> and <see cref="EndCommand"/>.
/// </para>
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public abstract class ApplyLoop : IDisposable
{
    private readonly SerialExecutor? _executor; // null with ApplyThreading.Manual
    private readonly TaskCompletionSource _stopped = new();
    private RaftReplica? _replica;
    private long _appliedIndex;
    private long _lastEntryTime;
    private long _handOvers;
    private long _progressReports;
    private bool _hasFailed;
    private bool _isMeasuring;
    private long _measuringSince;
    private long _entryTicks;
    private long _sliceDelayTicks;

    private protected ApplyLoop(string threadName, ApplyThreading threading, SharedThreads? threads)
    {
        if (threading != ApplyThreading.Manual)
        {
            bool runsInline = threading == ApplyThreading.Inline;
            _executor = new SerialExecutor(threadName, RunAndCompleteBatch, runsInline, threads);
        }
    }

    /// <summary>The index of the last applied entry. Readable from any thread.</summary>
    internal long AppliedIndex => Volatile.Read(ref _appliedIndex);

    /// <summary>The id of the last applied entry. Outside the loop, its term and index may not match.</summary>
    internal EntryId LastApplied { get; private set; }

    /// <summary>
    /// The leader's timestamp in the last applied entry. It never decreases. Readable from any thread.
    /// </summary>
    internal long ClusterTime => Volatile.Read(ref _lastEntryTime);

    /// <summary>How often inline work has moved to the dedicated thread. Readable from any thread.</summary>
    internal long HandOverCount => Volatile.Read(ref _handOvers);

    /// <summary>
    /// Whether a snapshot from the leader is replacing the state. No read may run meanwhile. Early in the installation,
    /// a read would see incomplete state. Later in the installation, a read could see writes that were submitted after
    /// the read itself. Outside the loop, the value may be stale.
    /// </summary>
    internal bool IsInstallingSnapshot { get; set; }

    /// <summary>
    /// Whether a comparison of digests (<see cref="StateDigests"/>) has shown that this node's state differs from the
    /// majority's. No read may run then. Outside the loop, the value may be stale.
    /// </summary>
    internal bool IsDiverged { get; set; }

    /// <summary>
    /// Whether this node has run a command that the group then skipped at an operator's request. Until a snapshot has
    /// replaced the state, no read may run and no entry may be applied. Outside the loop, the value may be stale.
    /// </summary>
    internal bool DiscardsEntries { get; set; }

    /// <summary>Records which command is running, and knows which commands the group has skipped.</summary>
    internal ApplyGate Gate { get; } = new();

    internal bool HasStopped => _stopped.Task.IsCompleted;

    /// <summary>
    /// The sequence number of the running item (an entry, a read or an action); null while the loop is idle. An
    /// estimate on other threads.
    /// </summary>
    internal long? RunningItem => _executor is { IsBusy: true } ? ExecutedCount : null;

    /// <summary>The number of calls of <see cref="ReportProgress"/>. Readable from any thread.</summary>
    internal long ProgressReports => Volatile.Read(ref _progressReports);

    /// <summary>The time that all entries took (<see cref="MeasureEntries"/>). Readable from any thread.</summary>
    internal TimeSpan TimeInEntries => new(Volatile.Read(ref _entryTicks));

    /// <summary>
    /// The part of <see cref="TimeInEntries"/> during which a job of <see cref="InvokeInSlices"/> waited for the loop.
    /// ReplayCost subtracts it from a snapshot's duration: a snapshot that took 5 s, of which 3 s went to entries
    /// between its slices, has cost 2 s. Readable from any thread.
    /// </summary>
    internal TimeSpan SliceDelay => new(Volatile.Read(ref _sliceDelayTicks));

    /// <summary>The replica that this loop belongs to.</summary>
    /// <exception cref="InvalidOperationException">No replica has been created with this loop yet.</exception>
    private protected RaftReplica Replica =>
        _replica ?? throw new InvalidOperationException("The apply loop belongs to no replica yet.");

    private protected long ExecutedCount { get; set; }

    private protected abstract bool HasQueuedWork { get; }

    /// <summary>
    /// Queues an action after all work that is queued so far. The action does not run until <see cref="Signal"/> is
    /// called. This method is therefore safe under the consensus lock.
    /// </summary>
    public abstract void Enqueue(Action action);

    /// <summary>
    /// Lets the queued work run, possibly on this thread. Must not be called under the consensus lock.
    /// </summary>
    internal void Signal()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (!HasQueuedWork || _executor is not { } executor)
            return;

        bool isLeftToOtherThread = !executor.IsBusy && TryDeferSignal();
        if (!isLeftToOtherThread)
            executor.Signal();
    }

    /// <summary>
    /// Runs an action on the loop, without waiting for it. Must not be called under the consensus lock.
    /// </summary>
    internal void Post(Action action)
    {
        Enqueue(action);
        Signal();
    }

    /// <summary>
    /// Runs an action on the loop, waits for it, and throws what it threw. Must not be called on the loop.
    /// </summary>
    /// <exception cref="OperationCanceledException">The loop has stopped.</exception>
    internal void Invoke(Action action)
    {
        if (_executor is null)
        {
            using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
            action();
            return;
        }

        Affinity.Forbid(ThreadRole.Apply);
        TaskCompletionSource done = new();
        Post(() =>
        {
            try
            {
                action();
                done.SetResult();
            }
            catch (Exception exception)
            {
                done.SetException(exception);
            }
        });
        Platform.Wait(Task.WhenAny(done.Task, _stopped.Task));
        if (!done.Task.IsCompleted)
            throw new OperationCanceledException("The apply loop has stopped.");

        done.Task.GetAwaiter().GetResult();
    }

    /// <summary>
    /// Runs a long job on the loop in short slices, and waits for its end. While there is other work, it pauses for a
    /// millisecond after each slice, so that requests get most of the time. Must not be called on the loop.
    /// </summary>
    /// <param name="slice">Does a part of the job, and returns true when the job is complete.</param>
    /// <param name="mustPause">
    /// Whether to pause even if the loop is idle, for example because the job's output buffer is full.
    /// </param>
    /// <exception cref="OperationCanceledException">The loop has stopped.</exception>
    internal void InvokeInSlices(Func<bool> slice, Func<bool> mustPause)
    {
        bool isDone = false;
        bool hadOtherWork = false;
        long countAtLastSlice = 0;
        TimeSpan entryTimeAtLastSlice = TimeInEntries;
        Action run = () =>
        {
            Volatile.Write(ref _sliceDelayTicks, _sliceDelayTicks + (TimeInEntries - entryTimeAtLastSlice).Ticks);
            entryTimeAtLastSlice = TimeInEntries;

            // The previous slice accounts for one executed item. Any more were other work.
            hadOtherWork = ExecutedCount > countAtLastSlice + 1;
            countAtLastSlice = ExecutedCount;
            isDone = slice();
        };
        while (!isDone)
        {
            Invoke(run);
            if (!isDone && (hadOtherWork || mustPause()))
                Platform.Sleep(1);
        }
    }

    /// <summary>Runs all queued work on this thread. Only for <see cref="ApplyThreading.Manual"/>.</summary>
    /// <returns>False if the loop has failed.</returns>
    internal bool RunPending()
    {
        if (_executor is not null)
            throw new InvalidOperationException("This apply loop runs by itself.");

        bool isFinished = false;
        while (!isFinished)
            isFinished = RunAndCompleteBatch(isInline: false);

        return !_hasFailed;
    }

    /// <summary>Ends the dedicated thread after its current batch.</summary>
    public void Dispose()
    {
        Dispose(disposing: true);
        GC.SuppressFinalize(this);
    }

    internal void Attach(RaftReplica replica)
    {
        if (_replica is not null)
            throw new InvalidOperationException("The apply loop belongs to another replica.");

        _replica = replica;
    }

    /// <summary>Moves the applied index to the last entry of a snapshot that has been loaded.</summary>
    internal void ResetTo(RaftSnapshot snapshot)
    {
        DiscardsEntries = false;
        SetApplied(snapshot.Id.Last, snapshot.Time);
    }

    /// <summary>Records that a command begins, so that a restart can tell whether the process died in it.</summary>
    /// <param name="index">The index of its entry.</param>
    /// <param name="ordinal">Its place in the entry, from 0.</param>
    /// <returns>
    /// False if the command is skipped. <see cref="ConfirmCommand"/> and <see cref="EndCommand"/> must still be called.
    /// </returns>
    private protected bool BeginCommand(long index, int ordinal) => Gate.Begin(index, ordinal);

    /// <summary>
    /// Called when the command has run, and before anybody can see its result. From then on it cannot be skipped, so
    /// this waits while a leader is deciding whether to skip it.
    /// </summary>
    private protected void ConfirmCommand(long index, int ordinal) => Gate.Confirm(index, ordinal);

    /// <summary>Records that the process has survived the command.</summary>
    private protected void EndCommand() => Gate.Mark.End(isApplied: true);

    /// <summary>Called instead of <see cref="EndCommand"/> for a command that is postponed or abandoned.</summary>
    private protected void CancelCommand() => Gate.Mark.End(isApplied: false);

    /// <summary>
    /// Records that an entry has been applied. Call it for every entry, before replying to the entry's client.
    /// </summary>
    protected void SetApplied(EntryId entry, long time)
    {
        Affinity.Require(ThreadRole.Apply);
        LastApplied = entry;
        Volatile.Write(ref _lastEntryTime, time);
        Volatile.Write(ref _appliedIndex, entry.Index);
    }

    /// <summary>
    /// Records that one of an entry's several commands has been applied, so that the loop does not count as stalled.
    /// </summary>
    private protected void ReportProgress() => Volatile.Write(ref _progressReports, _progressReports + 1);

    /// <summary>
    /// Measures the time spent applying entries, so that a snapshot can be taken when the log would take long to
    /// replay. Call it before each item. The clock is read only where a series of entries begins or ends.
    /// </summary>
    /// <param name="isEntry">Whether the item is an entry, and not a read or an action.</param>
    private protected void MeasureEntries(bool isEntry)
    {
        if (isEntry == _isMeasuring)
            return;

        if (isEntry)
            StartMeasuring();
        else
            StopMeasuring();
    }

    /// <summary>Called before each batch.</summary>
    /// <param name="isInline">Whether the batch runs on the thread that submitted the work.</param>
    protected virtual void OnBatchStarting(bool isInline)
    {
    }

    /// <summary>Called after each batch: the place to send replies, or to commit a transaction.</summary>
    /// <param name="hasApplied">Whether <see cref="AppliedIndex"/> has advanced.</param>
    protected virtual void OnBatchCompleted(bool hasApplied)
    {
    }

    /// <summary>Called after an exception has stopped the loop and failed the replica.</summary>
    protected virtual void OnFailed()
    {
    }

    /// <summary>
    /// Called when the idle loop gets work. True if another thread will call <see cref="SignalInline"/> for it. The
    /// caller then does not wake the loop.
    /// </summary>
    private protected virtual bool TryDeferSignal() => false;

    /// <inheritdoc cref="SerialExecutor.SignalInline"/>
    private protected void SignalInline()
    {
        if (HasQueuedWork)
            _executor!.SignalInline();
    }

    /// <summary>After <see cref="Dispose()"/>: waits for the dedicated thread. False after the timeout.</summary>
    private protected bool Join(TimeSpan timeout) => _executor?.Join(timeout) ?? true;

    /// <inheritdoc cref="Dispose()"/>
    protected virtual void Dispose(bool disposing)
    {
        _executor?.Dispose();
        _stopped.TrySetResult();
    }

    /// <summary>Runs one batch. Returns false if work remains, which the dedicated thread must then run.</summary>
    private protected abstract bool RunBatch(bool isInline);

    private void StartMeasuring()
    {
        _measuringSince = Replica.Time.GetTimestamp();
        _isMeasuring = true;
    }

    private void StopMeasuring()
    {
        Volatile.Write(ref _entryTicks, _entryTicks + Replica.Time.GetElapsedTime(_measuringSince).Ticks);
        _isMeasuring = false;
    }

    /// <summary>Runs one batch and handles its failure. Returns false if work remains.</summary>
    private bool RunAndCompleteBatch(bool isInline)
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        if (_hasFailed)
            return true;

        long before = _appliedIndex;
        bool isFinished;
        try
        {
            isFinished = RunBatch(isInline);
            MeasureEntries(isEntry: false); // ends the measurement if the batch ended with an entry
            OnBatchCompleted(_appliedIndex != before);
        }
        catch (Exception exception)
        {
            StopAfter(exception);
            return true;
        }

        if (!isFinished && isInline)
            Volatile.Write(ref _handOvers, _handOvers + 1);

        if (_appliedIndex != before)
            Replica.OnApplied();

        return isFinished;
    }

    private void StopAfter(Exception exception)
    {
        _hasFailed = true;
        Gate.Mark.NoteFailure();

        // A replica that stops cancels the wait in ConfirmCommand, which is no fault.
        bool isStopping = Gate.IsClosed && exception is OperationCanceledException;
        if (!isStopping)
            Replica.Fail(exception);

        _stopped.TrySetResult();
        OnFailed();
    }
}
