using System.Net.Sockets;

namespace Benchmarks.BareLoop;

/// <summary>A connection, the bytes it has received, and replies that wait for a majority.</summary>
internal sealed class LoopConnection(Socket socket)
{
    private const int NoSignal = 0x4000;

    private readonly Queue<Promise> _promises = new();
    private readonly int _file = (int)socket.Handle;
    private byte[] _input = GC.AllocateUninitializedArray<byte>(1 << 16, pinned: true);
    private byte[] _output = GC.AllocateUninitializedArray<byte>(1 << 16, pinned: true);
    private int _received;
    private int _written;

    /// <summary>
    /// Replies up to <paramref name="End"/> may be sent once an entry and a read round are confirmed.
    /// </summary>
    private readonly record struct Promise(int End, long Entry, long Round);

    public ReadOnlySpan<byte> Received => _input.AsSpan(0, _received);

    public bool Owes => _promises.Count > 0;

    /// <summary>False when the other side has closed.</summary>
    public bool Receive()
    {
        if (_received == _input.Length)
            Grow(ref _input, _received);
        nint count = LinuxCalls.Receive(_file, ref _input[_received], _input.Length - _received, 0);
        _received += (int)Math.Max(count, 0);
        return count != 0;
    }

    public void Take(int count)
    {
        _received -= count;
        if (count > 0 && _received > 0)
            _input.AsSpan(count, _received).CopyTo(_input);
    }

    public void Reply(ReadOnlySpan<byte> reply)
    {
        while (_written + reply.Length > _output.Length)
            Grow(ref _output, _written);
        reply.CopyTo(_output.AsSpan(_written));
        _written += reply.Length;
    }

    /// <summary>Holds the replies written since the last call until this entry and round are confirmed.</summary>
    public void Promised(long entry, long round) => _promises.Enqueue(new Promise(_written, entry, round));

    public void Release(long entry, long round)
    {
        int end = 0;
        while (_promises.TryPeek(out Promise next) && next.Entry <= entry && next.Round <= round)
            end = _promises.Dequeue().End;
        if (end == 0)
            return;
        Send(_output.AsSpan(0, end));
        _written -= end;
        if (_written == 0)
            return;
        _output.AsSpan(end, _written).CopyTo(_output);
        for (int i = _promises.Count; i > 0; i--)
        {
            Promise later = _promises.Dequeue();
            _promises.Enqueue(later with { End = later.End - end });
        }
    }

    /// <summary>Sends all bytes, spinning while the socket's buffer is full.</summary>
    public void Send(Span<byte> bytes)
    {
        while (bytes.Length > 0)
        {
            nint sent = LinuxCalls.Send(_file, ref bytes[0], bytes.Length, NoSignal);
            if (sent > 0)
                bytes = bytes[(int)sent..];
        }
    }

    public void Close() => socket.Dispose();

    private static void Grow(ref byte[] buffer, int used)
    {
        byte[] larger = GC.AllocateUninitializedArray<byte>(buffer.Length * 2, pinned: true);
        buffer.AsSpan(0, used).CopyTo(larger);
        buffer = larger;
    }
}
