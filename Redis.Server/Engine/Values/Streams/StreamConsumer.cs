namespace Redis.Server.Engine.Values;

internal sealed class StreamConsumer : INamed
{
    private const int OverheadBytes = 120;

    private readonly byte[] _name;

    public StreamConsumer(byte[] name, int number, MemoryCounter memory)
        : this(name, number, new IdTable<Nothing>(memory)) => memory.AddGroupOrConsumer(MemoryBytes);

    private StreamConsumer(byte[] name, int number, IdTable<Nothing> pending)
    {
        _name = name;
        Number = number;
        Pending = pending;
    }

    public ReadOnlySpan<byte> Name => _name;

    /// <summary>The time of the consumer's last attempt to read or claim, in milliseconds.</summary>
    public long SeenTime { get; set; }

    /// <summary>The time of the consumer's last successful read or claim; -1 if there was none.</summary>
    public long ActiveTime { get; set; } = -1;

    /// <summary>The number of entries delivered to the consumer and not acknowledged.</summary>
    public int PendingCount => Pending.Count;

    /// <summary>
    /// The consumer's number within its group. Pending entries store this number to identify their owner.
    /// </summary>
    public int Number { get; }

    /// <summary>The consumer's memory use, excluding the pending entries.</summary>
    public long MemoryBytes => OverheadBytes + HeapSize.Array(_name.Length);

    /// <summary>The ids of the consumer's pending entries. The group stores their delivery times and counts.</summary>
    public IdTable<Nothing> Pending { get; }

    /// <summary>
    /// Returns a copy that shares the table of pending ids with this consumer until either changes it.
    /// </summary>
    public StreamConsumer Share(MemoryCounter memory)
    {
        memory.AddGroupOrConsumer(MemoryBytes);
        return new StreamConsumer(_name, Number, Pending.Share(memory))
        { SeenTime = SeenTime, ActiveTime = ActiveTime };
    }

    /// <summary>The empty value type of a table that is used as a set.</summary>
    internal readonly struct Nothing;
}
