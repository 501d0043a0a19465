using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting;

/// <summary>Converts a script's return value to a RESP reply, as Redis does (luaReplyToRedisReply).</summary>
/// <param name="lua">The script's stack.</param>
/// <param name="reply">The writer for the client's reply, in the client's RESP version.</param>
/// <param name="version">The RESP version that the script selected with redis.setresp.</param>
/// <param name="limitsWork">Whether <see cref="MaxWork"/> holds.</param>
internal ref struct LuaToReply(LuaThread lua, RespWriter reply, int version, bool limitsWork)
{
    private const int MaxDepth = 2000;

    // Limits how often MaxDepth may be hit. Without this limit, a table with two references to itself would be written
    // 2^2000 times.
    private const int MaxDepthErrors = 10_000;
    private const int MaxReplyLength = 512 << 20;

    // A few tables that refer to each other can make a huge reply. Not every node converts the reply, so that work
    // cannot be charged to the script. The conversion has this separate limit, also in instructions.
    private const long MaxWork = 250_000_000;
    private const int ValueCost = 3;
    private const int TableCost = 40;
    private const int SlotsPerInstruction = 2; // iterating over a table also passes its empty slots

    // The writer's length before this reply.
    private readonly int _start = reply.Length;

    private int _depthErrors;
    private long _work;

    private readonly bool ExceedsLimits =>
        _depthErrors > MaxDepthErrors || reply.Length - _start > MaxReplyLength || (limitsWork && _work > MaxWork);

    /// <summary>Writes the value on top of the stack and pops it.</summary>
    public void Write()
    {
        WriteAndPop(depth: 0);
        if (reply.IsDropped || !ExceedsLimits)
            return;
        reply.Truncate(_start);
        reply.Error("ERR the reply of the script contains itself or is too large"u8);
    }

    private void WriteAndPop(int depth)
    {
        if (reply.IsDropped || ExceedsLimits) // the writer drops a reply that is too long for it
        {
            lua.Pop();
            return;
        }

        if (depth > MaxDepth || !lua.TryReserve(4))
        {
            _depthErrors++;
            reply.Error("ERR reached lua stack limit"u8);
            lua.Pop();
            return;
        }

        _work += lua.TypeOf(-1) == LuaType.Table ? TableCost : ValueCost;
        switch (lua.TypeOf(-1))
        {
            case LuaType.String:
                reply.BulkString(lua.Bytes(-1));
                break;
            case LuaType.Number:
                reply.Integer(Libraries.LuaNumbers.Truncate(lua.Number(-1)));
                break;
            case LuaType.Boolean when version >= 3:
                reply.Boolean(lua.IsTrue(-1));
                break;
            case LuaType.Boolean when lua.IsTrue(-1):
                reply.Integer(1);
                break;
            case LuaType.Table:
                WriteTable(depth + 1);
                break;
            default:
                reply.Null();
                break;
        }

        lua.Pop();
    }

    /// <summary>Writes the table on top of the stack without popping it.</summary>
    private void WriteTable(int depth)
    {
        if (!TryWriteSpecial(depth))
            WriteArray(depth);
    }

    /// <summary>Writes the table if it has a special field (err, ok, double, …).</summary>
    private bool TryWriteSpecial(int depth)
    {
        if (TryPushField("err"u8, LuaType.String))
            WriteError();
        else if (TryPushField("ok"u8, LuaType.String))
            reply.SimpleString(WithoutLineEnds(TruncateAtNul(lua.Bytes(-1))));
        else if (TryPushField("double"u8, LuaType.Number))
            WriteDouble(lua.Number(-1));
        else if (TryPushField("map"u8, LuaType.Table))
            WriteMap(depth);
        else if (TryPushField("set"u8, LuaType.Table))
            WriteSet(depth);
        else if (TryPushField("big_number"u8, LuaType.String))
            reply.BigNumber(WithoutLineEnds(lua.Bytes(-1)));
        else
            return TryPushField("verbatim_string"u8, LuaType.Table) && TryWriteVerbatimAndPop();

        lua.Pop(); // the field
        return true;
    }

    /// <summary>
    /// Writes the string on top of the stack as an error. The table's field ignore_error_stats_update marks an error
    /// that a command raised. Such an error is already in the error statistics, so it is not counted again.
    /// </summary>
    private void WriteError()
    {
        bool isCounted = lua.GetField(-2, "ignore_error_stats_update"u8) == LuaType.Boolean && lua.IsTrue(-1);
        lua.Pop();
        if (isCounted)
            reply.RepeatError(TruncateAtNul(lua.Bytes(-1)));
        else
            reply.Error(TruncateAtNul(lua.Bytes(-1)));
    }

    /// <summary>Truncates the text at its first NUL byte, as Redis's C code does.</summary>
    public static ReadOnlySpan<byte> TruncateAtNul(ReadOnlySpan<byte> text) =>
        text.IndexOf((byte)0) is >= 0 and int end ? text[..end] : text;

    /// <summary>
    /// Looks up a field in the table that is on top of the stack. Pushes the field if it has the given type.
    /// </summary>
    private bool TryPushField(ReadOnlySpan<byte> name, LuaType type)
    {
        if (lua.GetField(-1, name) == type)
            return true;
        lua.Pop();
        return false;
    }

    private static ReadOnlySpan<byte> WithoutLineEnds(ReadOnlySpan<byte> text)
    {
        if (text.IndexOfAny((byte)'\r', (byte)'\n') < 0)
            return text;
        byte[] line = text.ToArray();
        line.AsSpan().Replace((byte)'\r', (byte)' ');
        line.AsSpan().Replace((byte)'\n', (byte)' ');
        return line;
    }

    private void WriteArray(int depth)
    {
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        while (lua.GetRaw(-1, count + 1) != LuaType.Nil)
        {
            WriteAndPop(depth);
            count++;
        }

        lua.Pop();
        reply.EndDeferred(headerOffset, '*', count);
    }

    private void WriteMap(int depth)
    {
        _work += lua.Capacity(-1) / SlotsPerInstruction;
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.PushCopy(-2); // Next needs the key to stay
            WriteAndPop(depth); // the key
            WriteAndPop(depth); // the value
            count++;
        }

        reply.EndDeferred(headerOffset, '%', count);
    }

    private void WriteSet(int depth)
    {
        _work += lua.Capacity(-1) / SlotsPerInstruction;
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.Pop(); // the members are the keys, so drop the value
            lua.PushCopy(-1);
            WriteAndPop(depth);
            count++;
        }

        reply.EndDeferred(headerOffset, '~', count);
    }

    /// <summary>
    /// Writes the table on top of the stack as a verbatim string. Returns false if it lacks the "format" or "string"
    /// field.
    /// </summary>
    private bool TryWriteVerbatimAndPop()
    {
        LuaType formatType = lua.GetField(-1, "format"u8);
        LuaType textType = lua.GetField(-2, "string"u8);
        bool hasBoth = formatType == LuaType.String && textType == LuaType.String;
        if (hasBoth)
        {
            Span<byte> format = stackalloc byte[3];
            format.Fill((byte)' ');
            ReadOnlySpan<byte> given = lua.Bytes(-2);
            given[..Math.Min(3, given.Length)].CopyTo(format);
            reply.VerbatimString(format, lua.Bytes(-1));
        }

        lua.Pop(3); // both fields and their table
        return hasBoth;
    }

    /// <summary>Writes a double. Redis 7.0 prints NaN with its sign, which is usually negative on x86.</summary>
    private void WriteDouble(double value)
    {
        if (double.IsNaN(value) && reply.UsesRedis70Format)
            reply.DoubleText("-nan"u8);
        else
            reply.Double(value);
    }
}
