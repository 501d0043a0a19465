using System.Buffers;
using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>What an entry about groups does. On disk and on the wire: the numbers never change.</summary>
internal enum ShardAction : byte
{
    /// <summary>A new cluster begins with these slots.</summary>
    Found = 1,

    /// <summary>One more group.</summary>
    Add = 2,

    /// <summary>A group has other nodes.</summary>
    Nodes = 3,

    /// <summary>Other groups than before.</summary>
    Replace = 4,

    /// <summary>Keys are about to go: nobody changes them meanwhile.</summary>
    Lock = 5,

    /// <summary>They have arrived.</summary>
    Moved = 6,

    /// <summary>They have not, or nobody knows.</summary>
    Release = 7,

    /// <summary>Keys of another group arrive.</summary>
    Import = 8,

    /// <summary>A copy of keys goes to another group, while they are used here.</summary>
    Copy = 9,

    /// <summary>As <see cref="Replace"/>, if nobody has done so since.</summary>
    ReplaceIf = 10,

    /// <summary>Another group tells what was published there.</summary>
    Published = 11,

    /// <summary>Another group tells what all are to have.</summary>
    Common = 12,

    /// <summary>Another group tells who has which slots, and where all are.</summary>
    Table = 13,

    /// <summary>A group goes on under another id.</summary>
    Succeed = 14,
}

/// <summary>
/// Writes entries about groups, and their part of a snapshot: numbers little-endian, bytes behind their length (4).
/// </summary>
internal sealed class ShardWriter
{
    private readonly ArrayBufferWriter<byte> _bytes = new();

    /// <summary>For a snapshot.</summary>
    public ShardWriter()
    {
    }

    /// <summary>For an entry.</summary>
    public ShardWriter(ShardAction action) => Byte(EntryPayload.Shards).Byte((byte)action);

    /// <summary>For an entry that another group has written.</summary>
    public ShardWriter(ReadOnlySpan<byte> entry) => _bytes.Write(entry);

    public byte[] ToArray() => _bytes.WrittenSpan.ToArray();

    public ShardWriter Byte(byte value)
    {
        _bytes.Write([value]);
        return this;
    }

    public ShardWriter Count(int value)
    {
        new PayloadWriter(_bytes.GetSpan(sizeof(int))).Put(value);
        _bytes.Advance(sizeof(int));
        return this;
    }

    public ShardWriter Number(long value)
    {
        new PayloadWriter(_bytes.GetSpan(sizeof(long))).Put(value);
        _bytes.Advance(sizeof(long));
        return this;
    }

    public ShardWriter Entry(EntryId value) => Number(value.Term).Number(value.Index);

    public ShardWriter Import(ImportNumber value) => Entry(value.Lock).Count(value.Part);

    public ShardWriter Bytes(ReadOnlySpan<byte> value)
    {
        Count(value.Length);
        _bytes.Write(value);
        return this;
    }

    public ShardWriter Text(string value) => Bytes(Encoding.Latin1.GetBytes(value));

    public ShardWriter Item(in CommonItem item)
    {
        Byte((byte)item.Kind).Text(item.Name).Number(item.Time);
        return item.Value is { } value ? Byte(1).Bytes(value) : Byte(0);
    }

    public ShardWriter Keys(IReadOnlyCollection<byte[]> keys)
    {
        Count(keys.Count);
        foreach (byte[] key in keys)
            Bytes(key);

        return this;
    }

    public ShardWriter Ranges(IReadOnlyCollection<SlotRange> ranges)
    {
        Count(ranges.Count);
        foreach (SlotRange range in ranges)
            Count(range.First).Count(range.Last).Byte((byte)range.Role).Number(range.Session);

        return this;
    }

    public ShardWriter Nodes(IReadOnlyCollection<ShardNode> nodes)
    {
        Count(nodes.Count);
        foreach (ShardNode node in nodes)
            Text(node.Id).Text(node.Address);

        return this;
    }

    public ShardWriter Group(ShardGroup group) =>
        Text(group.Id).Ranges(group.Ranges).Nodes(group.Nodes).Entry(group.Version);

    public ShardWriter Successors(IReadOnlyDictionary<string, string> successors)
    {
        Count(successors.Count);
        foreach ((string id, string successor) in successors)
            Text(id).Text(successor);

        return this;
    }

    /// <summary>The version of each slot: how many have the same, and which.</summary>
    public ShardWriter Versions(ShardTable table)
    {
        for (int first = 0, next; first < KeySlot.Count; first = next)
        {
            long version = table.VersionOf(first);
            for (next = first + 1; next < KeySlot.Count && table.VersionOf(next) == version; next++)
            {
            }

            Count(next - first).Number(version);
        }

        return this;
    }

    public ShardWriter Groups(IReadOnlyCollection<ShardGroup> groups)
    {
        Count(groups.Count);
        foreach (ShardGroup group in groups)
            Group(group);

        return this;
    }

    /// <summary>A table as another group is to read it.</summary>
    public ShardWriter Table(ShardTable table) =>
        Text(table.Own.Id).Groups([.. table.Groups]).Versions(table).Successors(table.Successors);
}
