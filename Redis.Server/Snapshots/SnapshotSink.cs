using System.Buffers.Binary;
using System.IO.Hashing;

namespace Redis.Server.Snapshots;

/// <summary>
/// A queue of pooled buffers from the thread that serializes a snapshot to the one that writes it. The writer computes
/// the checksum, which keeps that work off the apply thread.
/// </summary>
internal sealed class SnapshotSink : ISnapshotSink
{
    // A key that a command is about to change is added even if the queue is full. Once the queue exceeds its capacity
    // by this much, each new chunk waits briefly for the writer. That slows the commands down, instead of queueing a
    // copy of all data. The wait is short, because the disk may hang.
    private const int MaxExcessBytes = 8 << 20;
    private const int MaxWaitMilliseconds = 5;

    // One step may add hundreds of chunks, whose waits must not add up. So each wait is deducted from an allowance (a
    // token bucket), which refills only in the time between waits.
    private const int MaxAllowanceMilliseconds = 20;
    private const int AllowancePerMillisecond = 4;

    private readonly long _capacity;
    private readonly Queue<(byte[] Bytes, int Length)> _queue = new();
    private readonly object _gate = new();
    private long _queued;
    private double _allowance = MaxAllowanceMilliseconds;
    private long _lastAdded = Platform.Timestamp;
    private bool _isComplete;
    private bool _isAborted;

    /// <param name="capacity">The number of queued bytes at which <see cref="IsFull"/> becomes true.</param>
    public SnapshotSink(long capacity = 8 << 20) => _capacity = capacity;

    /// <summary>Called on the writer's thread with the length of each chunk that it has written.</summary>
    public Action<int>? Written { get; init; }

    /// <summary>
    /// Whether the serializer should pause. The limit is soft: a value that a write command is about to change must be
    /// added at once, even if the queue is full.
    /// </summary>
    public bool IsFull
    {
        get
        {
            lock (_gate)
                return _queued >= _capacity;
        }
    }

    /// <summary>Whether either side has abandoned the snapshot.</summary>
    public bool IsAborted
    {
        get
        {
            lock (_gate)
                return _isAborted;
        }
    }

    public void Add(byte[] chunk, int length)
    {
        WaitForWriter();
        lock (_gate)
        {
            if (!_isAborted)
            {
                _queue.Enqueue((chunk, length));
                _queued += length;
                Monitor.Pulse(_gate);
                return;
            }
        }

        BufferPool.Return(chunk);
    }

    /// <summary>Marks the end of the content.</summary>
    public void Complete()
    {
        lock (_gate)
        {
            _isComplete = true;
            Monitor.Pulse(_gate);
        }
    }

    /// <summary>Abandons the snapshot: drops the queue and wakes the writer. Either side may call it.</summary>
    public void Abort()
    {
        lock (_gate)
        {
            _isAborted = true;
            while (_queue.TryDequeue(out (byte[] Bytes, int Length) chunk))
                BufferPool.Return(chunk.Bytes);
            _queued = 0;
            Monitor.Pulse(_gate);
        }
    }

    /// <summary>
    /// Writes the content as it arrives, until <see cref="Complete"/>, and then the checksum. An exception of the
    /// stream aborts the snapshot.
    /// </summary>
    /// <returns>The checksum; null if the snapshot was aborted.</returns>
    public ulong? WriteTo(Stream destination)
    {
        try
        {
            Crc64 crc = new(RdbFormat.Crc);
            while (TryTake(out byte[] chunk, out int length))
            {
                ReadOnlySpan<byte> bytes = chunk.AsSpan(0, length);
                crc.Append(bytes);
                destination.Write(bytes);
                BufferPool.Return(chunk);
                Written?.Invoke(length);
            }

            if (IsAborted)
                return null;
            ulong checksum = crc.GetCurrentHashAsUInt64();
            Span<byte> footer = stackalloc byte[8];
            BinaryPrimitives.WriteUInt64LittleEndian(footer, checksum);
            destination.Write(footer);
            return checksum;
        }
        catch
        {
            Abort();
            throw;
        }
    }

    private void WaitForWriter()
    {
        double earned = Platform.ElapsedSince(_lastAdded).TotalMilliseconds * AllowancePerMillisecond;
        _allowance = Math.Min(_allowance + earned, MaxAllowanceMilliseconds);
        int most = Math.Min((int)_allowance, MaxWaitMilliseconds);
        long started = Platform.Timestamp;
        double waited = 0;
        while (waited < most && Volatile.Read(ref _queued) - MaxExcessBytes > _capacity)
        {
            // Count the time that has really passed. On a busy machine a sleep takes much longer than requested, and
            // clients' reads are delayed for all of that time.
            Platform.Sleep(1);
            waited = Math.Max(waited + 1, Platform.ElapsedSince(started).TotalMilliseconds);
        }

        _allowance -= waited;
        _lastAdded = Platform.Timestamp;
    }

    private bool IsReadable() => _queue.Count > 0 || _isComplete || _isAborted;

    private bool TryTake(out byte[] bytes, out int length)
    {
        lock (_gate)
        {
            while (!IsReadable())
                Platform.Wait(_gate, IsReadable);
            bool isTaken = _queue.TryDequeue(out (byte[] Bytes, int Length) chunk);
            bytes = isTaken ? chunk.Bytes : [];
            length = isTaken ? chunk.Length : 0;
            _queued -= length;
            return isTaken;
        }
    }
}
