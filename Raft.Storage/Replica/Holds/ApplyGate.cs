namespace Raft.Storage.Holds;

/// <summary>
/// The apply loop calls this class before each command (Begin) and after it (Confirm). Begin records the running
/// command, and tells whether an operator has skipped it. While the leader decides on a skip, this member promises not
/// to apply that entry, and Confirm then blocks. Commands are identified by EntryPart positions. Thread-safe.
/// </summary>
/// <remarks>
/// The apply loop stores its position and then reads <see cref="_watchedThrough"/>, without a barrier between the two.
/// The thread that gives a promise stores that field and then reads the position, and pays for the barrier on all
/// processors. So at least one of them sees the other's store, and the usual path needs no atomic instruction.
/// </remarks>
internal sealed class ApplyGate
{
    private readonly object _lock = new();
    private readonly List<EntryPart> _skipped = [];
    private volatile bool _isClosed;

    // No entry after this index is skipped or promised.
    private long _watchedThrough;

    // The last command of this run for which Confirm was called. That call may still be blocked.
    private long _confirmed;

    // The entry of the promise, and the value of _confirmed when it was given.
    private long _promised;
    private long _confirmedBeforePromise;

    /// <summary>Replaced only before the first entry.</summary>
    public ApplyMark Mark { get; set; } = new();

    public bool IsClosed => _isClosed;

    /// <summary>The last command that this run has applied. The value is frozen during a promise.</summary>
    public long Reached
    {
        get
        {
            lock (_lock)
                return _promised != 0 ? _confirmedBeforePromise : Volatile.Read(ref _confirmed);
        }
    }

    /// <summary>Returns false if the command is skipped.</summary>
    public bool Begin(long index, int ordinal)
    {
        Mark.Begin(EntryPart.PositionOf(index, ordinal));
        return !IsSkipped(index, ordinal);
    }

    /// <exception cref="OperationCanceledException">The replica has stopped during a promise.</exception>
    public void Confirm(long index, int ordinal)
    {
        long position = EntryPart.PositionOf(index, ordinal);
        Volatile.Write(ref _confirmed, position);

        // Only an entry that may be promised needs the lock.
        if (index <= Volatile.Read(ref _watchedThrough))
            WaitWhilePromised(index, position);
    }

    public bool IsSkipped(long index, int ordinal = 0) =>
        index <= Volatile.Read(ref _watchedThrough) && IsListed(EntryPart.PositionOf(index, ordinal));

    public void Skip(EntryPart part)
    {
        lock (_lock)
        {
            _skipped.Add(part);
            Watch(part.Index);
        }
    }

    /// <summary>
    /// Makes Confirm block for the commands of this entry that are not confirmed yet. The index 0 withdraws the
    /// promise.
    /// </summary>
    public void Promise(long index)
    {
        lock (_lock)
        {
            if (index == _promised)
                return;

            Watch(index);
            Interlocked.MemoryBarrierProcessWide();
            long confirmed = Volatile.Read(ref _confirmed);
            _promised = index;
            _confirmedBeforePromise = confirmed;
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>Closes the mark, and ends a wait for a decision.</summary>
    public void Close()
    {
        lock (_lock)
        {
            if (!_isClosed)
                Mark.Close();

            _isClosed = true;
            Monitor.PulseAll(_lock);
        }
    }

    private void Watch(long index) => Volatile.Write(ref _watchedThrough, Math.Max(_watchedThrough, index));

    private bool IsListed(long position)
    {
        lock (_lock)
        {
            foreach (EntryPart part in _skipped)
            {
                if (part.Includes(position))
                    return true;
            }

            return false;
        }
    }

    /// <summary>Blocks the apply loop until the leader's decision ends the promise.</summary>
    private void WaitWhilePromised(long index, long position)
    {
        lock (_lock)
        {
            while (_promised == index && position > _confirmedBeforePromise)
            {
                if (_isClosed)
                    throw new OperationCanceledException("The replica has stopped.");

                WaitForDecision(index);
            }
        }
    }

    private void WaitForDecision(long index) => Platform.Wait(_lock, () => _promised != index || _isClosed);
}
