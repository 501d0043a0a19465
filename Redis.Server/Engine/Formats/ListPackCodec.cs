using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Encodes and decodes one listpack entry: an encoding byte with the length or value, the data, and a "back length"
/// that allows walking backwards ("listpack.md" of antirez/listpack).
/// </summary>
internal static class ListPackCodec
{
    /// <summary>The byte that terminates a listpack.</summary>
    public const byte End = 0xFF;

    /// <summary>
    /// The encoding byte of a string, with the length in its low 6 bits. A byte below this value is itself a 7-bit
    /// integer.
    /// </summary>
    public const byte Text6 = 0x80;

    // The other encoding bytes. The number in a name is the width in bits of the integer, or of the string's length.
    public const byte Integer13 = 0xC0;
    private const byte Text12 = 0xE0;
    public const byte Text32 = 0xF0;
    private const byte Integer16 = 0xF1;
    private const byte Integer24 = 0xF2;
    private const byte Integer32 = 0xF3;
    private const byte Integer64 = 0xF4;

    /// <summary>Returns the size of an entry's encoding and data, without the back length.</summary>
    public static int SizeOf(in PackedElement element) =>
        element.IsInteger ? SizeOf(element.Integer) : SizeOfBytes(element.Text.Length);

    /// <inheritdoc cref="SizeOf(in PackedElement)"/>
    public static int SizeOf(long integer) => integer switch
    {
        >= 0 and <= 127 => 1,
        >= -4096 and <= 4095 => 2,
        >= short.MinValue and <= short.MaxValue => 3,
        >= -8388608 and <= 8388607 => 4,
        >= int.MinValue and <= int.MaxValue => 5,
        _ => 9,
    };

    /// <summary>The size of the encoding and data of a string of this length, without the back length.</summary>
    public static int SizeOfBytes(int length) => length switch
    {
        < 64 => length + 1,
        < 4096 => length + 2,
        _ => length + 5,
    };

    /// <summary>Returns the size of the back length for an entry of <paramref name="size"/> bytes.</summary>
    public static int BackLengthSize(int size) => size switch
    {
        <= 127 => 1,
        // These limits are one lower than 7 bits per byte would allow, as in Redis's format.
        < 16383 => 2,
        < 2097151 => 3,
        < 268435455 => 4,
        _ => 5,
    };

    /// <summary>
    /// Writes a whole entry. <paramref name="size"/> must be the element's <see cref="SizeOf(in PackedElement)"/>.
    /// </summary>
    public static void Write(Span<byte> to, in PackedElement element, int size)
    {
        if (element.IsInteger)
            Write(to, element.Integer, size);
        else
            Write(to, element.Text, size);
    }

    /// <inheritdoc cref="Write(Span{byte}, in PackedElement, int)"/>
    public static void Write(Span<byte> to, long integer, int size)
    {
        WriteInteger(to, integer, size);
        to[size] = (byte)size; // the back length
    }

    /// <inheritdoc cref="Write(Span{byte}, in PackedElement, int)"/>
    public static void Write(Span<byte> to, ReadOnlySpan<byte> text, int size)
    {
        WriteText(to, text);
        WriteBackLength(to[size..], size);
    }

    /// <summary>
    /// Returns the size of the encoding and data of the first entry in <paramref name="at"/>, or 0 if the encoding is
    /// unknown.
    /// </summary>
    public static int SizeAt(ReadOnlySpan<byte> at)
    {
        byte encoding = at[0];
        if (encoding < Text6)
            return 1;
        if (encoding < Integer13)
            return 1 + (encoding & 0x3F);
        if (encoding < Text12)
            return 2;
        if (encoding < Text32)
            return 2 + ((encoding & 0x0F) << 8 | at[1]);
        return encoding switch
        {
            Text32 => 5 + (int)BinaryPrimitives.ReadUInt32LittleEndian(at[1..]),
            Integer16 => 3,
            Integer24 => 4,
            Integer32 => 5,
            Integer64 => 9,
            _ => 0,
        };
    }

    /// <summary>Returns the position after an entry and its back length.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int Skip(ReadOnlySpan<byte> bytes, int position)
    {
        if (IsShortText(bytes[position], out int length))
            return position + length + 2;
        if (bytes[position] < Text6)
            return position + 2;
        int size = SizeAt(bytes[position..]);
        return position + size + BackLengthSize(size);
    }

