using System.Buffers.Binary;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Encodes <see cref="DataOptions"/> for log entries and snapshots, as 8-byte little-endian values in a fixed order.
/// New options are appended. Options that are missing from older data get their defaults. The options of the stream of
/// changes come last, because they include texts.
/// </summary>
internal static class DataOptionsCodec
{
    private const int NumericOptions = 22;
    private const int ChangeStreamOffset = NumericOptions * sizeof(long);

    public static byte[] Encode(DataOptions options)
    {
        // MaxMemory and Eviction are omitted without maxmemory. But if the options of the stream of changes follow,
        // both are written as 0, to keep those options at their offset.
        long[] memory = options is { MaxMemory: 0, ChangeStream: null }
            ? [] : [options.MaxMemory, options.MaxMemory == 0 ? 0 : (long)options.Eviction];

        // Later options are omitted while they have their defaults. This node then writes the same bytes as older
        // members, which do not know these options.
        long[] idempotencyLimits = options.StreamIdmp == new DataOptions().StreamIdmp && memory.Length == 0
            ? [] : [options.StreamIdmp.Duration, options.StreamIdmp.MaxSize];
        long[] values =
        [
            options.ProtoMaxBulkLen, options.ListMaxListpackSize, options.HashMaxListpackEntries,
            options.HashMaxListpackValue,
            options.SetMaxIntsetEntries, options.ZsetMaxListpackEntries, options.ZsetMaxListpackValue,
            options.HllSparseMaxBytes,
            options.ExpiresActively ? 1 : 0, options.QuickListPackedThreshold, options.ScriptsMayBlock ? 1 : 0,
            options.IgnoresChecksums ? 1 : 0, options.StreamNodeMaxBytes, options.StreamNodeMaxEntries,
            options.Databases, options.SetMaxListpackEntries, options.SetMaxListpackValue,
            options.OnceRetention,
            .. idempotencyLimits,
            .. memory,
        ];
        byte[] bytes = new byte[values.Length * sizeof(long)];
        for (int i = 0; i < values.Length; i++)
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(i * sizeof(long)), values[i]);

        return options.ChangeStream is not { } changes ? bytes
            : new ByteBuilder().PutRaw(bytes).Put((long)changes.Events).Put(changes.MaxLength)
                .PutWord(ByteText.Encode(changes.Key)).PutWord(ByteText.Encode(changes.Patterns)).ToArray();
    }

    public static DataOptions Decode(ReadOnlySpan<byte> bytes)
    {
        DataOptions defaults = new();
        return new DataOptions
        {
            ProtoMaxBulkLen = Value(bytes, 0, defaults.ProtoMaxBulkLen),
            ListMaxListpackSize = (int)Value(bytes, 1, defaults.ListMaxListpackSize),
            HashMaxListpackEntries = (int)Value(bytes, 2, defaults.HashMaxListpackEntries),
            HashMaxListpackValue = (int)Value(bytes, 3, defaults.HashMaxListpackValue),
            SetMaxIntsetEntries = (int)Value(bytes, 4, defaults.SetMaxIntsetEntries),
            ZsetMaxListpackEntries = (int)Value(bytes, 5, defaults.ZsetMaxListpackEntries),
            ZsetMaxListpackValue = (int)Value(bytes, 6, defaults.ZsetMaxListpackValue),
            HllSparseMaxBytes = (int)Value(bytes, 7, defaults.HllSparseMaxBytes),
            ExpiresActively = Value(bytes, 8, 1) != 0,
            QuickListPackedThreshold = Value(bytes, 9, defaults.QuickListPackedThreshold),
            ScriptsMayBlock = Value(bytes, 10, 0) != 0,
            IgnoresChecksums = Value(bytes, 11, 0) != 0,
            StreamNodeMaxBytes = Value(bytes, 12, defaults.StreamNodeMaxBytes),
            StreamNodeMaxEntries = Value(bytes, 13, defaults.StreamNodeMaxEntries),
            Databases = (int)Value(bytes, 14, defaults.Databases),
            SetMaxListpackEntries = (int)Value(bytes, 15, defaults.SetMaxListpackEntries),
            SetMaxListpackValue = (int)Value(bytes, 16, defaults.SetMaxListpackValue),
            OnceRetention = Value(bytes, 17, defaults.OnceRetention),
            StreamIdmp =
                (Value(bytes, 18, defaults.StreamIdmp.Duration), Value(bytes, 19, defaults.StreamIdmp.MaxSize)),
            MaxMemory = Value(bytes, 20, 0),
            Eviction = (EvictionScope)Value(bytes, 21, 0),
            ChangeStream = bytes.Length > ChangeStreamOffset ? DecodeChangeStream(bytes) : null,
        };
    }

    private static ChangeStreamOptions DecodeChangeStream(ReadOnlySpan<byte> bytes)
    {
        ByteReader reader = new(bytes, ChangeStreamOffset);
        EventClass events = (EventClass)reader.Long();
        long maxLength = reader.Long();
        string key = ByteText.Decode(reader.Word());
        return new ChangeStreamOptions(key, events, ByteText.Decode(reader.Word()), maxLength);
    }

    private static long Value(ReadOnlySpan<byte> bytes, int index, long defaultValue) =>
        bytes.Length >= (index + 1) * sizeof(long)
            ? BinaryPrimitives.ReadInt64LittleEndian(bytes[(index * sizeof(long))..]) : defaultValue;
}
