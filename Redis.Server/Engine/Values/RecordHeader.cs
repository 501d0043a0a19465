namespace Redis.Server.Engine.Values;

/// <summary>The encoding of the value in a record.</summary>
internal enum RecordKind
{
    /// <summary>A key without a value (yet).</summary>
    None,
    Integer,
    Text,
    Hash,
    SortedSet,

    /// <summary>A set of integers, as an intset.</summary>
    Integers,

    Set,
    List,

    /// <summary>
    /// A string's buffer, with the string's length as its prefix. The kinds from here on are "long": they allow
    /// longer values, and store an 8-byte prefix before the value in place of a tag.
    /// </summary>
    LongText,

    /// <summary>A hash table that is stored as a listpack (see <see cref="HashValue"/>).</summary>
    FlatHash,

    /// <summary>A hash of either encoding as a listpack, followed by its <see cref="PackedExpiries"/>.</summary>
    ExpiringHash,

    /// <summary>Free space rather than a record.</summary>
    Free = 15,
}

/// <summary>
/// The 4-byte header of a record: a key's name and its small value, stored together in a <see cref="RecordArena"/>. The
/// name and the value follow the header, and the record is padded to whole units of eight bytes.
/// </summary>
internal readonly struct RecordHeader
{
    public const int Size = 4;

    /// <summary>The maximum length of a name, and of a value that is not of a long kind (10 bits).</summary>
    public const int MaxBytes = 1023;

    /// <summary>
    /// The maximum length of a value of a long kind. Longer ones would waste much of a block's end, and are few enough
    /// to be heap objects.
    /// </summary>
    public const int MaxLongBytes = 8192;

    /// <summary>The size of <see cref="PackedValue.Prefix"/>, which counts towards the value's length.</summary>
    public const int PrefixSize = sizeof(long);

    public const int MaxUnits = (Size + MaxBytes + PrefixSize + MaxLongBytes + RecordArena.Unit - 1) / RecordArena.Unit;

    // Bits 0-3: kind; 4-11: tag; 12-21: value length; 22-31: name length. A free range has only the kind, and stores
    // its size in units in bits 4-31. A long kind has no tag, and stores the value length in bits 4-21.
    private const int TagShift = 4;
    private const int ValueShift = 12;
    private const int NameShift = 22;

    public RecordHeader(uint bits) => Bits = bits;

    public RecordHeader(RecordKind kind, byte tag, int nameLength, int valueLength) =>
        Bits = (uint)kind | (uint)tag << TagShift | (uint)nameLength << NameShift
            | (uint)valueLength << (kind >= RecordKind.LongText ? TagShift : ValueShift);

    public uint Bits { get; }

    public RecordKind Kind => (RecordKind)(Bits & 15);

    /// <summary>Extra encoding information, whose meaning depends on the kind.</summary>
    public byte Tag => (byte)(Bits >> TagShift);

    public int NameLength => (int)(Bits >> NameShift);

    public int ValueLength => (int)(Bits & ((1 << NameShift) - 1)) >> (IsLong ? TagShift : ValueShift);

    public bool IsLong => Kind >= RecordKind.LongText;

    /// <summary>The size of the record, or of the free range, in arena units.</summary>
    public int Units => Kind == RecordKind.Free ? (int)(Bits >> TagShift) : UnitsOf(NameLength, ValueLength);

    /// <summary>The bytes available for the value, including the padding.</summary>
    public int ValueCapacity => (Units * RecordArena.Unit) - Size - NameLength;

    public static int UnitsOf(int nameLength, int valueLength) =>
        (Size + nameLength + valueLength + RecordArena.Unit - 1) / RecordArena.Unit;

    public static RecordHeader ForFreeRange(int units) => new((uint)RecordKind.Free | (uint)units << TagShift);
}
