using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

internal delegate void ShardReading(ref ShardReader reader);

internal delegate T ShardReading<T>(ref ShardReader reader);

/// <summary>
/// Reads what <see cref="ShardWriter"/> has written. Each call consumes its field, so calls in an argument list stand
/// in the order of the encoding.
/// </summary>
internal ref struct ShardReader(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes, 0);

    /// <summary>Whether an exception from a reader means that its input is truncated or invalid.</summary>
    public static bool IsMalformed(Exception exception) =>
        exception is FormatException or ArgumentException or IndexOutOfRangeException;

    /// <summary>Reads a field of a snapshot, if it is present.</summary>
    /// <exception cref="FormatException">The field is malformed.</exception>
    public static void Restore(RdbExtras extras, string field, ShardReading read)
    {
        if (extras.Find(field) is not { } bytes)
            return;

        try
        {
            ShardReader reader = new(bytes);
            read(ref reader);
        }
        catch (Exception exception) when (IsMalformed(exception))
        {
            throw new FormatException($"{field} cannot be read", exception);
        }
    }

    /// <summary>Reads what another node has sent as text.</summary>
    /// <exception cref="IOException">The text is malformed.</exception>
    public static T FromBase64<T>(string text, ShardReading<T> read)
    {
        try
        {
            ShardReader reader = new(Convert.FromBase64String(text));
            return read(ref reader);
        }
        catch (Exception exception) when (IsMalformed(exception))
        {
            throw new IOException("invalid shard group message", exception);
        }
    }

    public readonly bool IsAtEnd => _reader.IsAtEnd;

    public byte Byte() => _reader.Byte();

    // Reads any 32-bit integer, such as a length or a slot.
    public int Count() => _reader.Int();

    public long Number() => _reader.Long();

    public EntryId Entry() => _reader.Position().Id;

    public ImportNumber Import() => new(Entry(), Count());

    public ReadOnlySpan<byte> Bytes() => _reader.Take(Count());

    public string Text() => Encoding.Latin1.GetString(Bytes());

    public bool Flag() => Byte() != 0;

    public MetadataPosition Position() => PositionWithoutSuperseded() with
    {
        Superseded = List(static (ref ShardReader r) => r.PositionWithoutSuperseded()),
    };

    public List<SharedItem> Items() => List(static (ref ShardReader r) =>
        new SharedItem((SharedItemKind)r.Byte(), r.Text(), r.Number(), r.Flag() ? r.Bytes().ToArray() : null));

    public List<byte[]> Keys() => _reader.Words();

    public List<SlotRange> Ranges() =>
        List(static (ref ShardReader r) => new SlotRange(r.Count(), r.Count(), (SlotRole)r.Byte(), r.Number()));

    public List<ShardNode> Nodes() => List(static (ref ShardReader r) => new ShardNode(r.Text(), r.Text()));

    public ShardGroup Group() => new(Text(), Ranges(), Nodes()) { Version = Entry() };

    public List<ShardGroup> Groups() => List(static (ref ShardReader r) => r.Group());

    public Dictionary<string, string> Successors() =>
        List(static (ref ShardReader r) => (r.Text(), r.Text())).ToDictionary();

    /// <summary>Reads the slots' versions, which are run-length encoded.</summary>
    public void Versions(Span<long> versions)
    {
        for (int next = 0; next < versions.Length;)
        {
            int count = Count();
            versions.Slice(next, count).Fill(Number());
            if (count <= 0)
                throw new ArgumentOutOfRangeException(nameof(versions), "no slots");

            next += count;
        }
    }

    public ShardTable Table()
    {
        string ownId = Text();
        List<ShardGroup> groups = Groups();
        long[] versions = new long[KeySlot.Count];
        Versions(versions);
        return ShardTable.Restore(ownId, groups, versions, Successors());
    }

    private MetadataPosition PositionWithoutSuperseded() =>
        new(Lineage: Text(), Branch: Text(), Epoch: Number(), Author: Text(), Version: Number(), Coordinator: Text());

    private List<T> List<T>(ShardReading<T> read)
    {
        List<T> items = [];
        for (int left = Count(); left > 0; left--)
            items.Add(read(ref this));

        return items;
    }
}
