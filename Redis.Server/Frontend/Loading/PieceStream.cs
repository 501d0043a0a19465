namespace Redis.Server.Frontend;

/// <summary>Bytes that one thread adds in pieces and another reads as a stream.</summary>
internal sealed class PieceStream : Stream
{
    private readonly object _gate = new();
    private readonly Queue<byte[]> _pieces = new();
    private byte[] _piece = [];
    private int _position;
    private long _waiting;
    private bool _hasEnded;

    /// <summary>Bytes that nobody has read. Any thread.</summary>
    public long Waiting => Volatile.Read(ref _waiting);

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>
    /// Adds a piece, which belongs to the stream from now on, once no more than <paramref name="most"/> bytes wait
    /// before it.
    /// </summary>
    public void Add(byte[] piece, long most)
    {
        lock (_gate)
        {
            while (_waiting > most && !_hasEnded)
                Monitor.Wait(_gate);

            if (!_hasEnded)
            {
                _pieces.Enqueue(piece);
                _waiting += piece.Length;
                Monitor.PulseAll(_gate);
            }
        }
    }

    /// <summary>Nothing more comes.</summary>
    public void End()
    {
        lock (_gate)
        {
            _hasEnded = true;
            Monitor.PulseAll(_gate);
        }
    }

    /// <summary>Nobody reads any more.</summary>
    public void Abandon()
    {
        lock (_gate)
        {
            _pieces.Clear();
            _waiting = 0;
            _hasEnded = true;
            Monitor.PulseAll(_gate);
        }
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    /// <summary>Waits for the next bytes; 0: there are no more.</summary>
    public override int Read(Span<byte> buffer)
    {
        if (_position == _piece.Length && !TryTake())
            return 0;

        int count = Math.Min(buffer.Length, _piece.Length - _position);
        _piece.AsSpan(_position, count).CopyTo(buffer);
        _position += count;
        return count;
    }

    public override void Flush()
    {
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    private bool TryTake()
    {
        lock (_gate)
        {
            while (_pieces.Count == 0 && !_hasEnded)
                Monitor.Wait(_gate);

            if (!_pieces.TryDequeue(out byte[]? piece))
                return false;

            _piece = piece;
            _position = 0;
            _waiting -= piece.Length;
            Monitor.PulseAll(_gate);
            return true;
        }
    }
}
