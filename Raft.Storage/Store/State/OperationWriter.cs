using System.Buffers;
using System.Buffers.Binary;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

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

    /// <summary>Writes <see cref="Operation.ReadCatalog"/> or <see cref="Operation.Count"/>.</summary>
    public void ReadNumber(Operation kind, string table, long number)
    {
        Begin(kind, table);
        new ByteWriter(Reserve(sizeof(long))).Put(number).End();
    }

    public void ScanIndex(string table, int slot, IndexPart part, IndexRange range, int count, long fingerprints)
    {
        Begin(Operation.ScanIndex, table);
        new ByteWriter(Reserve(2)).Put((byte)slot).Put((byte)part).End();
        WriteBound(range.From.IndexKey);
        WriteBound(range.From.Key);
        WriteBound(range.To?.IndexKey);
        WriteBound(range.To?.Key);
        new ByteWriter(Reserve(sizeof(int) + sizeof(long))).Put(count).Put(fingerprints).End();
    }

    public void Touch(string table, string key, long lifetime)
    {
        Begin(Operation.Touch, table);
        WriteText(key);
        new ByteWriter(Reserve(sizeof(long))).Put(lifetime).End();
    }

    public void Fill(StoreItem row, int slot, IndexKey key)
    {
        Begin(Operation.Fill, row.Table);
        WriteText(row.Key);
        new ByteWriter(Reserve(sizeof(long) + 1)).Put(row.Stamp).Put((byte)slot).End();
        WriteKeys([key]);
    }

    public void ChangeCatalog(string table, string index, CatalogChange change)
    {
        Begin(Operation.ChangeCatalog, table);
        WriteText(index);
        Reserve(1)[0] = (byte)change;
    }

    /// <summary>Sets a key, or removes it if the value is null.</summary>
    public void Write(string table, string key, byte[]? value, long lifetime, IndexKey[]? keys = null)
    {
        Begin(value is null ? Operation.Remove : keys is null ? Operation.Set : Operation.SetWithKeys, table);
        if (keys is not null)
            WriteKeys(keys);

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

    private readonly void WriteKeys(scoped ReadOnlySpan<IndexKey> keys)
    {
        int length = keys.Length;
        foreach (IndexKey key in keys)
            length += key.Part == IndexPart.Keyed ? sizeof(int) + StrictUtf8.Encoding.GetByteCount(key.Text) : 0;

        new ByteWriter(Reserve(sizeof(int))).Put(length).End();
        foreach (IndexKey key in keys)
        {
            Reserve(1)[0] = (byte)key.Part;
            if (key.Part == IndexPart.Keyed)
                WriteText(key.Text);
        }
    }

    private readonly void WriteBound(string? bound)
    {
        new ByteWriter(Reserve(sizeof(int))).Put(bound?.Length ?? -1).End();
        Span<byte> bytes = Reserve(sizeof(char) * (bound?.Length ?? 0));
        for (int index = 0; index < bound?.Length; index++)
            BinaryPrimitives.WriteUInt16LittleEndian(bytes[(index * sizeof(char))..], bound[index]);
    }

    private readonly Span<byte> Reserve(int length)
    {
        Span<byte> reserved = _bytes.GetSpan(length)[..length];
        _bytes.Advance(length);
        return reserved;
    }
}
