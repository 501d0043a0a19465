using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Measures the "backlog": the bytes of committed entries that wait in memory for this member's disk. The other voters
/// commit without that disk, so the backlog would grow without bound unless callers applied backpressure. On a
/// follower, uncommitted entries count too. Used under the consensus lock.
/// </summary>
internal sealed class LogBacklog
{
    private const long MaxLimit = 64 << 20;
    private const long MinFullBytes = 1 << 20;

    // The backlog may take 1/24 of the heap, like each of the server's other queues of entries.
    private const int HeapDivisor = 24;

    private static readonly long ShareOfHeap = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / HeapDivisor;

    private long _largestEntry;
    private volatile bool _isFull;

    /// <summary>
    /// Whether the backlog is above the limit, which is <see cref="LimitOf"/> but at least 512 KiB. A leader may step
    /// down if that lasts.
    /// </summary>
    public bool IsOverLimit { get; private set; }

    /// <summary>
    /// Whether the backlog is above twice the limit. A leader then defers proposals, and a follower drops snapshot
    /// chunks. Thread-safe.
    /// </summary>
    public bool IsFull => _isFull;

    /// <summary>How many bytes of entries should wait for a disk at most.</summary>
    public static long LimitOf(RaftOptions options) =>
        Math.Min(Math.Min(MaxLimit, ShareOfHeap), options.MaxUnappliedBytes);

    public void OnCommitted(int bytes) => _largestEntry = Math.Max(_largestEntry, bytes);

    /// <summary>
    /// Recomputes both flags after each input to Raft. The largest entry is left out of the backlog, so that a single
    /// huge write does not trigger backpressure.
    /// </summary>
    public void Update(RaftServer server, RaftLog log)
    {
        long unwritten = log.UnwrittenBytes;
        _largestEntry = Math.Min(_largestEntry, unwritten); // forgets a large entry once it is written
        long uncommitted = server.WaitingBytes; // 0 on a follower
        long backlog = unwritten - uncommitted - _largestEntry;
        long fullBytes = Math.Max(MinFullBytes, 2 * LimitOf(server.Options));
        IsOverLimit = backlog > fullBytes / 2;
        _isFull = backlog > fullBytes;
    }
}
