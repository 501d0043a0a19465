using System.Buffers.Binary;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// The cmsgpack library, compatible with Redis's lua-cmsgpack 0.4.0. The hexadecimal constants are the format bytes of
/// the MessagePack specification.
/// </summary>
internal sealed class MessagePackLibrary(LuaMachine machine, MathLibrary math)
{
    private const int MaxPackDepth = 16;
    private const int MaxUnpackDepth = 1000;
    private const int ResultBytesPerInstruction = 16;

    private readonly ResultBuffer _output = new(machine);

    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
        [("pack", Pack), ("unpack", lua => Unpack(lua, "unpack", limit: int.MaxValue, offset: 0, isAll: true)),
            ("unpack_one", UnpackOne), ("unpack_limit", UnpackLimit)];

    private int Pack(LuaThread lua)
    {
        int count = lua.Top;
        if (count == 0)
            throw LuaErrorException.Argument(0, "pack", "MessagePack pack needs input.");
        lua.TryReserve(4);
        _output.Clear();
        for (int i = 1; i <= count; i++)
        {
            lua.PushCopy(i);
            Append(lua, depth: 0);
            lua.Pop();
        }

        machine.Charge(lua, _output.Length / ResultBytesPerInstruction);
        _output.MoveTo(lua);
        return 1;
    }

    private void Append(LuaThread lua, int depth)
    {
        machine.Spend(LuaArguments.ValueCost);
        switch (lua.TypeOf(-1))
        {
            case LuaType.String:
                AppendText(lua.Bytes(-1));
                break;
            case LuaType.Boolean:
                WriteByte(lua.IsTrue(-1) ? 0xC3 : 0xC2);
                break;
            case LuaType.Number:
                AppendNumber(lua.Number(-1));
                break;
            case LuaType.Table when depth < MaxPackDepth:
                AppendTable(lua, depth);
                break;
            default:
                WriteByte(0xC0); // nil, also for unsupported types and for tables that are nested too deeply
                break;
        }
    }

    private void WriteByte(int value) => _output.Write([(byte)value]);

    /// <summary>
    /// Writes a format byte, followed by the low <paramref name="bytes"/> bytes of a value, big-endian.
    /// </summary>
    private void WriteHeader(int kind, long value, int bytes)
    {
        Span<byte> head = stackalloc byte[9];
        head[0] = (byte)kind;
        for (int i = bytes; i > 0; i--, value >>= 8)
            head[i] = (byte)value;
        _output.Write(head[..(bytes + 1)]);
    }

    private void AppendText(ReadOnlySpan<byte> text)
    {
        machine.Spend(text.Length / InstructionCost.CopiedBytesPerInstruction);
        if (text.Length < 32)
            WriteByte(0xA0 | text.Length);
        else if (text.Length <= 0xFF)
            WriteHeader(0xD9, text.Length, bytes: 1);
        else if (text.Length <= 0xFFFF)
            WriteHeader(0xDA, text.Length, bytes: 2);
        else
            WriteHeader(0xDB, text.Length, bytes: 4);
        _output.Write(text);
    }

    private void AppendNumber(double value)
    {
        // A whole number within the range of long is encoded as an integer.
        if (value >= -9223372036854775808.0 && value < 9223372036854775808.0 && value == Math.Floor(value))
        {
            AppendInteger((long)value);
            return;
        }

        float single = (float)value;
        if (single == value)
            WriteHeader(0xCA, BitConverter.SingleToInt32Bits(single), bytes: 4);
        else
            WriteHeader(0xCB, BitConverter.DoubleToInt64Bits(math.Canonical(value)), bytes: 8);
    }

    private void AppendInteger(long value)
    {
        switch (value)
        {
            case >= 0 and <= 127:
                WriteByte((int)value);
                break;
            case >= 0 and <= 0xFF:
                WriteHeader(0xCC, value, bytes: 1);
                break;
            case >= 0 and <= 0xFFFF:
                WriteHeader(0xCD, value, bytes: 2);
                break;
            case >= 0 and <= 0xFFFFFFFF:
                WriteHeader(0xCE, value, bytes: 4);
                break;
            case >= 0:
                WriteHeader(0xCF, value, bytes: 8);
                break;
            case >= -32:
                WriteByte((int)value);
                break;
            case >= sbyte.MinValue:
                WriteHeader(0xD0, value, bytes: 1);
                break;
            case >= short.MinValue:
                WriteHeader(0xD1, value, bytes: 2);
                break;
            case >= int.MinValue:
                WriteHeader(0xD2, value, bytes: 4);
                break;
            default:
                WriteHeader(0xD3, value, bytes: 8);
                break;
        }
    }

