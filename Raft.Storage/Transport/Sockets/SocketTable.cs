using System.Net.Sockets;

namespace Raft.Storage.Links;

/// <summary>The sockets of one event loop, by the key that epoll reports with each event. Thread-safe.</summary>
/// <remarks>
/// The low 32 bits of a key are the socket's slot in the table. Slots are reused, so the high 32 bits hold a counter
/// that makes the key unique.
/// </remarks>
internal sealed class SocketTable
{
    private readonly Lock _lock = new();
    private readonly Stack<int> _freeSlots = [];
    private EpollTransport?[] _slots = new EpollTransport?[64];
    private int _usedSlots;
    private long _generation;

    public EpollTransport Add(SocketLoop loop, Socket socket, Action<Transport>? onAccepted)
    {
        EpollTransport transport;
        lock (_lock)
        {
            int slot = _freeSlots.TryPop(out int free) ? free : _usedSlots++;
            if (slot == _slots.Length)
                Array.Resize(ref _slots, slot * 2);

            long key = (_generation << 32) | (uint)slot;
            _generation++;
            transport = new EpollTransport(loop, key, socket, onAccepted);
            _slots[slot] = transport;
        }

        return transport;
    }

    public void Remove(long key)
    {
        lock (_lock)
        {
            _slots[SlotOf(key)] = null;
            _freeSlots.Push(SlotOf(key));
        }
    }

    /// <summary>Null if the socket has been removed, even if its slot was reused. Takes no lock.</summary>
    public EpollTransport? Find(long key)
    {
        EpollTransport? transport = Volatile.Read(ref _slots)[SlotOf(key)];
        return transport?.Key == key ? transport : null;
    }

    private static int SlotOf(long key) => (int)key;
}
