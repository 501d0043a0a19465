namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The replication backlog: the most recent part of the replication stream. The apply thread appends, and each
/// replica's task reads at its own offset. Data that a connected replica has not read is retained up to a limit.
/// </summary>
internal sealed class Backlog
{
    private const int ChunkSize = 64 * 1024;

    private readonly Lock _lock = new();
    private readonly List<byte[]> _chunks = [];
    private readonly List<BacklogReader> _readers = [];
    private Completion? _dataAvailable;
    private long _end;

    /// <summary>Bytes retained for replicas that reconnect (repl-backlog-size).</summary>
    public Func<long> Size { get; set; } = static () => ChunkSize;

    /// <summary>The most bytes retained for a slow replica; 0 for no limit.</summary>
    public Func<long> MaxReaderLag { get; set; } = static () => 0;

    /// <summary>The replication id; empty while there is no stream. Thread-safe.</summary>
    public string ReplicationId { get; private set; } = "";

    /// <summary>The position in another server's stream that this one continues; null if it continues none.</summary>
    public StreamPosition? Predecessor { get; private set; }

    /// <summary>The oldest retained offset.</summary>
    public long First { get; private set; }

    /// <summary>The offset after the last byte.</summary>
    public long End => Volatile.Read(ref _end);

    /// <summary>Starts a new stream at an offset. Readers of the previous stream are invalidated.</summary>
    public void Begin(string replicationId, long offset, StreamPosition? predecessor = null)
    {
        lock (_lock)
        {
            _chunks.Clear();
            ReplicationId = replicationId;
            Predecessor = predecessor;
            First = offset;
            Volatile.Write(ref _end, offset);
        }

        WakeReaders();
    }

    /// <summary>Appends bytes. Waiting readers wake only at the next <see cref="WakeReaders"/>.</summary>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        lock (_lock)
        {
            while (!bytes.IsEmpty)
            {
                int at = (int)((_end - First) % ChunkSize);
                if (at == 0)
                {
                    Trim();
                    _chunks.Add(GC.AllocateUninitializedArray<byte>(ChunkSize));
                }

                int count = Math.Min(bytes.Length, ChunkSize - at);
                bytes[..count].CopyTo(_chunks[^1].AsSpan(at));
                bytes = bytes[count..];
                Volatile.Write(ref _end, _end + count);
            }
        }
    }

    /// <summary>Wakes the waiting readers.</summary>
    public void WakeReaders()
    {
        if (Volatile.Read(ref _dataAvailable) is not null)
            Interlocked.Exchange(ref _dataAvailable, null)?.SetResult();
    }

    /// <summary>
    /// Returns this stream's id for a replica that stands exactly at <see cref="Predecessor"/>, and otherwise null. A
    /// replica that has gone further under the former id has writes that the cluster lacks.
    /// </summary>
    public string? FindSuccessor(StreamPosition replica)
    {
        lock (_lock)
            return replica == Predecessor ? ReplicationId : null;
    }

    /// <summary>Opens a reader; returns null if the replication id differs or the offset is not retained.</summary>
    public BacklogReader? Open(string replicationId, long offset)
    {
        lock (_lock)
        {
            if (replicationId.Length == 0 || replicationId != ReplicationId || offset < First || offset > _end)
                return null;

            BacklogReader reader = new(this, replicationId) { Offset = offset };
            _readers.Add(reader);
            return reader;
        }
    }

    public void Close(BacklogReader reader)
    {
        lock (_lock)
            _readers.Remove(reader);
    }

    /// <summary>
    /// Copies the bytes at a reader's offset, possibly none. Returns false if they are no longer retained.
    /// </summary>
    public bool TryRead(BacklogReader reader, Span<byte> buffer, out int count)
    {
        lock (_lock)
        {
            count = 0;
            if (reader.ReplicationId != ReplicationId || reader.Offset < First)
                return false;

            while (count < buffer.Length && reader.Offset < _end)
            {
                (long chunk, long at) = Math.DivRem(reader.Offset - First, ChunkSize);
                int length = (int)Math.Min(Math.Min(buffer.Length - count, ChunkSize - at), _end - reader.Offset);
                _chunks[(int)chunk].AsSpan((int)at, length).CopyTo(buffer[count..]);
                count += length;
                reader.Offset += length;
            }

            return true;
        }
    }

    /// <summary>Completes when a reader has more to read, or its stream was replaced.</summary>
    public Task WaitForDataAsync(BacklogReader reader)
    {
        lock (_lock)
        {
            if (reader.ReplicationId != ReplicationId || reader.Offset < _end)
                return Task.CompletedTask;

            Completion more = Volatile.Read(ref _dataAvailable) ?? new Completion();
            Volatile.Write(ref _dataAvailable, more);
            return more.Task;
        }
    }

    /// <summary>
    /// Drops the oldest chunks. It keeps the last <see cref="Size"/> bytes, and whatever a reader has yet to read, up
    /// to <see cref="MaxReaderLag"/> bytes.
    /// </summary>
    private void Trim()
    {
        long keepFrom = _end - Size();
        foreach (BacklogReader reader in _readers)
        {
            long maxLag = MaxReaderLag();
            long neededFrom = maxLag > 0 ? Math.Max(reader.Offset, _end - maxLag) : reader.Offset;
            keepFrom = Math.Min(keepFrom, neededFrom);
        }

        int dropped = (int)Math.Clamp((keepFrom - First) / ChunkSize, 0, _chunks.Count);
        _chunks.RemoveRange(0, dropped);
        First += (long)dropped * ChunkSize;
    }
}

/// <summary>A replica's position in the backlog.</summary>
internal sealed class BacklogReader(Backlog backlog, string replicationId) : IDisposable
{
    public string ReplicationId => replicationId;

    public long Offset { get; set; }

    public void Dispose() => backlog.Close(this);
}
