using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Once;

/// <summary>
/// The total size of the unexpired replies that are stored for RAFT.ONCE. It counts towards maxmemory, so it must be
/// the same on all nodes, whichever expired replies they or their snapshots still hold.
/// </summary>
/// <remarks>
/// Times are in milliseconds, and sizes are grouped by second. Rounding down ensures that an expired reply never
/// counts.
/// </remarks>
internal sealed class ExpiringBytes
{
    private const int Resolution = 1000;

    // The byte counts by the time at which they are subtracted, and those times in order.
    private readonly Dictionary<long, long> _bytesByTime = [];
    private readonly PriorityQueue<long, long> _times = new();
    private long _total;

    /// <summary>Readable from any thread.</summary>
    public long Total => Volatile.Read(ref _total);

    public void Add(long bytes, long expiresAt)
    {
        long time = RoundDown(expiresAt);
        CollectionsMarshal.GetValueRefOrAddDefault(_bytesByTime, time, out bool exists) += bytes;
        if (!exists)
            _times.Enqueue(time, time);
        _total += bytes;
    }

    /// <summary>Undoes an <see cref="Add"/>, unless its bytes have expired already.</summary>
    public void Subtract(long bytes, long expiresAt)
    {
        if (_bytesByTime.ContainsKey(RoundDown(expiresAt)))
            Add(-bytes, expiresAt);
    }

    public void Expire(long now)
    {
        while (_times.TryPeek(out _, out long time) && time <= now)
        {
            _bytesByTime.Remove(_times.Dequeue(), out long bytes);
            _total -= bytes;
        }
    }

    /// <summary>Caps all expiry times.</summary>
    public void ExpireBy(long latest)
    {
        KeyValuePair<long, long>[] all = [.. _bytesByTime];
        Expire(long.MaxValue);
        foreach ((long time, long bytes) in all)
            Add(bytes, Math.Min(time, latest));
    }

    private static long RoundDown(long time) => time / Resolution * Resolution;
}
