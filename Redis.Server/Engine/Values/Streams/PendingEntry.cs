using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>An entry that was delivered to a consumer and not yet acknowledged.</summary>
/// <param name="Id">The entry's id. The entry itself may have been deleted.</param>
/// <param name="Consumer">The owner; null if the consumer gave the entry back with XNACK ("released" it).</param>
/// <param name="DeliveryTime">The time of the last delivery in milliseconds, or 0 if it was released.</param>
/// <param name="DeliveryCount">The number of deliveries.</param>
internal readonly record struct PendingEntry(StreamId Id, StreamConsumer? Consumer, long DeliveryTime,
    long DeliveryCount)
{
    /// <summary>The owner's name, or empty if the entry was released.</summary>
    public ReadOnlySpan<byte> ConsumerName => Consumer is null ? default : Consumer.Name;

    /// <summary>
    /// Whether the entry is unowned or has been idle for at least <paramref name="minIdle"/> milliseconds.
    /// </summary>
    public bool IsIdle(long now, long minIdle) => Consumer is null || minIdle <= 0 || now - DeliveryTime >= minIdle;

    /// <summary>
    /// The delivery count after one more delivery. It saturates at long.MaxValue once all members of the Raft group
    /// support <see cref="GroupVersion.Redis88"/>. Until then it wraps around, as it does on older nodes.
    /// </summary>
    public long NextCount(int groupVersion) =>
        DeliveryCount == long.MaxValue && groupVersion >= GroupVersion.Redis88 ? DeliveryCount
            : unchecked(DeliveryCount + 1);
}
