namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Lets the RDB parser read a file as a stream while the file is still arriving. One thread adds its chunks, and
/// another reads them. The reader blocks while the queue is empty, and the writer while it is full.
/// </summary>
internal sealed class ChunkStream : StreamBase
{
    private readonly object _gate = new();
    private readonly Queue<byte[]> _chunks = new();
    private byte[] _chunk = [];
    private int _position;
    private long _queuedBytes;
    private bool _hasEnded;
    private volatile bool _isStarved;

    /// <summary>Bytes that are queued and not yet read. Thread-safe.</summary>
    public long QueuedBytes => Volatile.Read(ref _queuedBytes);

    /// <summary>Whether the reader has consumed all chunks, and waits for another. Thread-safe.</summary>
    public bool IsStarved => _isStarved;

    /// <summary>Takes ownership of a chunk. Blocks while the queue exceeds the given size.</summary>
    public void Add(byte[] chunk, long maxQueuedBytes)
    {
        lock (_gate)
        {
            while (_queuedBytes > maxQueuedBytes && !_hasEnded)
                Platform.Wait(_gate, () => _queuedBytes <= maxQueuedBytes || _hasEnded);

            if (!_hasEnded)
            {
                _isStarved = false;
                _chunks.Enqueue(chunk);
                _queuedBytes += chunk.Length;
                Monitor.PulseAll(_gate);
            }
        }
    }

    /// <summary>Marks the end of the stream.</summary>
    public void End()
    {
        lock (_gate)
        {
            _hasEnded = true;
            Monitor.PulseAll(_gate);
        }
    }

    /// <summary>Discards all queued and future chunks, and releases both threads.</summary>
    public void Abandon()
    {
        lock (_gate)
        {
            _chunks.Clear();
            _queuedBytes = 0;
            _hasEnded = true;
            Monitor.PulseAll(_gate);
        }
    }

    /// <summary>Blocks until data is available; returns 0 at the end of the stream.</summary>
    public override int Read(Span<byte> buffer)
    {
        if (_position == _chunk.Length && !TryTake())
            return 0;

        int count = Math.Min(buffer.Length, _chunk.Length - _position);
        _chunk.AsSpan(_position, count).CopyTo(buffer);
        _position += count;
        return count;
    }

    private bool TryTake()
    {
        lock (_gate)
        {
            while (_chunks.Count == 0 && !_hasEnded)
            {
                _isStarved = true;
                Platform.Wait(_gate, () => _chunks.Count > 0 || _hasEnded);
            }

            if (!_chunks.TryDequeue(out byte[]? chunk))
                return false;

            _chunk = chunk;
            _position = 0;
            _queuedBytes -= chunk.Length;
            Monitor.PulseAll(_gate);
            return true;
        }
    }
}
