namespace Raft.Storage.Disk;

/// <summary>
/// Distinguishes a busy disk from a stalled one, so that a large write does not make a healthy leader step down. It
/// keeps a deadline by which even a very slow disk would have finished this node's writes. Thread-safe.
/// </summary>
/// <remarks>
/// Writes do not add up, and each writer syncs after a limited number of bytes, so a stall is detected in bounded time.
/// A finished sync does not shorten the deadline, because the other members write the same data, perhaps to the same
/// device.
/// </remarks>
internal sealed class DiskLoad
{
    private const int SlowestBytesPerMillisecond = 256;

    private long _doneAt; // the deadline, in the milliseconds of Platform.TickCount

    /// <summary>Called before a write, with the bytes that the next sync of its file will have to cover.</summary>
    public void OnWriting(long unsyncedBytes)
    {
        long doneAt = Platform.TickCount + (unsyncedBytes / SlowestBytesPerMillisecond);

        // Raise the time atomically, unless another writer has set a later one.
        while (Volatile.Read(ref _doneAt) is var before && before < doneAt)
            Interlocked.CompareExchange(ref _doneAt, doneAt, before);
    }

    /// <summary>Whether all writes should have ended at least this long ago.</summary>
    public bool IsOverdueBy(TimeSpan time) => Platform.TickCount - Volatile.Read(ref _doneAt) > time.TotalMilliseconds;
}
