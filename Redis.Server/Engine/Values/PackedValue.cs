using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A small value, encoded as bytes for the <see cref="RecordArena"/>. The default instance means that the value cannot
/// be packed.
/// </summary>
internal readonly ref struct PackedValue(RecordKind kind, ReadOnlySpan<byte> bytes, byte tag = 0)
{
    public const int MaxIntegerBytes = sizeof(long);

    public RecordKind Kind { get; } = kind;

    public ReadOnlySpan<byte> Bytes { get; } = bytes;

    /// <summary>For a string, whether its encoding is raw. For a list, its encoded list-max-listpack-size.</summary>
    public byte Tag { get; } = tag;

    /// <summary>
    /// Stored before the bytes, in place of a tag, by the "long" kinds, which may exceed 1,023 bytes. For LongText,
    /// it is the string's length. For a hash, it holds the nominal sizes.
    /// </summary>
    public long Prefix { get; init; }

    /// <summary>Stored after the bytes of an ExpiringHash: its expiry times.</summary>
    public ReadOnlySpan<byte> Suffix { get; init; }

    public bool IsLong => Kind >= RecordKind.LongText; // the long kinds come last

    /// <summary>The bytes that the value takes in a record.</summary>
    public int Length => Bytes.Length + (IsLong ? RecordHeader.PrefixSize + Suffix.Length : 0);

    /// <summary>Whether the value can be packed and is short enough for a record.</summary>
    public bool FitsRecord => Kind != RecordKind.None
        && Bytes.Length + Suffix.Length <= (IsLong ? RecordHeader.MaxLongBytes : RecordHeader.MaxBytes);

    /// <summary>Packs a string that is too long for <see cref="RecordKind.Text"/>, with its spare capacity.</summary>
    public static PackedValue FromLongText(ReadOnlySpan<byte> buffer, int length) =>
        new(RecordKind.LongText, buffer) { Prefix = length };

    /// <summary>Writes the value into a record, in which its bytes may already lie.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void CopyTo(Span<byte> value)
    {
        if (!Suffix.IsEmpty) // first, because bytes that have grown would overwrite its old place
        {
            Suffix.CopyTo(value[^Suffix.Length..]);
            value = value[..^Suffix.Length];
        }

        Span<byte> target = value[^Bytes.Length..];
        if (Bytes != target) // compares the addresses, not the contents
            Bytes.CopyTo(target);
        if (IsLong)
            MemoryMarshal.Write(value, Prefix);
    }

    /// <summary>Packs a string, as an integer if it is the canonical form of one (Redis's tryObjectEncoding).</summary>
    public static PackedValue FromString(ReadOnlySpan<byte> value, Span<byte> scratch) =>
        Numbers.TryParseInteger(value, out long integer)
            ? FromInteger(integer, scratch) : new PackedValue(RecordKind.Text, value);

    /// <summary>Packs an integer into the fewest bytes of little-endian two's complement.</summary>
    public static PackedValue FromInteger(long value, Span<byte> scratch)
    {
        int length = 0;

        // Stop when the remaining bits are only the sign extension of the last byte written.
        do
        {
            scratch[length++] = (byte)value;
            value >>= 8;
        }
        while (value != (sbyte)scratch[length - 1] >> 7);
        return new PackedValue(RecordKind.Integer, scratch[..length]);
    }

    public static long ReadInteger(ReadOnlySpan<byte> bytes)
    {
        long value = (sbyte)bytes[^1];
        for (int i = bytes.Length - 2; i >= 0; i--)
            value = (value << 8) | bytes[i];
        return value;
    }

    /// <summary>Returns a collection object that reads and modifies a record in place.</summary>
    public static RedisObject Open(RecordKind kind, byte tag, byte[] block, int start, int capacity) => kind switch
    {
        RecordKind.Hash => HashValue.FromPack(new ListPack(block, start, capacity)),
        RecordKind.SortedSet => SortedSetValue.FromPack(new ListPack(block, start, capacity)),
        RecordKind.Integers => SetValue.FromIntegers(new IntSet(block, start, capacity)),
        RecordKind.Set => SetValue.FromMembers(new ListPack(block, start, capacity)),
        RecordKind.List => QuickList.FromPack(new ListPack(block, start, capacity), tag),
        _ => throw new InvalidOperationException($"A record of kind {kind} is no collection."),
    };
}
