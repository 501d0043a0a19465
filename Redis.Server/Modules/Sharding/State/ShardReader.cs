using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Takes what was written.</summary>
internal delegate void ShardReading(ref ShardReader reader);

/// <summary>
/// Reads what <see cref="ShardWriter"/> wrote; a <see cref="FormatException"/> where it ends too early.
/// </summary>
internal ref struct ShardReader(ReadOnlySpan<byte> bytes)
{
    private PayloadReader _reader = new(bytes, 0);

    /// <summary>Reads a part of a snapshot, if it is there.</summary>
    /// <exception cref="FormatException">It is damaged.</exception>
    public static void Restore(RdbExtras extras, string field, ShardReading read)
    {
        if (extras.Find(field) is not { } bytes)
            return;

        try
        {
            ShardReader reader = new(bytes);
            read(ref reader);
        }
        catch (Exception exception) when (exception is FormatException or ArgumentException)
        {
            throw new FormatException($"{field} cannot be read", exception);
        }
    }

    public readonly bool IsAtEnd => _reader.IsAtEnd;

    public byte Byte() => _reader.Byte();

    public int Count() => _reader.Int();

    public long Number() => _reader.Long();

    public EntryId Entry() => _reader.Position().Id;

    public ImportNumber Import() => new(Entry(), Count());

    public ReadOnlySpan<byte> Bytes() => _reader.Take(Count());

    public string Text() => Encoding.Latin1.GetString(Bytes());

    public CommonItem Item() =>
        new((CommonKind)Byte(), Text(), Number(), Byte() != 0 ? Bytes().ToArray() : null);

    public List<byte[]> Keys()
    {
        List<byte[]> keys = [];
        for (int left = Count(); left > 0; left--)
            keys.Add(Bytes().ToArray());

        return keys;
    }

    public List<SlotRange> Ranges()
    {
        List<SlotRange> ranges = [];
        for (int left = Count(); left > 0; left--)
            ranges.Add(new SlotRange(Count(), Count(), (SlotRole)Byte(), Number()));

        return ranges;
    }

    public List<ShardNode> Nodes()
    {
        List<ShardNode> nodes = [];
        for (int left = Count(); left > 0; left--)
            nodes.Add(new ShardNode(Text(), Text()));

        return nodes;
    }

    public ShardGroup Group() => new(Text(), Ranges(), Nodes()) { Version = Entry() };

    public List<ShardGroup> Groups()
    {
        List<ShardGroup> groups = [];
        for (int left = Count(); left > 0; left--)
            groups.Add(Group());

        return groups;
    }

    public Dictionary<string, string> Successors()
    {
        Dictionary<string, string> successors = [];
        for (int left = Count(); left > 0; left--)
            successors.Add(Text(), Text());

        return successors;
    }

    /// <summary>The version of each slot.</summary>
    public void Versions(Span<long> versions)
    {
        for (int next = 0; next < versions.Length;)
        {
            int count = Count();
            versions.Slice(next, count).Fill(Number());
            next += count > 0 ? count : throw new ArgumentOutOfRangeException(nameof(versions), "no slots");
        }
    }

    /// <summary>A table as its group has it.</summary>
    public ShardTable Table()
    {
        string ownId = Text();
        List<ShardGroup> groups = Groups();
        long[] versions = new long[KeySlot.Count];
        Versions(versions);
        return ShardTable.Restore(ownId, groups, versions, Successors());
    }
}
