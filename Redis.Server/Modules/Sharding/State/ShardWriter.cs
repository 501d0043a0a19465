using System.Buffers;
using System.Numerics;
using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The kinds of the module's log entries. The numbers are stored in the log and sent between groups. Metadata means the
/// users, function libraries and scripts of all groups; the coordinator is the group that decides the order of changes
/// to the metadata.
/// </summary>
internal enum ShardAction : byte
{
    /// <summary>Gives a new cluster its slots.</summary>
    Bootstrap = 1,

    /// <summary>Adds a group to the table.</summary>
    Add = 2,

    /// <summary>Sets a group's node list.</summary>
    Nodes = 3,

    /// <summary>Replaces the table.</summary>
    Replace = 4,

    /// <summary>Locks keys against writes while they are sent.</summary>
    Lock = 5,

    /// <summary>Deletes locked keys that the target has imported.</summary>
    Moved = 6,

    /// <summary>Unlocks keys whose import has failed, or has an unknown outcome.</summary>
    Release = 7,

    /// <summary>Stores keys from another group.</summary>
    Import = 8,

    /// <summary>Records that unlocked keys are being copied to the target.</summary>
    BeginCopy = 9,

    /// <summary>Replaces the table, unless the slots have changed since the sender read them.</summary>
    ReplaceIf = 10,

    /// <summary>Delivers messages published in another group.</summary>
    Published = 11,

    /// <summary>Merges another group's users, libraries and scripts by their timestamps, as in release 0.2.0.</summary>
    Gossip = 12,

    /// <summary>Merges another group's table.</summary>
    Table = 13,

    /// <summary>Gives a restored group its new id.</summary>
    AssignSuccessorId = 14,

    /// <summary>
    /// Clears the <see cref="Fence"/>, so that the group serves requests again. This and all following kinds need group
    /// version 4.
    /// </summary>
    Resume = 15,

    /// <summary>Applies changes that the coordinator has ordered.</summary>
    Sync = 16,

    /// <summary>Adds a joining group's users, libraries and scripts to the coordinator's.</summary>
    Merge = 17,

    /// <summary>Makes this group the coordinator, which begins a new epoch (a coordinator's term).</summary>
    TakeOver = 18,

    /// <summary>Makes another group the coordinator, without beginning a new epoch.</summary>
    HandOver = 19,

    /// <summary>Switches to <see cref="Gossip"/>, because another group runs release 0.2.0.</summary>
    BeginGossip = 20,

    /// <summary>
    /// Records that this group has caught up with all other groups. It may have lacked changes before, for example
    /// because an operator forced it to serve its slots.
    /// </summary>
    CaughtUp = 21,

    /// <summary>Lets this group's metadata replace that of a group from which it has diverged.</summary>
    Supersede = 22,
}

/// <summary>
/// Serializes the module's entries, snapshot fields and digests. Integers are little-endian; byte strings and lists
/// follow a 4-byte length.
/// </summary>
internal sealed class ShardWriter
{
    private readonly ArrayBufferWriter<byte> _bytes = new();

    public ShardWriter()
    {
    }

    /// <summary>Begins an entry.</summary>
    public ShardWriter(ShardAction action) => Byte(EntryPayload.Shards).Byte((byte)action);

    /// <summary>Copies an entry that another group has written.</summary>
    public ShardWriter(ReadOnlySpan<byte> entry) => _bytes.Write(entry);

    public byte[] ToArray() => _bytes.WrittenSpan.ToArray();

    /// <summary>For use in a RESP reply, which <see cref="RespClient"/> reads as text.</summary>
    public string ToBase64() => Convert.ToBase64String(_bytes.WrittenSpan);

    public ShardWriter Byte(byte value) => Integer(value);

    public ShardWriter Count(int value) => Integer(value);

    public ShardWriter Number(long value) => Integer(value);

    public ShardWriter Entry(EntryId value) => Number(value.Term).Number(value.Index);

    public ShardWriter Import(ImportNumber value) => Entry(value.Lock).Count(value.Chunk);

    public ShardWriter Bytes(ReadOnlySpan<byte> value)
    {
        Count(value.Length);
        _bytes.Write(value);
        return this;
    }

    public ShardWriter Text(string value) => Bytes(Encoding.Latin1.GetBytes(value));

    public ShardWriter Flag(bool value) => Byte(value ? (byte)1 : (byte)0);

    public ShardWriter Position(MetadataPosition value) =>
        PositionWithoutSuperseded(value).List(value.Superseded, PositionWithoutSuperseded);

    public ShardWriter Items(IReadOnlyCollection<SharedItem> items) => List(items, item =>
    {
        Byte((byte)item.Kind).Text(item.Name).Number(item.Version).Flag(item.Value is not null);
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

    public ShardWriter Successors(IReadOnlyDictionary<string, string> successors) =>
        List(successors, pair => Text(pair.Key).Text(pair.Value));

    public ShardWriter NamedNumbers(IReadOnlyCollection<KeyValuePair<string, long>> numbers) =>
        List(numbers, pair => Text(pair.Key).Number(pair.Value));

    /// <summary>The slots' versions, run-length encoded.</summary>
    public ShardWriter Versions(ShardTable table)
    {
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

    public ShardWriter List<T>(IReadOnlyCollection<T> items, Func<T, ShardWriter> write) =>
        items.Aggregate(Count(items.Count), (_, item) => write(item));

    private ShardWriter Integer<T>(T value) where T : IBinaryInteger<T>
    {
        _ = value.TryWriteLittleEndian(_bytes.GetSpan(value.GetByteCount()), out int length);
        _bytes.Advance(length);
        return this;
    }

    private ShardWriter PositionWithoutSuperseded(MetadataPosition value) => Text(value.Lineage).Text(value.Branch)
        .Number(value.Epoch).Text(value.Author).Number(value.Version).Text(value.Coordinator);
}
