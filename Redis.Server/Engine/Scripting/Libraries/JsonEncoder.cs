using System.Buffers;
using System.Text;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>Implements cjson.encode, compatible with Redis's lua-cjson 2.1.0.</summary>
internal sealed class JsonEncoder(LuaMachine machine, JsonOptions options)
{
    // The instructions that a script is charged for a number that TryFormatPlain rejects, and for escaped characters.
    private const int UnusualNumberCost = 50;
    private const int ControlCharacterCost = 12;
    private const int EscapeCost = 2;

    private static readonly SearchValues<byte> Escaped =
        SearchValues.Create([.. Enumerable.Range(0, 32).Select(control => (byte)control), .. "\"\\/\x7f"u8]);

    private readonly ResultBuffer _output = new(machine);

    public int Encode(LuaThread lua)
    {
        if (lua.Top != 1)
            throw LuaErrorException.Argument(1, "encode", "expected 1 argument");
        _output.Clear();
        Append(lua, depth: 0);

        // Count the work toward the script's instruction limit: one instruction per 16 bytes.
        machine.Charge(lua, _output.Length / 16);
        _output.MoveTo(lua);
        return 1;
    }

    private void Append(LuaThread lua, int depth)
    {
        machine.Spend(LuaArguments.ValueCost);
        switch (lua.TypeOf(-1))
        {
            case LuaType.String:
                AppendString(lua.Bytes(-1));
                break;
            case LuaType.Number:
                AppendNumber(lua.Number(-1));
                break;
            case LuaType.Boolean:
                _output.Write(lua.IsTrue(-1) ? "true"u8 : "false"u8);
                break;
            case LuaType.Table:
                AppendTable(lua, depth + 1);
                break;
            case LuaType.Nil:
                _output.Write("null"u8);
                break;

            // cjson.null
            case LuaType.LightUserData when lua.Pointer(-1) == 0:
                _output.Write("null"u8);
                break;
            default:
                throw Unsupported(lua.TypeName(-1), "type not supported");
        }
    }

    private static LuaErrorException Unsupported(string type, string reason) =>
        new($"Cannot serialise {type}: {reason}");

    private void AppendTable(LuaThread lua, int depth)
    {
        if (depth > LuaArguments.LimitDepth(machine, options.EncodeMaxDepth) || !lua.TryReserve(3))
            throw new LuaErrorException($"Cannot serialise, excessive nesting ({depth})");
        LuaArguments.ChargeTable(machine, lua, _output.Length);
        if (options.SupportsArrayMetatable && IsMarkedAsArray(lua))
        {
            long rawLength = lua.RawLength(-1);
            machine.CheckResult(rawLength); // a sparse table's length can far exceed its element count
            AppendArray(lua, depth, rawLength);
            return;
        }

        long length = ArrayLength(lua);
        if (length > 0)
            AppendArray(lua, depth, length);
        else
            AppendObject(lua, depth);
    }

    /// <summary>
    /// Whether the metatable of the table on top of the stack has __is_cjson_array, directly or through __index.
    /// </summary>
    private bool IsMarkedAsArray(LuaThread lua)
    {
        const int LongestChain = 100;
        int top = lua.Top;
        bool isMarked = false;
        bool hasTable = lua.TryPushMetatable(-1);
        for (int i = 0; hasTable && i < LongestChain && lua.TryReserve(3); i++)
        {
            if (lua.GetField(-1, "__is_cjson_array"u8) != LuaType.Nil)
            {
                isMarked = lua.IsTrue(-1);
                break;
            }

            machine.Spend(LuaArguments.ValueCost * 2);
            // The nil from GetField is still on the stack, so the table is at -2.
            hasTable = lua.TryPushMetatable(-2) && lua.GetField(-1, "__index"u8) == LuaType.Table;
        }

        lua.Top = top;
        return isMarked;
    }

