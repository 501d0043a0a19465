using System.Buffers.Binary;
using System.Text;

namespace Raft.Storage.Store;

/// <summary>Reads the operations of an entry, one after the other. The properties describe the current one.</summary>
internal ref struct OperationReader
{
    /// <summary>The <see cref="Lifetime"/> of a write that keeps its row's expiry.</summary>
    public const long SameExpiry = long.MaxValue;

    // Lets the items of a table share one string. A race or a collision only costs another string.
    private static readonly Tuple<byte[], string>?[] RecentTables = new Tuple<byte[], string>?[256];

    private ByteReader _bytes;
    private string? _end;

    public OperationReader(ReadOnlySpan<byte> entry, int from = CommitHeader.Size)
    {
        bool hasVersion = entry[from..] is [(byte)Operation.ApplicationVersion, ..];
        _bytes = new ByteReader(entry, hasVersion ? from + 1 : from);
        ApplicationVersion = hasVersion ? _bytes.Int() : null;
    }

    /// <summary>Null in an entry of protocol 10.</summary>
    public int? ApplicationVersion { get; }

    public Operation Kind { get; private set; }

    public readonly bool IsWrite => Kind is Operation.Set or Operation.Remove or >= Operation.Touch;

    /// <summary>Whether it is a write that changes only indexes.</summary>
    public readonly bool IsOfIndex => Kind >= Operation.Fill;

    public string Table { get; private set; } = "";

    /// <summary>The key, the lower bound of a scan, or the name of an index.</summary>
    public string Key { get; private set; } = "";

    /// <summary>The stamp that was read, the sum of the fingerprints of a scan, or the number of rows.</summary>
    public long Stamp { get; private set; }

    public int Count { get; private set; }

    public long Lifetime { get; private set; }

    public ReadOnlySpan<byte> Value { get; private set; }

    /// <summary>The encoded keys for indexes. A set with any has the <see cref="Kind"/> of one without.</summary>
    public ReadOnlySpan<byte> Keys { get; private set; }

    public int Slot { get; private set; }

    public IndexPart Part { get; private set; }

    public IndexRange Entries { get; private set; }

    public CatalogChange Change { get; private set; }

    /// <summary>The rows that the operation concerns. A write of any row may change an index or a count.</summary>
    public readonly KeyRange Range => Kind switch
    {
        Operation.Scan => new(Table, Key, _end),
        Operation.ScanIndex or Operation.Count => new(Table),
        _ => KeyRange.OfKey(Table, Key),
    };

    /// <summary>The keys of the read that a verdict names.</summary>
    public static KeyRange RangeAt(ReadOnlySpan<byte> entry, int index)
    {
        OperationReader reader = new(entry);
        for (int skipped = 0; skipped <= index; skipped++)
            reader.MoveNext();

        return reader.Range;
    }

    public bool MoveNext()
    {
        if (_bytes.IsAtEnd)
            return false;

        Kind = (Operation)_bytes.Byte();
        switch (Kind)
        {
            case Operation.Table:
                Table = Intern(ReadBlock());
                return MoveNext();
            case Operation.Read:
                Key = Encoding.UTF8.GetString(ReadBlock());
                Stamp = _bytes.Long();
                return true;
            case Operation.Scan:
                Key = ReadBound()!;
                _end = ReadBound();
                Count = _bytes.Int();
                Stamp = _bytes.Long();
                return true;
            case Operation.Set or Operation.SetWithKeys:
                Keys = Kind == Operation.Set ? [] : ReadBlock();
                Kind = Operation.Set;
                Key = Encoding.UTF8.GetString(ReadBlock());
                Lifetime = _bytes.Long();
                Value = ReadBlock();
                return true;
            case Operation.Remove:
                Key = Encoding.UTF8.GetString(ReadBlock());
                return true;
            default:
                ReadLaterKind();
                return true;
        }
    }

    private void ReadLaterKind()
    {
        Key = Kind >= Operation.Touch ? Encoding.UTF8.GetString(ReadBlock()) : "";
        switch (Kind)
        {
            case Operation.ReadCatalog or Operation.Count:
                Stamp = _bytes.Long();
                break;
            case Operation.ScanIndex:
                Slot = _bytes.Byte();
                Part = (IndexPart)_bytes.Byte();
                Entries = new IndexRange(ReadPosition()!.Value, ReadPosition());
                Count = _bytes.Int();
                Stamp = _bytes.Long();
                break;
            case Operation.Touch:
                Lifetime = _bytes.Long();
                break;
            case Operation.Fill:
                Stamp = _bytes.Long();
                Slot = _bytes.Byte();
                Keys = ReadBlock();
                break;
            case Operation.ChangeCatalog:
                Change = (CatalogChange)_bytes.Byte();
                break;
            default:
                throw new InvalidDataException("The entry was written by a later release.");
        }
    }

    private ByIndexKey? ReadPosition() =>
        (ReadBound(), ReadBound()) is ({ } indexKey, { } key) ? new ByIndexKey(indexKey, key) : null;

    private static string Intern(ReadOnlySpan<byte> name)
    {
        HashCode hash = default;
        hash.AddBytes(name);
        ref Tuple<byte[], string>? slot = ref RecentTables[(byte)hash.ToHashCode()];
        Tuple<byte[], string>? known = slot;
        if (known is null || !name.SequenceEqual(known.Item1))
            slot = known = new(name.ToArray(), Encoding.UTF8.GetString(name));

        return known.Item2;
    }

    private ReadOnlySpan<byte> ReadBlock() => _bytes.Take(_bytes.Int());

    private string? ReadBound()
    {
        int length = _bytes.Int();
        return length < 0 ? null : string.Create(length, _bytes.Take(length * sizeof(char)), static (bound, bytes) =>
        {
            for (int index = 0; index < bound.Length; index++)
                bound[index] = (char)BinaryPrimitives.ReadUInt16LittleEndian(bytes[(index * sizeof(char))..]);
        });
    }
}
