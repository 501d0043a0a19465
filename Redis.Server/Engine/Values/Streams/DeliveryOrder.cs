namespace Redis.Server.Engine.Values;

/// <summary>
/// An index of a consumer group's pending entries, ordered by delivery time and then by id. It is derived from the
/// pending entries list, and built only when a command that claims entries first needs it.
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

    /// <summary>
    /// Subtracts the index's memory from the stream's memory counter when the consumer group is deleted.
    /// </summary>
    public void Release() => memory.Bytes -= (long)BytesPerEntry * _entries.Count;
}
