namespace Redis.Server.Protocol;

/// <summary>
/// A connection's received but unparsed bytes. It grows as data arrives and shrinks when it is empty.
/// </summary>
internal sealed class RequestBuffer
{
    private const int InitialCapacity = 1024;
    private const int KeptCapacity = 64 * 1024;
    private const int AnnouncedRoom = 32 * 1024;

    private byte[] _bytes = BufferPool.Rent(InitialCapacity);
    private int _start;
    private int _end;

    public int Length => _end - _start;

    public int Capacity => _bytes.Length;

    public ReadOnlyMemory<byte> Unread => _bytes.AsMemory(_start, _end - _start);

    /// <summary>The free space to receive into. Call <see cref="MakeRoom"/> first.</summary>
    public Memory<byte> Room => _bytes.AsMemory(_end);

    /// <summary>Records that bytes were received into <see cref="Room"/>.</summary>
    public void Add(int received) => _end += received;

    /// <summary>Marks bytes as parsed. They stay valid until the next <see cref="MakeRoom"/>.</summary>
    public void Take(int consumed) => _start += consumed;

    public void Clear() => _end = _start;

    /// <summary>Ensures that there is space to receive into, by compacting or growing the buffer.</summary>
    /// <param name="needed">The known minimum length of the incomplete request.</param>
    public void MakeRoom(int needed)
    {
        int length = _end - _start;
        if (length == 0)
        {
            _start = _end = 0;
            ShrinkIfGrown();
        }

        // Reserve all of a short request. For a long one, grow in proportion to what has arrived, so that a client
        // cannot allocate memory just by announcing a length.
        long room = Math.Clamp(needed - (long)length, 1, Math.Max(AnnouncedRoom, length));
        if (room <= _bytes.Length - _end)
            return;

        if (length + room > _bytes.Length || length > _bytes.Length / 2)
        {
            long capacity = Math.Clamp(needed, Math.Max(length + room, length * 2L), length * 4L + AnnouncedRoom);
            byte[] larger = BufferPool.Rent((int)Math.Clamp(capacity, InitialCapacity, Array.MaxLength));
            _bytes.AsSpan(_start, length).CopyTo(larger);
            BufferPool.Return(_bytes);
            _bytes = larger;
        }
        else
        {
            _bytes.AsSpan(_start, length).CopyTo(_bytes);
        }

        _start = 0;
        _end = length;
    }

    private void ShrinkIfGrown()
    {
        if (_bytes.Length > KeptCapacity)
        {
            BufferPool.Return(_bytes);
            _bytes = BufferPool.Rent(InitialCapacity);
        }
    }
}
