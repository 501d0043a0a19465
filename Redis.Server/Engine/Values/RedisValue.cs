namespace Redis.Server.Engine.Values;

/// <summary>
/// A key's value in 16 bytes: none, an integer, a string's bytes (possibly with spare capacity), or a
/// <see cref="RedisObject"/>. Strings need no wrapper object, and integers no object at all.
/// </summary>
/// <remarks>
/// The bytes of a string lie in one of three places:
/// <code>
/// place          RecordKind   length                spare capacity   raw flag
/// short record   Text         up to 1,023 bytes     no               possible
/// long record    LongText     1,024 to 8,192 bytes  possible         no
/// own buffer     -            any                   possible         possible
/// </code>
/// The raw flag marks a string that a command such as APPEND has modified in place. As in Redis, OBJECT ENCODING then
/// reports "raw" at any length. For a string in a record, this struct is only a view, valid while the current log entry
/// is applied.
/// </remarks>
internal readonly struct RedisValue
{
    // For an integer, _bits is the value. For bytes, bits 0-31 hold the length, and bit 32 the raw flag. In a record,
    // bits 33-50 hold the offset in the block, which is never 0, and bits 51-63 the number of spare bytes.
    private const long RawFlag = 1L << 32;
    private const int OffsetShift = 33;
    private const int SpareShift = 51;
    private const int MaxOffset = (1 << (SpareShift - OffsetShift)) - 1;
    private const long OffsetAndSpareMask = -1L << OffsetShift;

    // The counterpart of RawFlag in a record.
    private const byte RawTag = 1;

    /// <summary>Longest string with encoding embstr.</summary>
    private const int MaxEmbeddedLength = 44;

    // The value of _data for an integer-encoded string.
    private static readonly object IntegerMark = new();

    private readonly object? _data;
    private readonly long _bits;

    private RedisValue(object? data, long bits)
    {
        _data = data;
        _bits = bits;
    }

    /// <summary>A list, hash, set, sorted set or stream.</summary>
    public RedisValue(RedisObject value)
        : this(value, 0)
    {
    }

    public static RedisValue FromInteger(long value) => new(IntegerMark, value);

    /// <summary>
    /// A string, integer-encoded if it is the canonical form of an integer (Redis's tryObjectEncoding).
    /// </summary>
    public static RedisValue FromString(ReadOnlySpan<byte> value) =>
        Numbers.TryParseInteger(value, out long integer) ? FromInteger(integer) : FromBytes(value);

    /// <summary>Creates a string that stays bytes even if it looks like an integer, as after INCRBYFLOAT.</summary>
    public static RedisValue FromBytes(ReadOnlySpan<byte> value) => new(value.ToArray(), (uint)value.Length);

    /// <summary>
    /// Creates a string that takes ownership of <paramref name="buffer"/> and has the raw encoding, as after APPEND and
    /// SETRANGE.
    /// </summary>
    public static RedisValue FromBuffer(byte[] buffer, int length) => new(buffer, (uint)length | RawFlag);

    /// <summary>
    /// Creates a string that takes ownership of an array. If the bytes are the canonical form of an integer, the string
    /// is integer-encoded instead.
    /// </summary>
    public static RedisValue FromArray(byte[] value) =>
        Numbers.TryParseInteger(value, out long integer) ? FromInteger(integer) : new(value, (uint)value.Length);

    /// <summary>Creates a view of a string in a record, with the tag that <see cref="Pack"/> returned.</summary>
    public static RedisValue InRecord(byte[] block, int start, int length, byte tag) =>
        new(block, (long)start << OffsetShift | (uint)length | (tag == RawTag ? RawFlag : 0));

    /// <summary>Creates a view of a string in a record of kind <see cref="RecordKind.LongText"/>.</summary>
    public static RedisValue InLongRecord(byte[] block, int start, int length, int capacity) =>
        new(block, (long)(capacity - length) << SpareShift | (long)start << OffsetShift | (uint)length);

    /// <summary>Creates a string from a copy of its packed form.</summary>
    public static RedisValue FromPacked(PackedValue packed) =>
        packed.Kind == RecordKind.Integer
            ? FromInteger(PackedValue.ReadInteger(packed.Bytes)) : FromBytes(packed.Bytes);

    /// <summary>
    /// Returns the value's encoding for a record; the caller must check FitsRecord. A long string with the raw flag
    /// would lose that flag in a record. It is therefore returned as Text, for which it is too long to pass that check.
    /// </summary>
    public PackedValue Pack(Span<byte> scratch) => _data switch
    {
        null => default,
        byte[] when IsLong && !IsMutable => PackedValue.FromLongText(Buffer, Length),
        byte[] => new PackedValue(RecordKind.Text, Bytes, HasRawFlag ? RawTag : (byte)0),
        RedisObject value => value.Pack(),
        _ => PackedValue.FromInteger(_bits, scratch),
    };

    /// <summary>Whether this is a string that lies in a record of kind <see cref="RecordKind.Text"/>.</summary>
    public bool IsInShortRecord => _data is byte[] && IsInRecord && !IsLong;

    private bool IsInLongRecord => _data is byte[] && IsInRecord && IsLong;

    private bool HasOwnBuffer => _data is byte[] && !IsInRecord;

    /// <summary>
    /// Whether a command may go on modifying the value in place after storing it, so that it must not be copied into a
    /// record yet. That is true of a collection, and of a raw string with its own buffer.
    /// </summary>
    public bool IsMutable => _data is RedisObject || (HasOwnBuffer && HasRawFlag);

    // The next five decode _bits, and have a meaning only if _data holds bytes.
    private bool IsInRecord => Offset > 0;

    private bool IsLong => Length > RecordHeader.MaxBytes;

    private bool HasRawFlag => (_bits & RawFlag) != 0;

    private int Offset => (int)(_bits >>> OffsetShift) & MaxOffset;

    private int SpareBytesInRecord => (int)(_bits >>> SpareShift);

    public bool IsNone => _data == null;

    public bool IsString => _data == (object)IntegerMark || _data is byte[];

    public bool IsInteger => _data == (object)IntegerMark;

    /// <summary>The list, hash, set, sorted set or stream; null for a string or no value.</summary>
    public RedisObject? Object => _data as RedisObject;

    public RedisType Type => _data switch
    {
        null => RedisType.None,
        RedisObject value => value.Type,
        _ => RedisType.String,
    };

    /// <summary>The type name that TYPE reports.</summary>
    public ReadOnlySpan<byte> TypeName
    {
        get
        {
            if (Object is { } value)
                return value.Serializer.Name;
            if (IsNone)
                return "none"u8;
            return "string"u8;
        }
    }

    /// <summary>The encoding name that OBJECT ENCODING reports.</summary>
    public string Encoding => _data switch
    {
        RedisObject value => value.Encoding,
        byte[] => HasRawFlag || Length > MaxEmbeddedLength ? "raw" : "embstr",
        _ => "int",
    };

    /// <summary>Length of the string in bytes.</summary>
    public int Length => IsInteger ? DecimalLength(_bits) : (int)(uint)_bits;

    /// <summary>The integer, if the string is integer-encoded or its bytes are an integer's canonical form.</summary>
    public bool TryGetInteger(out long value)
    {
        value = _bits;
        return IsInteger || Numbers.TryParseInteger(Bytes, out value);
    }

    /// <summary>
    /// Returns the string's bytes, valid until the value changes. An integer is formatted into
    /// <paramref name="scratch"/>, which needs at least <see cref="Numbers.MaxIntegerLength"/> bytes.
    /// </summary>
    public ReadOnlySpan<byte> AsSpan(Span<byte> scratch) => IsInteger
        ? scratch[..Numbers.FormatInteger(_bits, scratch)]
        : Bytes;

    public byte[] ToArray()
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        return AsSpan(scratch).ToArray();
    }

    /// <summary>
    /// The string's buffer, including spare capacity; empty for an integer. To modify it, use
    /// <see cref="Store.Keyspace.BufferForWrite"/>.
    /// </summary>
    public Span<byte> Buffer
    {
        get
        {
            if (_data is not byte[] bytes)
                return default;
            if (IsInRecord)
                return bytes.AsSpan(Offset, Length + SpareBytesInRecord);
            return bytes;
        }
    }

    /// <summary>Returns a copy-on-write view of a string above FrozenString.MinLength; otherwise null.</summary>
    public FrozenString? FreezeString() =>
        _data is byte[] bytes && Length > FrozenString.MinLength ? new FrozenString(bytes, Length) : null;

    public void WriteTo(RespWriter reply)
    {
        if (IsInteger)
            reply.BulkInteger(_bits);
        else
            reply.BulkString(Bytes);
    }

    /// <summary>
    /// Whether SET can overwrite this string's own buffer or long record with a new string, which is passed as Text at
    /// any length. It must fit and waste little: about an eighth of its length if <paramref name="slackDivisor"/> is 8.
    /// </summary>
    public bool CanHold(PackedValue other, int slackDivisor)
    {
        if (other.Kind != RecordKind.Text)
            return false;

        int length = other.Bytes.Length;
        bool staysInLongRecord = IsInLongRecord && length > RecordHeader.MaxBytes;
        if (!HasOwnBuffer && !staysInLongRecord)
            return false;

        int capacity = Buffer.Length;
        bool mayBeSharedWithSnapshot = capacity > FrozenString.MinLength;
        if (mayBeSharedWithSnapshot || length > capacity)
            return false;

        const int SlackAllowedAtAnyLength = 8;
        return capacity - length <= (length / slackDivisor) + SlackAllowedAtAnyLength;
    }

    /// <summary>Overwrites the buffer with a string for which <see cref="CanHold"/> is true.</summary>
    public RedisValue Overwrite(PackedValue other)
    {
        other.Bytes.CopyTo(Buffer);
        return IsInRecord
            ? InLongRecord((byte[])_data!, Offset, other.Bytes.Length, Buffer.Length)
            : new RedisValue(_data, (uint)other.Bytes.Length);
    }

    /// <summary>Returns a collection or a long string in memory of its own, with the same capacity.</summary>
    public RedisValue DetachFromRecord()
    {
        Object?.DetachFromRecord();
        return IsInLongRecord ? new RedisValue(Buffer.ToArray(), (uint)Length) : this;
    }

    /// <summary>
    /// Returns this string resized, with the raw encoding. New bytes are zero. A buffer that has to grow gets the size
    /// from <see cref="CapacityFor"/>. Log entries before GroupVersion.AgreedLocalReplies pass growsAsRedis to get
    /// Redis's size instead, because their scripts may have stored the resulting MEMORY USAGE.
    /// </summary>
    public RedisValue Resize(int length, bool growsAsRedis = false)
    {
        if (IsInLongRecord)
            return DetachFromRecord().Resize(length, growsAsRedis);
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> old = AsSpan(scratch);
        if (_data is byte[] bytes && length <= Buffer.Length)
        {
            if (length > old.Length)
                Buffer[old.Length..length].Clear();
            return new RedisValue(bytes, (_bits & OffsetAndSpareMask) | (uint)length | RawFlag);
        }

        long capacity = NewCapacity(length, growsAsRedis);
        byte[] grown = new byte[Math.Min(capacity, Array.MaxLength)];
        old[..Math.Min(old.Length, length)].CopyTo(grown);
        return FromBuffer(grown, length);
    }

    /// <summary>
    /// Like <see cref="Resize"/> for a long string that grows, but uses the given buffer, which need not be zeroed.
    /// </summary>
    public RedisValue MoveTo(byte[] buffer, int length)
    {
        Bytes.CopyTo(buffer);
        buffer.AsSpan(Length..length).Clear();
        return FromBuffer(buffer, length);
    }

    /// <summary>
    /// The buffer size for a string that has grown. Spare capacity in proportion to the length makes growth amortized
    /// O(1). It is only an eighth, so that the real size stays near the <see cref="CountedBytes"/>.
    /// </summary>
    public static long CapacityFor(int length) => (long)length + (length / 8);

    public RedisValue Clone() => _data switch
    {
        byte[] => new RedisValue(Bytes.ToArray(), _bits & ~OffsetAndSpareMask),
        RedisObject value => new RedisValue(value.Clone()),
        _ => this,
    };

    /// <summary>The nominal size (see <see cref="RedisObject.MemoryBytes"/>).</summary>
    public long MemoryBytes => _data switch
    {
        byte[] when IsInShortRecord => Length,
        byte[] => HeapSize.Array(Buffer.Length),
        RedisObject value => value.MemoryBytes,
        _ => 0,
    };

    /// <summary>The size that counts towards maxmemory (see <see cref="CountedSize"/>).</summary>
    public long CountedBytes => _data switch
    {
        null => 0,
        RedisObject value => value.CountedBytes,
        _ => CountedSize.OfString(Length),
    };

    /// <inheritdoc cref="HashValue.DiscountFor"/>
    public long DiscountFor(int keyLength) => _data is HashValue hash ? hash.DiscountFor(keyLength) : 0;

    /// <summary>Adds type and contents to a digest.</summary>
    public void AddTo(ref Digest digest)
    {
        digest.Add((long)Type);
        if (_data is RedisObject value)
        {
            value.AddTo(ref digest);
            return;
        }

        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        digest.Add(AsSpan(scratch));
    }

    private ReadOnlySpan<byte> Bytes => ((byte[])_data!).AsSpan(Offset, Length);

    private long NewCapacity(int length, bool growsAsRedis)
    {
        // A new string gets no spare capacity, nor does one that fits a short record.
        if (IsNone || length <= RecordHeader.MaxBytes)
            return length;

        const int MaxRedisSpare = 1024 * 1024;
        return growsAsRedis ? (long)length + Math.Min(length, MaxRedisSpare) : CapacityFor(length);
    }

    private static int DecimalLength(long value)
    {
        int length = value < 0 ? 2 : 1;
        ulong rest = unchecked((ulong)(value < 0 ? -value : value));
        for (; rest >= 10_000; rest /= 10_000)
            length += 4;
        return rest switch
        {
            >= 1000 => length + 3,
            >= 100 => length + 2,
            >= 10 => length + 1,
            _ => length,
        };
    }
}
