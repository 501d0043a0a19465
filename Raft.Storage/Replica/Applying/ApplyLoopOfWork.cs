using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.LowLevel;

/// <summary>The result of <see cref="ApplyLoop{TWork}.Execute"/>.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public enum WorkResult
{
    /// <summary>The item is done.</summary>
    Done,

    /// <summary>The item is too slow to run inline, and was not begun. It runs again on the dedicated thread.</summary>
    NeedsDedicatedThread,

    /// <summary>The item is done. The batch ends here, and the loop continues on the dedicated thread.</summary>
    EndBatch,
}

/// <summary>Inspects a queued item.</summary>
internal delegate void WorkVisitor<TWork>(in TWork work);

/// <summary>
/// Runs the state machine's work items one at a time, in order. Short work runs inline, that is, on the network or disk
/// thread that signals the loop; other work runs on a dedicated thread. Queueing and running an item allocate nothing.
/// </summary>
/// <remarks>
/// Any thread appends to one array, while the loop works through another. The two are swapped when the loop needs more
/// work, so it takes the lock once for each batch.
/// </remarks>
/// <typeparam name="TWork">An item of work: a committed entry, a read or an action.</typeparam>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public abstract class ApplyLoop<TWork> : ApplyLoop
    where TWork : struct
{
    // The most items that a network or disk thread runs inline.
    private const int InlineBudget = 1024;

    private const int InitialCapacity = 256;
    private const int MaxRetainedCapacity = 64 * 1024;

    private readonly Lock _lock = new();
    private TWork[] _queue = new TWork[InitialCapacity];
    private TWork[] _batch = new TWork[InitialCapacity];
    private int _queueLength;
    private int _batchLength;

    // Positions in _batch: the next item to finish, the end of the items that have begun (including the running item),
    // and the end of the prefetched items.
    private int _next;
    private int _begun;
    private int _prefetched;

    /// <summary>Creates a loop and starts its dedicated thread.</summary>
    protected ApplyLoop(string threadName, ApplyThreading threading)
        : this(threadName, threading, threads: null)
    {
    }

    private protected ApplyLoop(string threadName, ApplyThreading threading, SharedThreads? threads)
        : base(threadName, threading, threads)
    {
    }

    /// <summary>The items of the current batch that have not begun. Readable only on the loop.</summary>
    internal ReadOnlySpan<TWork> RestOfBatch
    {
        get
        {
            Affinity.Require(ThreadRole.Apply);
            // TakeBatch does not reset _begun, which may therefore lie beyond the new batch.
            return _batch.AsSpan(0, _batchLength)[Math.Min(_begun, _batchLength)..];
        }
    }

    private protected sealed override bool HasQueuedWork => Volatile.Read(ref _queueLength) != 0;

    /// <summary>
    /// Queues an item. It does not run before <see cref="ApplyLoop.Signal"/>, which a replica calls after each input to
    /// Raft.
    /// </summary>
    public void Enqueue(in TWork work)
    {
        lock (_lock)
        {
            if (_queueLength == _queue.Length)
                Array.Resize(ref _queue, _queueLength * 2);

            _queue[_queueLength++] = work;
        }
    }

    /// <summary>
    /// Visits the items queued after the current batch, so that a long-running item can see the work waiting behind it.
    /// </summary>
    /// <param name="visited">
    /// How many items the running item has already visited; they are skipped. The call updates this count.
    /// </param>
    /// <param name="visitor">Called for each further item, under the queue's lock.</param>
    internal void VisitQueued(ref int visited, WorkVisitor<TWork> visitor)
    {
        lock (_lock)
        {
            foreach (ref readonly TWork work in _queue.AsSpan(visited, _queueLength - visited))
                visitor(work);

            visited = _queueLength;
        }
    }

    /// <summary>Runs one item.</summary>
    /// <param name="work">The item.</param>
    /// <param name="isInline">Whether this is a network or disk thread, which must not be kept for long.</param>
    protected abstract WorkResult Execute(in TWork work, bool isInline);

    /// <summary>Lets the state machine load what the next items need into the processor's cache.</summary>
    /// <returns>How many of the items were prefetched; at least one.</returns>
    private protected virtual int Prefetch(ReadOnlySpan<TWork> upcoming) => upcoming.Length;

    /// <summary>Whether all queued items meet a condition, and are few enough to run inline.</summary>
    private protected bool CanRunInline(Func<TWork, bool> condition)
    {
        lock (_lock)
        {
            int count = 0;
            while (count < Math.Min(_queueLength, InlineBudget) && condition(_queue[count]))
                count++;

            return count == _queueLength;
        }
    }

    /// <summary>
    /// Visits all items that may be unfinished. Callable from any thread, so the visitor may also see items that have
    /// just finished or have been reset to their default value.
    /// </summary>
    private protected void VisitUnfinished(WorkVisitor<TWork> visitor)
    {
        lock (_lock)
        {
            foreach (ref readonly TWork work in _batch.AsSpan(0, _batchLength))
                visitor(work);

            int visited = 0;
            VisitQueued(ref visited, visitor);
        }
    }

    /// <summary>
    /// Runs queued items. Returns true if none is left, and false if the dedicated thread must continue.
    /// </summary>
    private protected sealed override bool RunBatch(bool isInline)
    {
        _begun = _next; // the previous call may have returned at an item that it did not run
        OnBatchStarting(isInline);
        int budget = isInline ? InlineBudget : int.MaxValue;
        while (_next < _batchLength || TakeBatch())
        {
            ReadOnlySpan<TWork> batch = _batch.AsSpan(0, _batchLength);
            while (_next < batch.Length)
            {
                if (_next >= _prefetched)
                    _prefetched = _next + Prefetch(batch[_next..]);

                _begun = _next + 1;
                if (budget == 0)
                    return false;

                budget--;
                WorkResult result = Execute(batch[_next], isInline);
                if (result == WorkResult.NeedsDedicatedThread)
                    return false;

                _next++;
                ExecutedCount++;
                if (result == WorkResult.EndBatch)
                    return false;
            }

            // Under load the queue may never become empty, so the dedicated thread returns after each batch to let
            // OnBatchCompleted run.
            if (!isInline)
                return !HasQueuedWork;
        }

        return true;
    }

    /// <summary>Makes the queued items the current batch. False if there are none.</summary>
    private bool TakeBatch()
    {
        _batch.AsSpan(0, _batchLength).Clear(); // releases the references that the items hold
        lock (_lock)
        {
            TWork[] emptied = _batch.Length <= MaxRetainedCapacity ? _batch : new TWork[InitialCapacity];
            _batch = _queue;
            _queue = emptied;
            _batchLength = _queueLength;
            _queueLength = 0;
        }

        _next = 0;
        _prefetched = 0;
        return _batchLength > 0;
    }
}
