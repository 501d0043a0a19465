using System.Buffers.Binary;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Saves and loads the active times of a stream's consumers, which Redis 7.0's RDB format for streams lacks. They are
/// stored in an auxiliary RDB field before the stream's key: 8 bytes per consumer, ordered by group and consumer name.
/// </summary>
internal sealed class ConsumerActiveTimes
{
    private byte[] _pending = [];

    /// <summary>Writes the field for a stream that has consumers. Call it before writing the key.</summary>
    public static void Write(StreamValue stream, RdbOutput output)
    {
        int count = stream.Groups.Sum(group => group.Consumers.Count);
        if (count == 0)
            return;
        byte[] times = new byte[count * sizeof(long)];
        Span<byte> at = times;
        foreach (StreamConsumer consumer in stream.Groups.SelectMany(group => group.Consumers))
        {
            BinaryPrimitives.WriteInt64LittleEndian(at, consumer.ActiveTime);
            at = at[sizeof(long)..];
        }

        RdbFile.WriteField(output, RdbFile.ActiveTimesField, times);
    }

    /// <summary>
    /// Keeps the field's content for <see cref="ApplyTo"/>, because the stream comes later in the file.
    /// </summary>
    public void Read(byte[] times) => _pending = times;

    /// <summary>Applies the pending field, if any, to the stream that was just read.</summary>
    public void ApplyTo(in RedisValue value)
    {
        if (_pending.Length == 0)
            return;
        StreamConsumer[] consumers = [
            .. (value.Object as StreamValue)?.Groups.SelectMany(group => group.Consumers) ?? []];
        if (consumers.Length * sizeof(long) != _pending.Length)
            throw new RdbFormatException("A stream does not have one active time for each consumer");
        for (int i = 0; i < consumers.Length; i++)
            consumers[i].ActiveTime = BinaryPrimitives.ReadInt64LittleEndian(_pending.AsSpan(i * sizeof(long)));
        _pending = [];
    }
}
