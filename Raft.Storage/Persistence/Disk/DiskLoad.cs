namespace Raft.Storage.Disk;

/// <summary>
/// Tells a busy disk from a stalled one, by the time at which even a very slow disk has finished this node's writes.
/// A leader with a stalled disk steps down, which a large request must not bring about. Thread-safe.
/// </summary>
/// <remarks>
/// Every writer syncs in pieces, and only the pieces in progress count, so a stall is detected in bounded time. A piece
/// keeps counting after its sync, because the other members write the same data, perhaps to the same device.
/// </remarks>
internal sealed class DiskLoad
{
    private const int SlowestBytesPerMillisecond = 256;

    private long _doneAt;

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
