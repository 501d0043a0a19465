using System.Buffers.Binary;

namespace Redis.Server.Engine.Changes;

/// <summary>
/// Buffers the keyspace events of a request until the <see cref="ChangeStream"/> appends them to its Redis stream. Each
/// event is read as the fields and values of an XADD.
/// <code>
/// an ordinary event   db 0   key user:1   event set
/// a reset             db -1  key ""       event reset   cause flush
/// </code>
/// </summary>
/// <remarks>
/// A command's arguments must be ranges of one array. To avoid a copy, the buffer therefore begins with the constant
/// words (<c>Names</c>), and the events follow. Each has the lengths of its database number (1 byte), name (1) and key
/// (4), and then these three as text. A reset is stored with an empty name, and with its cause in place of the key.
/// </remarks>
internal sealed class PendingChanges
{
    /// <summary>The most words that <c>ReadNext</c> returns: the four fields of a reset and their values.</summary>
    public const int MaxWords = 8;

    private const int HeaderBytes = 2 + sizeof(int);
    private const int InitialCapacity = 1024;
    private const int MaxKeptCapacity = 256 * 1024;

    private static readonly ArgRange DatabaseField = RangeOf("db"u8);
    private static readonly ArgRange KeyField = RangeOf("key"u8);
    private static readonly ArgRange EventField = RangeOf("event"u8);
    private static readonly ArgRange CauseField = RangeOf("cause"u8);
    private static readonly ArgRange ResetName = RangeOf("reset"u8);

    private byte[] _bytes = CreateArray();
    private int _readAt = Names.Length;
    private int _end = Names.Length;

    public int Length => _end - Names.Length;

    public bool HasReset { get; private set; }

    /// <summary>The bytes that the results of <see cref="ReadNext"/> refer to.</summary>
    public ReadOnlySpan<byte> Frame => _bytes;

    private static ReadOnlySpan<byte> Names => "db key event cause reset"u8;

    public void Add(int database, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        int needed = checked(_end + HeaderBytes + Numbers.MaxIntegerLength + name.Length + key.Length);
        if (needed > _bytes.Length)
            Array.Resize(ref _bytes, Math.Max(needed, int.CreateSaturating(_bytes.Length * 3L / 2)));

        Span<byte> free = _bytes.AsSpan(_end);
        int digits = Numbers.FormatInteger(database, free[HeaderBytes..]);
        free[0] = (byte)digits;
        free[1] = (byte)name.Length;
        BinaryPrimitives.WriteInt32LittleEndian(free[2..], key.Length);
        name.CopyTo(free[(HeaderBytes + digits)..]);
        key.CopyTo(free[(HeaderBytes + digits + name.Length)..]);
        _end += HeaderBytes + digits + name.Length + key.Length;
    }

    public void AddReset(ReadOnlySpan<byte> cause)
    {
        Add(database: -1, name: [], cause);
        HasReset = true;
    }

    /// <summary>
    /// Fills in the ranges of the next event's fields and values, and returns their number; 0 after the last event.
    /// </summary>
    public int ReadNext(Span<ArgRange> words)
    {
        if (_readAt == _end)
            return 0;

        ArgRange database = new(_readAt + HeaderBytes, _bytes[_readAt]);
        ArgRange name = new(database.Offset + database.Length, _bytes[_readAt + 1]);
        ArgRange key = new(name.Offset + name.Length, BinaryPrimitives.ReadInt32LittleEndian(Frame[(_readAt + 2)..]));
        _readAt = key.Offset + key.Length;
        ArgRange emptyKey = default;
        ReadOnlySpan<ArgRange> found = name.Length > 0
            ? [DatabaseField, database, KeyField, key, EventField, name]
            : [DatabaseField, database, KeyField, emptyKey, EventField, ResetName, CauseField, key];
        found.CopyTo(words);
        return found.Length;
    }

    public void Clear()
    {
        _readAt = Names.Length;
        _end = Names.Length;
        HasReset = false;
        if (_bytes.Length > MaxKeptCapacity)
            _bytes = CreateArray();
    }

    private static ArgRange RangeOf(ReadOnlySpan<byte> name) => new(Names.IndexOf(name), name.Length);

    private static byte[] CreateArray()
    {
        byte[] bytes = new byte[InitialCapacity];
        Names.CopyTo(bytes);
        return bytes;
    }
}
