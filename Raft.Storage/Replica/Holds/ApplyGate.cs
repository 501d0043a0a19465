namespace Raft.Storage.Holds;

/// <summary>
/// Keeps a command from being applied on one member and skipped on the others. While the leader decides on a skip, each
/// member promises not to apply the entry. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// An apply loop that supports skips calls Begin, runs the command unless it is skipped, and calls Confirm before
/// anybody can see the result. A promise blocks Confirm, so it also withholds the result of a command that is already
/// running. A command's position is its <see cref="EntryPart.Position"/>, which grows in log order.
/// </para>
/// <para>
/// A promise is temporary and acts in Confirm. A skip is final and acts in Begin. If the leader decides against the
/// skip, the promise is withdrawn and Confirm returns. Otherwise the command's progress matters:
/// <code>
/// not begun              The promise is withdrawn, and Begin will return false.
/// running or in Confirm  The promise stays, so Confirm blocks, and throws after Close. The host
///                        restarts the node, which discards the command's effects. The gate undoes nothing.
/// confirmed              It is too late to call Skip. EntryHolds has the member reload its state.
/// </code>
/// </para>
/// <para>
/// Confirm and BlockAt race. Confirm writes <c>_lastConfirmed</c> and then reads <c>_slowPathThrough</c>, without a
/// barrier. BlockAt writes <c>_slowPathThrough</c>, issues a process-wide barrier, and reads <c>_lastConfirmed</c>. So
/// either the command counts as confirmed before the promise, or Confirm takes the lock and sees the promise.
/// </para>
/// </remarks>
internal sealed class ApplyGate
{
    private readonly object _lock = new();
    private readonly List<EntryPart> _skipped = [];
    private volatile bool _isClosed;

    // No entry after this index is skipped or promised, so its commands pass without the lock.
    private long _slowPathThrough;

    // The position of the last call of Confirm. That call may still be blocked.
    private long _lastConfirmed;

    // The index of the entry that must not be applied, or 0; and the value of _lastConfirmed when that was promised.
    private long _promisedIndex;
    private long _confirmedBeforePromise;

    /// <summary>
    /// Records the running command, so that a restart can tell in which one the process died. Set it only before the
    /// first entry is applied.
    /// </summary>
    public ApplyMark Mark { get; set; } = new();

    public bool IsClosed => _isClosed;

    /// <summary>
    /// The position of the last confirmed command, frozen during a promise. EntryHolds reads it to tell whether a skip
    /// comes too late for this member, and to report the member's progress to the leader.
    /// </summary>
    public long Reached
    {
        get
        {
            lock (_lock)
                return _promisedIndex != 0 ? _confirmedBeforePromise : Volatile.Read(ref _lastConfirmed);
        }
    }

    /// <summary>Records that a command begins. Returns false if it is skipped, and must not run.</summary>
    public bool Begin(long index, int ordinal)
    {
        Mark.Begin(EntryPart.PositionOf(index, ordinal));
        return !IsSkipped(index, ordinal);
    }

    /// <summary>Records that a command has run. Blocks while this member has promised not to apply it.</summary>
    /// <exception cref="OperationCanceledException">The replica has stopped during a promise.</exception>
    public void Confirm(long index, int ordinal)
    {
        long position = EntryPart.PositionOf(index, ordinal);
        Volatile.Write(ref _lastConfirmed, position);

        if (index <= Volatile.Read(ref _slowPathThrough))
            WaitWhilePromised(index, position);
    }

    public bool IsSkipped(long index, int ordinal = 0) =>
        index <= Volatile.Read(ref _slowPathThrough) && IsListed(EntryPart.PositionOf(index, ordinal));

    /// <summary>Makes Begin return false for a command or a whole entry. It does not end a promise.</summary>
    public void Skip(EntryPart part)
    {
        lock (_lock)
        {
            _skipped.Add(part);
            UseSlowPathThrough(part.Index);
        }
    }

    /// <summary>
    /// Makes Confirm block for the commands of this entry that are not confirmed yet. The index 0 withdraws the
    /// promise.
    /// </summary>
    public void BlockAt(long index)
    {
        lock (_lock)
        {
            if (index == _promisedIndex)
                return;

            UseSlowPathThrough(index);
            Interlocked.MemoryBarrierProcessWide();
            long confirmed = Volatile.Read(ref _lastConfirmed);
            _promisedIndex = index;
            _confirmedBeforePromise = confirmed;
            Monitor.PulseAll(_lock);
        }
    }

    /// <summary>Called when the replica stops. A blocked Confirm then throws.</summary>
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

    private void UseSlowPathThrough(long index) =>
        Volatile.Write(ref _slowPathThrough, Math.Max(_slowPathThrough, index));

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
            while (_promisedIndex == index && position > _confirmedBeforePromise)
            {
                if (_isClosed)
                    throw new OperationCanceledException("The replica has stopped.");

                WaitForDecision(index);
            }
        }
    }

    private void WaitForDecision(long index) => Platform.Wait(_lock, () => _promisedIndex != index || _isClosed);
}
