namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The end of a replication stream: one thread adds bytes, and others read them from any offset that is still kept.
/// What a reader lacks is kept longer, up to a limit.
/// </summary>
internal sealed class Backlog
{
    private const int PieceSize = 64 * 1024;

    private readonly Lock _lock = new();
    private readonly List<byte[]> _pieces = [];
    private readonly List<BacklogReader> _readers = [];
    private TaskCompletionSource? _more;
    private long _end;

    /// <summary>Bytes to be kept for replicas that come back.</summary>
    public Func<long> Size { get; set; } = static () => PieceSize;

    /// <summary>Bytes to be kept at most for a replica that is slow; 0: no limit.</summary>
    public Func<long> MostBehind { get; set; } = static () => 0;

    /// <summary>The replication id; empty: there is no stream. Any thread.</summary>
    public string History { get; private set; } = "";

    /// <summary>The first offset that is kept.</summary>
    public long First { get; private set; }

    /// <summary>The offset behind the last byte.</summary>
    public long End => Volatile.Read(ref _end);

    /// <summary>Another stream begins, at this offset. Readers of the one before get no more.</summary>
    public void Begin(string history, long offset)
    {
        lock (_lock)
        {
            _pieces.Clear();
            History = history;
            First = offset;
            Volatile.Write(ref _end, offset);
        }

        Publish();
    }

    /// <summary>Adds bytes; readers that wait hear of them by <see cref="Publish"/>.</summary>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        lock (_lock)
        {
            while (!bytes.IsEmpty)
            {
                int at = (int)((_end - First) % PieceSize);
                if (at == 0)
                {
                    Drop();
                    _pieces.Add(GC.AllocateUninitializedArray<byte>(PieceSize));
                }

                int count = Math.Min(bytes.Length, PieceSize - at);
                bytes[..count].CopyTo(_pieces[^1].AsSpan(at));
                bytes = bytes[count..];
                Volatile.Write(ref _end, _end + count);
            }
        }
    }

    /// <summary>Wakes the readers that wait.</summary>
    public void Publish()
    {
        if (Volatile.Read(ref _more) is not null)
            Interlocked.Exchange(ref _more, null)?.SetResult();
    }

    /// <summary>A reader of the present stream; null when it is not this one, or its offset is not kept.</summary>
    public BacklogReader? Open(string history, long offset)
    {
        lock (_lock)
        {
            if (history.Length == 0 || history != History || offset < First || offset > _end)
                return null;

            BacklogReader reader = new(this, history) { Offset = offset };
            _readers.Add(reader);
            return reader;
        }
    }

    public void Close(BacklogReader reader)
    {
        lock (_lock)
            _readers.Remove(reader);
    }

    /// <summary>Copies what follows a reader's offset; 0: nothing yet. False: that is not kept any more.</summary>
    public bool TryRead(BacklogReader reader, Span<byte> buffer, out int count)
    {
        lock (_lock)
        {
            count = 0;
            if (reader.History != History || reader.Offset < First)
                return false;

            while (count < buffer.Length && reader.Offset < _end)
            {
                (long piece, long at) = Math.DivRem(reader.Offset - First, PieceSize);
                int length = (int)Math.Min(Math.Min(buffer.Length - count, PieceSize - at), _end - reader.Offset);
                _pieces[(int)piece].AsSpan((int)at, length).CopyTo(buffer[count..]);
                count += length;
                reader.Offset += length;
            }

            return true;
        }
    }

    /// <summary>Completes when there is something behind an offset, or another stream.</summary>
    public Task MoreAsync(BacklogReader reader)
    {
        lock (_lock)
        {
            if (reader.History != History || reader.Offset < _end)
                return Task.CompletedTask;

            TaskCompletionSource more = Volatile.Read(ref _more)
                ?? new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Volatile.Write(ref _more, more);
            return more.Task;
        }
    }

    private void Drop()
    {
        long needed = _end - Size();
        foreach (BacklogReader reader in _readers)
        {
            needed = Math.Min(needed, MostBehind() is > 0 and long most ? Math.Max(reader.Offset, _end - most)
                : reader.Offset);
        }

        int dropped = (int)Math.Clamp((needed - First) / PieceSize, 0, _pieces.Count);
        _pieces.RemoveRange(0, dropped);
        First += (long)dropped * PieceSize;
    }
}

/// <summary>How far a replica has been fed.</summary>
internal sealed class BacklogReader(Backlog backlog, string history) : IDisposable
{
    public string History => history;

    public long Offset { get; set; }

    public void Dispose() => backlog.Close(this);
}