    /// <summary>
    /// Returns the table's largest index, or -1 if it must be encoded as an object because a key is not a positive
    /// integer. An excessively sparse array yields -1 or an error, depending on the settings.
    /// </summary>
    private long ArrayLength(LuaThread lua)
    {
        double max = 0;
        long items = 0;
        lua.PushNil();
        while (lua.Next(-2))
        {
            double key = lua.TypeOf(-2) == LuaType.Number ? lua.Number(-2) : 0;
            lua.Pop();
            bool isPositiveInteger = key >= 1 && key == Math.Floor(key);
            if (!isPositiveInteger)
            {
                lua.Pop();
                return -1;
            }

            // lua-cjson keeps the maximum in a C int. A larger key overflows to a negative number, and the table is
            // then encoded as an object.
            if (key > max)
                max = key > int.MaxValue ? int.MinValue : key;
            items++;
        }

        bool isDenseEnough =
            options.SparseRatio <= 0 || max <= items * (double)options.SparseRatio || max <= options.SparseSafe;
        if (isDenseEnough)
            return (long)max;
        return options.SparseConvert ? -1 : throw Unsupported("table", "excessively sparse array");
    }

    private void AppendArray(LuaThread lua, int depth, long length)
    {
        _output.Write("["u8);
        for (long i = 1; i <= length; i++)
        {
            if (i > 1)
                _output.Write(","u8);
            lua.GetRaw(-1, i);
            Append(lua, depth);
            lua.Pop();
        }

        _output.Write("]"u8);
    }

    private void AppendObject(LuaThread lua, int depth)
    {
        _output.Write("{"u8);
        bool isFirst = true;
        lua.PushNil();
        while (lua.Next(-2))
        {
            if (!isFirst)
                _output.Write(","u8);
            isFirst = false;
            switch (lua.TypeOf(-2))
            {
                case LuaType.Number:
                    _output.Write("\""u8);
                    AppendNumber(lua.Number(-2));
                    _output.Write("\""u8);
                    break;
                case LuaType.String:
                    AppendString(lua.Bytes(-2));
                    break;
                default:
                    throw Unsupported(lua.TypeName(-2), "table key must be a number or string");
            }

            _output.Write(":"u8);
            Append(lua, depth);
            lua.Pop();
        }

        _output.Write("}"u8);
    }

    private void AppendNumber(double value)
    {
        Span<byte> plain = stackalloc byte[Numbers.MaxDoubleLength];
        if (FloatFormat.TryFormatPlain(value, options.NumberPrecision, plain, out int length))
        {
            _output.Write(plain[..length]);
            return;
        }

        machine.Spend(UnusualNumberCost);
        _output.Write(Encoding.ASCII.GetBytes(FormatUnusualNumber(value)));
    }

    private string FormatUnusualNumber(double value)
    {
        if (!double.IsFinite(value) && options.InvalidNumbers == InvalidNumberEncoding.Refused)
            throw Unsupported("number", "must not be NaN or Inf");
        if (!double.IsFinite(value) && options.InvalidNumbers == InvalidNumberEncoding.AsNull)
            return "null";
        return double.IsNaN(value) ? "nan" : LuaNumbers.Format(value, options.NumberPrecision);
    }

    private void AppendString(ReadOnlySpan<byte> text)
    {
        machine.Spend(text.Length / InstructionCost.CopiedBytesPerInstruction);
        _output.Write("\""u8);
        while (text.IndexOfAny(Escaped) is >= 0 and int plain)
        {
            machine.Spend(text[plain] < ' ' ? ControlCharacterCost : EscapeCost);
            _output.Write(text[..plain]);
            _output.Write(text[plain] switch
            {
                (byte)'"' => "\\\""u8,
                (byte)'\\' => "\\\\"u8,
                (byte)'/' => "\\/"u8,
                (byte)'\b' => "\\b"u8,
                (byte)'\t' => "\\t"u8,
                (byte)'\n' => "\\n"u8,
                (byte)'\f' => "\\f"u8,
                (byte)'\r' => "\\r"u8,
                byte other => Encoding.ASCII.GetBytes($"\\u{other:x4}"),
            });
            text = text[(plain + 1)..];
        }

        _output.Write(text);
        _output.Write("\""u8);
    }
}