    /// <summary>Recognizes the usual entry: a string with one encoding byte and one byte of back length.</summary>
    public static bool IsShortText(byte encoding, out int length) =>
        // Tests Text6 <= encoding < Integer13 in one comparison: a negative length becomes a large uint.
        (uint)(length = encoding - Text6) < Integer13 - Text6;

    public static PackedElement Read(ReadOnlySpan<byte> at)
    {
        byte encoding = at[0];
        if (encoding < Text6)
            return new PackedElement(encoding);
        if (encoding < Integer13)
            return PackedElement.FromBytes(at.Slice(1, encoding & 0x3F));
        if (encoding < Text12)
            // The shifts by 19 sign-extend the 13-bit integer.
            return new PackedElement((((encoding & 0x1F) << 8 | at[1]) << 19) >> 19);
        if (encoding < Text32)
            return PackedElement.FromBytes(at.Slice(2, (encoding & 0x0F) << 8 | at[1]));
        return encoding switch
        {
            Text32 => PackedElement.FromBytes(at.Slice(5, (int)BinaryPrimitives.ReadUInt32LittleEndian(at[1..]))),
            Integer16 => new PackedElement(BinaryPrimitives.ReadInt16LittleEndian(at[1..])),
            Integer24 => new PackedElement((at[1] << 8 | at[2] << 16 | at[3] << 24) >> 8), // sign-extended
            Integer32 => new PackedElement(BinaryPrimitives.ReadInt32LittleEndian(at[1..])),
            _ => new PackedElement(BinaryPrimitives.ReadInt64LittleEndian(at[1..])),
        };
    }

    /// <summary>
    /// Reads the back length that ends before <paramref name="end"/>; -1 if it is malformed. It is read backwards, 7
    /// bits per byte, and a set high bit means that another byte precedes.
    /// </summary>
    public static int ReadBackLength(ReadOnlySpan<byte> bytes, int end)
    {
        long size = 0;
        for (int shift = 0; shift <= 28 && end > 0; shift += 7)
        {
            byte part = bytes[--end];
            size |= (long)(part & 127) << shift;
            if ((part & 128) == 0)
                return size <= int.MaxValue ? (int)size : -1;
        }
        return -1;
    }

    private static void WriteInteger(Span<byte> to, long value, int size)
    {
        switch (size)
        {
            case 1:
                to[0] = (byte)value;
                break;
            case 2:
                to[0] = (byte)(Integer13 | ((value >> 8) & 0x1F));
                to[1] = (byte)value;
                break;
            case 3:
                to[0] = Integer16;
                BinaryPrimitives.WriteInt16LittleEndian(to[1..], (short)value);
                break;
            case 4:
                to[0] = Integer24;
                BinaryPrimitives.WriteInt16LittleEndian(to[1..], (short)value);
                to[3] = (byte)(value >> 16);
                break;
            case 5:
                to[0] = Integer32;
                BinaryPrimitives.WriteInt32LittleEndian(to[1..], (int)value);
                break;
            default:
                to[0] = Integer64;
                BinaryPrimitives.WriteInt64LittleEndian(to[1..], value);
                break;
        }
    }

    private static void WriteText(Span<byte> to, ReadOnlySpan<byte> text)
    {
        if (text.Length < 64)
        {
            to[0] = (byte)(Text6 | text.Length);
            text.CopyTo(to[1..]);
        }
        else if (text.Length < 4096)
        {
            to[0] = (byte)(Text12 | text.Length >> 8);
            to[1] = (byte)text.Length;
            text.CopyTo(to[2..]);
        }
        else
        {
            to[0] = Text32;
            BinaryPrimitives.WriteInt32LittleEndian(to[1..], text.Length);
            text.CopyTo(to[5..]);
        }
    }

    private static void WriteBackLength(Span<byte> to, int size)
    {
        int width = BackLengthSize(size);
        for (int index = width - 1; index >= 0; index--)
        {
            to[index] = (byte)((size & 127) | (index == 0 ? 0 : 128));
            size >>= 7;
        }
    }
}
