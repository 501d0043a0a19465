using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// The Lua library "struct" (struct.pack, struct.unpack, struct.size), compatible with the one in Redis, which is by
/// Roberto Ierusalimschy ("the C library").
/// </summary>
/// <remarks>
/// The options of a format are: b, h, l and iN for signed integers, in upper case and T for unsigned ones; f and d for
/// floats; x for a padding byte; s for a zero-terminated string; cN for N bytes, and c0 for a string of any length.
/// </remarks>
internal sealed class StructLibrary(LuaMachine machine, MathLibrary math)
{
    private const int MaxIntegerSize = 32;
    private const int DefaultMaxAlign = 8;

    private readonly ResultBuffer _output = new(machine);

    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
        [("pack", Pack), ("unpack", Unpack), ("size", Size)];

    /// <summary>Parses a format string one option at a time.</summary>
    private ref struct Format(LuaMachine machine, ReadOnlySpan<byte> text)
    {
        private readonly ReadOnlySpan<byte> _text = text;
        private int _position;
        private int _maxAlign = 1;

        public char Option { get; private set; }

        /// <summary>The bytes of the option's value; 0 if it has no value, or no fixed size.</summary>
        public int Size { get; private set; }

        public bool IsBigEndian { get; private set; }

        public bool MoveNext()
        {
            if (_position >= _text.Length || _text[_position] == 0)
                return false;
            machine.Spend(LuaArguments.ValueCost / 2);
            Option = (char)_text[_position++];
            Size = Option switch
            {
                'b' or 'B' or 'x' => 1,
                'h' or 'H' => 2,
                'l' or 'L' or 'T' or 'd' => 8,
                'f' => 4,
                'c' => ReadNumber(absent: 1),
                'i' or 'I' => ReadIntegerSize(),
                _ => 0,
            };
            return true;
        }

        /// <summary>
        /// Returns the alignment padding needed at <paramref name="position"/> before the current option's value.
        /// </summary>
        public readonly int Padding(long position)
        {
            if (Size == 0 || Option == 'c')
                return 0;
            int align = Math.Min(Size, _maxAlign);

            // The first mask gives the offset from the last boundary. The second makes the padding 0 at a boundary.
            return align > 1 ? (int)(align - (position & (align - 1))) & (align - 1) : 0;
        }

        /// <summary>Applies an option that consumes no value: a space, a byte order or an alignment.</summary>
        public void ApplySetting(string function)
        {
            switch (Option)
            {
                case ' ':
                    break;
                case '>':
                    IsBigEndian = true;
                    break;
                case '<':
                    IsBigEndian = false;
                    break;
                case '!':
                    int align = ReadNumber(absent: DefaultMaxAlign);
                    _maxAlign = int.IsPow2(align) ? align
                        : throw new LuaErrorException($"alignment {align} is not a power of 2");
                    break;
                default:
                    throw LuaErrorException.Argument(1, function, $"invalid format option '{Option}'");
            }
        }

        private int ReadIntegerSize()
        {
            int size = ReadNumber(absent: sizeof(int));
            return size <= MaxIntegerSize
                ? size : throw new LuaErrorException($"integral size {size} is larger than limit of {MaxIntegerSize}");
        }

        /// <summary>Reads the optional decimal number after an option.</summary>
        private int ReadNumber(int absent)
        {
            if (_position >= _text.Length || !char.IsAsciiDigit((char)_text[_position]))
                return absent;
            int value = 0;
            while (_position < _text.Length && char.IsAsciiDigit((char)_text[_position]))
            {
                machine.Spend(1);
                int digit = _text[_position++] - '0';
                if (value > (int.MaxValue - digit) / 10)
                    throw new LuaErrorException("integral size overflow");
                value = value * 10 + digit;
            }

            return value;
        }
    }

    private int Pack(LuaThread lua)
    {
        Format format = new(machine, LuaArguments.Text(lua, 1, "pack"));
        _output.Clear();
        lua.PushNil(); // a missing argument is reported as nil, as in the C library
        int argument = 2;
        while (format.MoveNext())
        {
            for (int padding = format.Padding(_output.Length); padding > 0; padding--)
                WriteZero();
            switch (format.Option)
            {
                case 'b' or 'B' or 'h' or 'H' or 'l' or 'L' or 'T' or 'i' or 'I':
                    double number = LuaArguments.Number(lua, argument++, "pack");
                    ulong bits = number < 0 ? (ulong)LuaNumbers.Truncate(number) : Unsigned(number);
                    WriteInteger(bits, format.Size, format.IsBigEndian);
                    break;
                case 'x':
                    WriteZero();
                    break;
                case 'f':
                    float single = (float)math.Canonical(LuaArguments.Number(lua, argument++, "pack"));
                    WriteInteger(BitConverter.SingleToUInt32Bits(single), 4, format.IsBigEndian);
                    break;
                case 'd':
                    double value = math.Canonical(LuaArguments.Number(lua, argument++, "pack"));
                    WriteInteger(BitConverter.DoubleToUInt64Bits(value), 8, format.IsBigEndian);
                    break;
                case 'c' or 's':
                    ReadOnlySpan<byte> text = LuaArguments.Text(lua, argument++, "pack");
                    int size = format.Size == 0 ? text.Length : format.Size;

                    // As in the C library, the error gives the number of the argument after the string.
                    if (text.Length < size)
                        throw LuaErrorException.Argument(argument, "pack", "string too short");
                    machine.Spend(size / InstructionCost.CopiedBytesPerInstruction);
                    _output.Write(text[..size]);
                    if (format.Option == 's')
                        WriteZero();
                    break;
                default:
                    format.ApplySetting("pack");
                    break;
            }
        }

        _output.MoveTo(lua);
        return 1;
    }