    private void AppendTable(LuaThread lua, int depth)
    {
        lua.TryReserve(4);
        LuaArguments.ChargeTable(machine, lua, _output.Length);

        // A table is an array if its keys are exactly 1 to count.
        bool isArray = true;
        double max = 0;
        int count = 0;
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.Pop();
            double key = lua.TypeOf(-1) == LuaType.Number ? lua.Number(-1) : 0;
            isArray &= key > 0 && key == Math.Floor(key);
            max = Math.Max(max, key);
            count++;
        }

        if (isArray && max == count)
            AppendArray(lua, depth, count);
        else
            AppendMap(lua, depth, count);
    }

    private void AppendArray(LuaThread lua, int depth, int count)
    {
        if (count <= 15)
            WriteByte(0x90 | count);
        else if (count <= 0xFFFF)
            WriteHeader(0xDC, count, bytes: 2);
        else
            WriteHeader(0xDD, count, bytes: 4);
        for (int i = 1; i <= count; i++)
        {
            lua.GetRaw(-1, i);
            Append(lua, depth + 1);
            lua.Pop();
        }
    }

    private void AppendMap(LuaThread lua, int depth, int count)
    {
        if (count <= 15)
            WriteByte(0x80 | count);
        else if (count <= 0xFFFF)
            WriteHeader(0xDE, count, bytes: 2);
        else
            WriteHeader(0xDF, count, bytes: 4);
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.PushCopy(-2);
            Append(lua, depth + 1);
            lua.Pop();
            Append(lua, depth + 1);
            lua.Pop();
        }
    }

    private int UnpackOne(LuaThread lua)
    {
        long offset = LuaArguments.Integer(lua, 2, "unpack_one", absent: 0);
        return Unpack(lua, "unpack_one", limit: 1, offset, isAll: false);
    }

    private int UnpackLimit(LuaThread lua)
    {
        long limit = LuaNumbers.Truncate(LuaArguments.Number(lua, 2, "unpack_limit"));
        long offset = LuaArguments.Integer(lua, 3, "unpack_limit", absent: 0);
        return Unpack(lua, "unpack_limit", limit, offset, isAll: limit == 0 && offset == 0);
    }

    /// <summary>
    /// Decodes values from <paramref name="offset"/> on, and returns the number of Lua results. If
    /// <paramref name="isAll"/> is true, every value is decoded and returned. Otherwise the results are the next offset
    /// (-1 at the end of the input), followed by at most <paramref name="limit"/> values.
    /// </summary>
    private int Unpack(LuaThread lua, string function, long limit, long offset, bool isAll)
    {
        ReadOnlySpan<byte> data = LuaArguments.Text(lua, 1, function);
        lua.Top = 1;

        // The message gives the input's length as the limit, as that of lua-cmsgpack does.
        if (offset < 0 || limit < 0)
            throw new LuaErrorException($"Invalid request to unpack with offset of {offset} and limit of {data.Length}.");
        if (offset > data.Length)
            throw new LuaErrorException($"Start offset {offset} greater than input length {data.Length}.");

        // From GroupVersion.ScriptCosts on, PushNext charges for each decoded value instead.
        machine.Charge(lua, machine.IsMetered ? 0 : data.Length / 4);
        int position = (int)offset, count = 0;
        for (; position < data.Length && (isAll || count < limit); count++)
        {
            if (!lua.TryReserve(4))
                throw new LuaErrorException("Too many results to unpack");
            PushNext(lua, data, ref position, depth: 0);
        }

        if (isAll)
            return count;
        lua.Push(position < data.Length ? (double)position : -1.0);
        lua.Insert(2); // between the input and the decoded values
        return count + 1;
    }

    private void PushNext(LuaThread lua, ReadOnlySpan<byte> data, ref int position, int depth)
    {
        machine.Spend(LuaArguments.ValueCost);
        int kind = Take(data, ref position, 1)[0];
        switch (kind)
        {
            case <= 0x7F: // positive fixint
                lua.Push((double)kind);
                break;
            case >= 0xE0: // negative fixint
                lua.Push((double)(sbyte)kind);
                break;
            case <= 0x8F: // fixmap
                PushMap(lua, data, ref position, kind & 15, depth);
                break;
            case <= 0x9F: // fixarray
                PushArray(lua, data, ref position, kind & 15, depth);
                break;
            case <= 0xBF: // fixstr
                lua.Push(Take(data, ref position, kind & 31));
                break;
            case 0xC0:
                lua.PushNil();
                break;
            case 0xC2 or 0xC3:
                lua.Push(kind == 0xC3);
                break;
            case 0xCA:
                lua.Push((double)BinaryPrimitives.ReadSingleBigEndian(Take(data, ref position, 4)));
                break;
            case 0xCB:
                lua.Push(BinaryPrimitives.ReadDoubleBigEndian(Take(data, ref position, 8)));
                break;
            case >= 0xCC and <= 0xCF: // uint 8 to 64
                // Lua 5.1's integer type is signed, so a uint64 above 2^63 - 1 becomes negative.
                lua.Push((double)(long)ReadUnsigned(data, ref position, 1 << (kind - 0xCC)));
                break;
            case >= 0xD0 and <= 0xD3: // int 8 to 64; the two shifts extend the sign
                int bits = 8 << (kind - 0xD0);
                lua.Push((double)((long)ReadUnsigned(data, ref position, bits / 8) << (64 - bits) >> (64 - bits)));
                break;
            case 0xD9 or 0xDA or 0xDB:
                PushText(lua, data, ref position, lengthBytes: 1 << (kind - 0xD9));
                break;
            case 0xDC or 0xDD:
                PushArray(lua, data, ref position, (long)ReadUnsigned(data, ref position, kind == 0xDC ? 2 : 4), depth);
                break;
            case 0xDE or 0xDF:
                PushMap(lua, data, ref position, (long)ReadUnsigned(data, ref position, kind == 0xDE ? 2 : 4), depth);
                break;
            default:
                throw new LuaErrorException("Bad data format in input.");
        }
    }

    private static ReadOnlySpan<byte> Take(ReadOnlySpan<byte> data, ref int position, long length)
    {
        if (length > data.Length - position)
            throw new LuaErrorException("Missing bytes in input.");
        ReadOnlySpan<byte> taken = data.Slice(position, (int)length);
        position += (int)length;
        return taken;
    }

    private static ulong ReadUnsigned(ReadOnlySpan<byte> data, ref int position, int bytes)
    {
        ulong value = 0;
        foreach (byte b in Take(data, ref position, bytes))
            value = value << 8 | b;
        return value;
    }

    private void PushText(LuaThread lua, ReadOnlySpan<byte> data, ref int position, int lengthBytes)
    {
        long length = (long)ReadUnsigned(data, ref position, lengthBytes);
        ReadOnlySpan<byte> text = Take(data, ref position, length);
        machine.Reserve(text.Length);
        lua.Push(text);
    }

    private static void BeginNestedTable(LuaThread lua, int depth)
    {
        if (depth > MaxUnpackDepth || !lua.TryReserve(4))
            throw new LuaErrorException("Bad data format in input.");
        lua.NewTable();
    }

    private void PushArray(LuaThread lua, ReadOnlySpan<byte> data, ref int position, long count, int depth)
    {
        BeginNestedTable(lua, depth);
        for (long i = 1; i <= count; i++)
        {
            PushNext(lua, data, ref position, depth + 1);
            lua.SetRaw(-2, i);
        }
    }

    private void PushMap(LuaThread lua, ReadOnlySpan<byte> data, ref int position, long count, int depth)
    {
        BeginNestedTable(lua, depth);
        for (long i = 0; i < count; i++)
        {
            PushNext(lua, data, ref position, depth + 1);
            bool isNaN = lua.TypeOf(-1) == LuaType.Number && double.IsNaN(lua.Number(-1));
            if (lua.TypeOf(-1) == LuaType.Nil || isNaN)
                throw new LuaErrorException("Bad data format in input.");
            PushNext(lua, data, ref position, depth + 1);
            machine.SetEntry(lua);
        }
    }
}
