using System.IO.Hashing;

namespace Redis.Server.Engine.Formats;

/// <summary>The first byte of an RDB record that is not a key-value pair.</summary>
internal enum RdbOpcode : byte
{
    /// <summary>No opcode is below this value. Value types count up from 0, and opcodes count down from 255.</summary>
    Lowest = 128,

    /// <summary>The field names that several hashes share (Redis 8.10).</summary>
    HashTemplate = 242,

    /// <summary>
    /// Slots being imported from another node (Valkey 9.0). In Redis, module metadata of the next key.
    /// </summary>
    SlotImport = 243,

    /// <summary>Hash slot sizes (7.4): slot, keys, keys with expiry.</summary>
    SlotInfo = 244,

    /// <summary>A function library.</summary>
    Function2 = 245,

    /// <summary>A function library of the 7.0 release candidates.</summary>
    FunctionPreRelease = 246,

    /// <summary>Data of a module outside of the keyspace.</summary>
    ModuleAux = 247,

    /// <summary>LRU idle seconds of the key that follows.</summary>
    Idle = 248,

    /// <summary>LFU counter of the key that follows.</summary>
    Freq = 249,

    /// <summary>A name and a value that describe the file.</summary>
    Aux = 250,

    /// <summary>How many keys, and how many with an expiry, the database has.</summary>
    ResizeDb = 251,

    /// <summary>Expiry in milliseconds of the key that follows.</summary>
    ExpireTimeMs = 252,

    /// <summary>Expiry in seconds of the key that follows.</summary>
    ExpireTime = 253,

    /// <summary>The keys that follow belong to this database.</summary>
    SelectDb = 254,

    /// <summary>End; eight bytes of checksum follow.</summary>
    Eof = 255,
}

/// <summary>The type byte of a value, which identifies its encoding in the file.</summary>
internal enum RdbType : byte
{
    String = 0,
    List = 1,
    Set = 2,
    SortedSet = 3,
    Hash = 4,
    SortedSet2 = 5,
    ModulePreRelease = 6,
    Module2 = 7,
    HashZipMap = 9,
    ListZipList = 10,
    SetIntSet = 11,
    SortedSetZipList = 12,
    HashZipList = 13,
    ListQuickList = 14,
    StreamListPacks = 15,
    HashListPack = 16,
    SortedSetListPack = 17,
    ListQuickList2 = 18,
    StreamListPacks2 = 19,
    SetListPack = 20,
    StreamListPacks3 = 21,

    /// <summary>
    /// In Redis, a hash format of a 7.4 release candidate. In Valkey 9.0, a hash with expiring fields: per field its
    /// name, value, and expiry or -1.
    /// </summary>
    HashMetadataPreRelease = 22,
    HashListPackExpiryPreRelease = 23,

    /// <summary>
    /// A hash with expiring fields (7.4): the minimum expiry, then each field's expiry, name and value. A field's
    /// expiry is stored as expiry - minimum + 1, or as 0 if the field does not expire.
    /// </summary>
    HashMetadata = 24,

    /// <summary>
    /// A small hash whose fields may expire (7.4): smallest expiry, then a listpack of field, value, expiry.
    /// </summary>
    HashListPackExpiry = 25,

    /// <summary>A stream with the state of its idempotent producers (8.6).</summary>
    StreamListPacks4 = 26,

    /// <summary>A stream that also has pending entries released by XNACK (8.8).</summary>
    StreamListPacks5 = 27,

    /// <summary>An array (8.8).</summary>
    Array = 28,

    /// <summary>
    /// The first of four encodings of a hash with a template (8.10); <see cref="LastHashTemplate"/> is the last.
    /// </summary>
    FirstHashTemplate = 29,
    LastHashTemplate = 32,
}

internal static class RdbFormat
{
    /// <summary>The RDB version that this server writes: that of Redis 7.0.</summary>
    public const int Version = 10;

    /// <summary>The newest known RDB version of Redis: that of 8.10, which only adds hash templates.</summary>
    public const int NewestReadable = 15;

    /// <summary>The RDB version of Redis 8.8.</summary>
    private const int Redis88 = 14;

    /// <summary>The RDB version of Redis 8.6.</summary>
    private const int Redis86 = 13;

    /// <summary>The newest RDB version that every release of this server accepts in a RESTORE payload.</summary>
    public const int NewestCommonPayloadVersion = 12;

    /// <summary>
    /// Valkey 9.0's version. Valkey skipped ahead after 11, the last version that it shares with Redis. Its files now
    /// start with its own name, and its new type numbers differ in meaning from Redis's.
    /// </summary>
    public const int Valkey = 80;

    /// <summary>Whether all members of a Raft group can read this RDB version.</summary>
    public static bool IsKnown(int version, int groupVersion) => version == Valkey
        || (version >= 1 && version <= NewestOf(groupVersion));

    /// <summary>The newest RDB version of Redis that all members of a Raft group can read.</summary>
    public static int NewestOf(int groupVersion) =>
        groupVersion < GroupVersion.Redis88 ? Redis86
        : groupVersion < GroupVersion.Redis88Details ? Redis88
        : NewestReadable;

    /// <summary>Bytes of a DUMP payload after the value: version (2) and checksum (8).</summary>
    public const int DumpFooterLength = 10;

    /// <summary>Container of a quicklist node that is one element.</summary>
    public const int QuickListPlain = 1;

    /// <summary>Container of a quicklist node that is a listpack.</summary>
    public const int QuickListPacked = 2;

    /// <summary>The first byte of a specially encoded string: the bits 11, followed by the encoding.</summary>
    public const byte EncodedInt8 = 0xC0;

    public const byte EncodedInt16 = 0xC1;

    public const byte EncodedInt32 = 0xC2;

    public const byte EncodedLzf = 0xC3;

    /// <summary>First byte of a length in four bytes, big endian.</summary>
    public const byte Length32 = 0x80;

    /// <summary>First byte of a length in eight bytes, big endian.</summary>
    public const byte Length64 = 0x81;

    /// <summary>The checksum of RDB files and DUMP payloads: CRC-64 with the Jones polynomial.</summary>
    public static Crc64ParameterSet Crc { get; } =
        Crc64ParameterSet.Create(0xad93d23594c935a9, initialValue: 0, finalXorValue: 0, reflectValues: true);

    public static ulong ChecksumOf(ReadOnlySpan<byte> bytes) => Crc64.HashToUInt64(Crc, bytes);
}

/// <summary>The input is not an RDB file, is corrupt, or contains something unsupported.</summary>
internal class RdbFormatException(string message) : Exception(message)
{
    /// <summary>The key at fault. Show this instead of the message, which is replicated and has raw bytes.</summary>
    public BadKey? BadKey { get; init; }
}

/// <summary>The input is well-formed so far, but uses a feature that this server does not support.</summary>
internal sealed class RdbUnsupportedException(string message) : RdbFormatException(message);
