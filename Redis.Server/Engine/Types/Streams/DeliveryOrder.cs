namespace Redis.Server.Engine;

/// <summary>
/// An index of a group's pending entries by delivery time and then id. It is derived data, built on the first claim
/// that needs it.
/// </summary>
internal sealed class DeliveryOrder(MemoryCounter memory)
{
    // The size of one tree node.
    private const int BytesPerEntry = 72;

    private readonly SortedSet<(long Time, StreamId Id)> _entries = [];

    /// <summary>The ids, oldest delivery first. The index must not change during enumeration.</summary>
    public IEnumerable<StreamId> Ids => _entries.Select(static entry => entry.Id);

    public void Add(long time, StreamId id)
    {
        if (_entries.Add((time, id)))
            memory.Bytes += BytesPerEntry;
    }

    public void Remove(long time, StreamId id)
    {
        if (_entries.Remove((time, id)))
            memory.Bytes -= BytesPerEntry;
    }

    /// <summary>Subtracts the index's memory from the stream's memory counter when its group is deleted.</summary>
    public void Release() => memory.Bytes -= (long)BytesPerEntry * _entries.Count;
}
