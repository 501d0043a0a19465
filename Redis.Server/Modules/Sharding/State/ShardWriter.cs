using System.Numerics;
using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Serializes the sharding module's log entries, snapshot fields and messages between groups. Each method appends one
/// field, and returns this writer. Integers are little-endian; byte strings and lists follow a 4-byte length.
/// </summary>
internal sealed class ShardWriter
{
    private readonly ByteBuilder _bytes = new();

    public ShardWriter()
    {
    }

    /// <summary>Begins an entry.</summary>
    public ShardWriter(ShardAction action) => Byte(EntryPayload.Shards).Byte((byte)action);

    /// <summary>Copies an entry that another group has written.</summary>
    public ShardWriter(ReadOnlySpan<byte> entry) => _bytes.PutRaw(entry);

    public byte[] ToArray() => _bytes.ToArray();

    /// <summary>For use in a RESP reply, which <see cref="RespClient"/> reads as text.</summary>
    public string ToBase64() => Convert.ToBase64String(ToArray());

    public ShardWriter Byte(byte value) => Integer(value);

    /// <summary>Writes any 32-bit integer, such as a length or a slot.</summary>
    public ShardWriter Count(int value) => Integer(value);

    public ShardWriter Number(long value) => Integer(value);

    public ShardWriter Entry(EntryId value) => Number(value.Term).Number(value.Index);

    public ShardWriter Import(ImportNumber value) => Entry(value.Lock).Count(value.Chunk);

    public ShardWriter Bytes(ReadOnlySpan<byte> value)
    {
        _bytes.PutWord(value);
        return this;
    }

    public ShardWriter Text(string value) => Bytes(Encoding.Latin1.GetBytes(value));

    public ShardWriter Flag(bool value) => Byte(value ? (byte)1 : (byte)0);

    /// <summary>Writes a point in the history of the metadata.</summary>
    public ShardWriter Position(MetadataPosition value) =>
        PositionWithoutSuperseded(value).List(value.Superseded, PositionWithoutSuperseded);

    public ShardWriter Items(IReadOnlyCollection<SharedItem> items) => List(items, item =>
    {
        Byte((byte)item.Kind).Text(item.Name).Number(item.VersionOrStamp).Flag(item.Value is not null);
        return item.Value is { } value ? Bytes(value) : this;
    });

    public ShardWriter Keys(IReadOnlyCollection<byte[]> keys) => List(keys, key => Bytes(key));

    public ShardWriter Ranges(IReadOnlyCollection<SlotRange> ranges) =>
        List(ranges, range => Count(range.First).Count(range.Last).Byte((byte)range.Role).Number(range.Session));

    public ShardWriter Nodes(IReadOnlyCollection<ShardNode> nodes) =>
        List(nodes, node => Text(node.Id).Text(node.Address));

    public ShardWriter Group(ShardGroup group) =>
        Text(group.Id).Ranges(group.Ranges).Nodes(group.Nodes).Entry(group.Version);

    public ShardWriter Groups(IReadOnlyCollection<ShardGroup> groups) => List(groups, Group);

    /// <summary>Writes the old and the current id of each restored group.</summary>
    public ShardWriter Successors(IReadOnlyDictionary<string, string> successors) =>
        List(successors, pair => Text(pair.Key).Text(pair.Value));

    public ShardWriter NamedNumbers(IReadOnlyCollection<KeyValuePair<string, long>> numbers) =>
        List(numbers, pair => Text(pair.Key).Number(pair.Value));

    /// <summary>The slots' versions, run-length encoded.</summary>
    public ShardWriter Versions(ShardTable table)
    {
        // Each run is the slots from first up to, but excluding, next. It is written as its length and its version.
        for (int first = 0, next = 1; first < KeySlot.Count; first = next++)
        {
            long version = table.VersionOf(first);
            while (next < KeySlot.Count && table.VersionOf(next) == version)
                next++;

            Count(next - first).Number(version);
        }

        return this;
    }

    public ShardWriter Table(ShardTable table) =>
        Text(table.Own.Id).Groups(table.Groups).Versions(table).Successors(table.Successors);

    /// <summary>Writes the count, and then each item. The callback writes to this writer, and returns it.</summary>
    public ShardWriter List<T>(IReadOnlyCollection<T> items, Func<T, ShardWriter> write) =>
        items.Aggregate(Count(items.Count), (_, item) => write(item));

    private ShardWriter Integer<T>(T value) where T : IBinaryInteger<T>
    {
        _bytes.Put(value);
        return this;
    }

    private ShardWriter PositionWithoutSuperseded(MetadataPosition value) => Text(value.Lineage).Text(value.Branch)
        .Number(value.Epoch).Text(value.Author).Number(value.Version).Text(value.Coordinator);
}