    private void WriteZero() => _output.Write("\0"u8);

    /// <summary>
    /// Casts to an unsigned 64-bit integer as C compilers for x86-64 do: NaN gives 2^63, and 2^64 or more gives 0.
    /// </summary>
    private static ulong Unsigned(double value)
    {
        const double TwoToThe64 = 18446744073709551616.0;
        if (double.IsNaN(value))
            return 1UL << 63;
        return value >= TwoToThe64 ? 0 : (ulong)value;
    }

    private void WriteInteger(ulong value, int size, bool isBigEndian)
    {
        Span<byte> bytes = stackalloc byte[size];
        for (int i = 0; i < size; i++)
        {
            int position = isBigEndian ? size - 1 - i : i;
            bytes[position] = i < sizeof(ulong) ? (byte)(value >> (8 * i)) : (byte)0;
        }
        _output.Write(bytes);
    }

    private int Unpack(LuaThread lua)
    {
        Format format = new(machine, LuaArguments.Text(lua, 1, "unpack"));
        ReadOnlySpan<byte> data = LuaArguments.Text(lua, 2, "unpack");
        long position = LuaArguments.Integer(lua, 3, "unpack", 1) - 1;
        if (position == -1)
            throw LuaErrorException.Argument(3, "unpack", "offset must be 1 or greater");
        if (position < 0)
            position = long.MaxValue / 2; // the C library's offset is unsigned, so it wraps to a huge value
        int results = 0;
        while (format.MoveNext())
        {
            position += format.Padding(position);
            int size = format.Size;
            ThrowIfTooShort(data, position, size);
            machine.Reserve(size); // memory, in case the result is a string
            if (!lua.TryReserve(2)) // stack slots, for this result and the final position
                throw new LuaErrorException("too many results");
            switch (format.Option)
            {
                case 'b' or 'B' or 'h' or 'H' or 'l' or 'L' or 'T' or 'i' or 'I':
                    lua.Push(ReadInteger(data.Slice((int)position, size), format.IsBigEndian,
                        isSigned: char.IsAsciiLetterLower(format.Option)));
                    results++;
                    break;
                case 'x':
                    break;
                case 'f':
                    lua.Push((double)BitConverter.UInt32BitsToSingle(
                        (uint)ReadBits(data.Slice((int)position, size), format.IsBigEndian)));
                    results++;
                    break;
                case 'd':
                    lua.Push(BitConverter.UInt64BitsToDouble(
                        ReadBits(data.Slice((int)position, size), format.IsBigEndian)));
                    results++;
                    break;
                case 'c' when size == 0:
                    // "c0" takes its length from the previous result, which the string then replaces.
                    if (results == 0 || !lua.TryNumber(-1, out double length))
                        throw new LuaErrorException("format 'c0' needs a previous size");
                    size = (int)length;
                    lua.Pop();
                    ThrowIfTooShort(data, position, size);
                    lua.Push(data.Slice((int)position, size));
                    break;
                case 'c':
                    lua.Push(data.Slice((int)position, size));
                    results++;
                    break;
                case 's':
                    int end = data[(int)position..].IndexOf((byte)0);
                    if (end < 0)
                        throw new LuaErrorException("unfinished string in data");
                    lua.Push(data.Slice((int)position, end));
                    size = end + 1;
                    results++;
                    break;
                default:
                    format.ApplySetting("unpack");
                    break;
            }

            position += size;
        }

        lua.Push((double)(position + 1));
        return results + 1;
    }

    private static void ThrowIfTooShort(ReadOnlySpan<byte> data, long position, int size)
    {
        if (size < 0 || size > data.Length || position > data.Length - size)
            throw LuaErrorException.Argument(2, "unpack", "data string too short");
    }

    private static ulong ReadBits(ReadOnlySpan<byte> bytes, bool isBigEndian)
    {
        ulong value = 0;
        for (int i = 0; i < bytes.Length; i++)
            value = value << 8 | bytes[isBigEndian ? i : bytes.Length - 1 - i];
        return value;
    }

    private static double ReadInteger(ReadOnlySpan<byte> bytes, bool isBigEndian, bool isSigned)
    {
        ulong value = ReadBits(bytes, isBigEndian);
        if (!isSigned)
            return value;
        int unused = Math.Max(64 - 8 * bytes.Length, 0);
        return (long)value << unused >> unused; // sign extension
    }

    private int Size(LuaThread lua)
    {
        Format format = new(machine, LuaArguments.Text(lua, 1, "size"));
        long position = 0;
        while (format.MoveNext())
        {
            position += format.Padding(position);
            if (format.Option == 's')
                throw LuaErrorException.Argument(1, "size", "option 's' has no fixed size");
            if (format.Option == 'c' && format.Size == 0)
                throw LuaErrorException.Argument(1, "size", "option 'c0' has no fixed size");
            if (!char.IsAsciiLetterOrDigit(format.Option))
                format.ApplySetting("size");
            position += format.Size;
        }

        lua.Push((double)position);
        return 1;
    }
}
