using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>
/// The first byte of an operation in an entry. The fields that follow are named below. A length of 4 bytes precedes
/// each text and value. Names and keys are UTF-8.
/// </summary>
internal enum Operation : byte
{
    /// <summary>The name of the table of the next operations.</summary>
    Table = 0,

    /// <summary>A key, and the stamp that it had (8 bytes), which is 0 if it was absent.</summary>
    Read = 1,

    /// <summary>
    /// Both bounds of a <see cref="KeyRange"/> in UTF-16, with the length -1 for none. Then the number of its items (4
    /// bytes) and the sum of their fingerprints (8).
    /// </summary>
    Scan = 2,

    /// <summary>A key, its lifetime in milliseconds (8 bytes; 0 for no limit), and its value.</summary>
    Set = 3,

    /// <summary>A key.</summary>
    Remove = 4,

    /// <summary>
    /// The application version under which the function ran (4 bytes). It is the first operation of every transaction
    /// of protocol 11, and only such a transaction removes expired keys.
    /// </summary>
    ApplicationVersion = 5,
}

/// <summary>Reads the operations of an entry, one after the other. The properties describe the current one.</summary>
internal ref struct OperationReader
{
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

    public readonly bool IsWrite => Kind is Operation.Set or Operation.Remove;

    public string Table { get; private set; } = "";

    /// <summary>The key, or the lower bound of a scan.</summary>
    public string Key { get; private set; } = "";

    /// <summary>The stamp of a read, or the sum of the fingerprints of a scan.</summary>
    public long Stamp { get; private set; }

    public int Count { get; private set; }

    public long Lifetime { get; private set; }

    public ReadOnlySpan<byte> Value { get; private set; }

    public readonly KeyRange Range => Kind == Operation.Scan ? new(Table, Key, _end) : KeyRange.OfKey(Table, Key);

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
            case Operation.Set:
                Key = Encoding.UTF8.GetString(ReadBlock());
                Lifetime = _bytes.Long();
                Value = ReadBlock();
                return true;
            case Operation.Remove:
                Key = Encoding.UTF8.GetString(ReadBlock());
                return true;
            default:
                throw new InvalidDataException("The entry was written by a later release.");
        }
    }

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

/// <summary>Writes the operations of an entry, after space for its header.</summary>
internal ref struct OperationWriter
{
    private const int MaxReusedBytes = 256 * 1024;

    [ThreadStatic]
    private static ArrayBufferWriter<byte>? _idle;

    private readonly ArrayBufferWriter<byte> _bytes;
    private string? _table;

    public OperationWriter(int headerSize)
    {
        _bytes = _idle ?? new ArrayBufferWriter<byte>();
        _idle = null;
        _bytes.ResetWrittenCount();
        Reserve(headerSize);
    }

    public readonly void ApplicationVersion(int version) =>
        new ByteWriter(Reserve(1 + sizeof(int))).Put((byte)Operation.ApplicationVersion).Put(version).End();

    public void Read(string table, string key, long stamp)
    {
        Begin(Operation.Read, table);
        WriteText(key);
        new ByteWriter(Reserve(sizeof(long))).Put(stamp).End();
    }

    public void Scan(KeyRange range, int count, long fingerprints)
    {
        Begin(Operation.Scan, range.Table);
        WriteBound(range.From);
        WriteBound(range.To);
        new ByteWriter(Reserve(sizeof(int) + sizeof(long))).Put(count).Put(fingerprints).End();
    }

    /// <summary>Sets a key, or removes it if the value is null.</summary>
    public void Write(string table, string key, byte[]? value, long lifetime)
    {
        Begin(value is null ? Operation.Remove : Operation.Set, table);
        WriteText(key);
        if (value is null)
            return;

        Span<byte> fields = Reserve(sizeof(long) + sizeof(int) + value.Length);
        new ByteWriter(fields).Put(lifetime).Put(value.Length).Put(value).End();
    }

    /// <summary>Returns the entry, whose header the caller must fill in.</summary>
    public readonly byte[] Finish()
    {
        byte[] entry = _bytes.WrittenSpan.ToArray();
        if (_bytes.Capacity <= MaxReusedBytes)
            _idle = _bytes;

        return entry;
    }

    private void Begin(Operation kind, string table)
    {
        if (table != _table)
        {
            Reserve(1)[0] = (byte)Operation.Table;
            WriteText(table);
            _table = table;
        }

        Reserve(1)[0] = (byte)kind;
    }

    private readonly void WriteText(string text)
    {
        int length = StrictUtf8.Encoding.GetByteCount(text);
        new ByteWriter(Reserve(sizeof(int) + length)).Put(length).Skip(length, out Span<byte> bytes).End();
        StrictUtf8.Encoding.GetBytes(text, bytes);
    }

    private readonly void WriteBound(string? bound)
    {
        new ByteWriter(Reserve(sizeof(int))).Put(bound?.Length ?? -1).End();
        foreach (char letter in bound.AsSpan())
            BinaryPrimitives.WriteUInt16LittleEndian(Reserve(sizeof(char)), letter);
    }

    private readonly Span<byte> Reserve(int length)
    {
        Span<byte> reserved = _bytes.GetSpan(length)[..length];
        _bytes.Advance(length);
        return reserved;
    }
}
