using System.Buffers;
using System.Globalization;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>The Lua 5.1 string functions that behave differently in Lua 5.4.</summary>
/// <remarks>The divisor in a charge is the number of bytes that count as one instruction.</remarks>
internal sealed class StringLibrary(LuaMachine machine)
{
    // The default of proto-max-bulk-len, which also limits the strings that commands produce.
    private const long MaxStringLength = 512L << 20;

    // The instructions that a script is charged for each capture that it receives.
    private const int CaptureCost = 5;

    private const int SpareStackSlots = 4;

    private readonly ResultBuffer _result = new(machine);

    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
        [("find", lua => Find(lua, isFind: true)), ("match", lua => Find(lua, isFind: false)), ("match_at", NextMatch),
            ("gsub", Substitute), ("rep", Repeat), ("unsigned", Unsigned)];

    private static readonly SearchValues<byte> Specials = SearchValues.Create("^$*+?.([%-"u8);

    /// <summary>Implements string.find and string.match.</summary>
    private int Find(LuaThread lua, bool isFind)
    {
        string name = isFind ? "find" : "match";
        ReadOnlySpan<byte> text = LuaArguments.Text(lua, 1, name), pattern = LuaArguments.Text(lua, 2, name);
        int firstStart = ToOffset(LuaArguments.Integer(lua, 3, name, absent: 1), text.Length);
        machine.Spend(pattern.Length / 32);

        // Search for a substring if the fourth argument ("plain") is set or the pattern has no special characters.
        if (isFind && (lua.IsTrue(4) || pattern.IndexOfAny(Specials) < 0))
            return FindPlain(lua, text, pattern, firstStart);

        PatternMatch match = new(machine, lua, text, pattern);
        bool isAnchored = pattern is [(byte)'^', ..];
        for (int start = firstStart; start <= text.Length; start++)
        {
            int end = match.MatchAt(start, patternStart: isAnchored ? 1 : 0);
            if (end >= 0)
            {
                int results = 0;
                if (isFind)
                {
                    lua.Push((double)(start + 1));
                    lua.Push((double)end);
                    results = 2;
                }

                return results + PushCaptures(lua, match, text, start, end, defaultsToWholeMatch: !isFind);
            }

            if (isAnchored || match.IsAborted)
                break;
        }

        return PushNil(lua);
    }

    /// <summary>A Lua position counts from 1, or from the end if negative. Lua 5.1 clamps it to the text.</summary>
    private static int ToOffset(long position, int length) =>
        (int)Math.Clamp(position < 0 ? length + position : position - 1, 0, length);

    private int FindPlain(LuaThread lua, ReadOnlySpan<byte> text, ReadOnlySpan<byte> wanted, int offset)
    {
        int at = IndexOfAndCharge(lua, text[offset..], wanted);
        if (at < 0)
            return PushNil(lua);
        long start = offset + at;
        lua.Push((double)(start + 1));
        lua.Push((double)(start + wanted.Length));
        return 2;
    }

    /// <summary>
    /// Finds a substring. From GroupVersion.ScriptCosts on, the script is charged for the bytes that are compared.
    /// Older log entries are charged for the whole text.
    /// </summary>
    private int IndexOfAndCharge(LuaThread lua, ReadOnlySpan<byte> text, ReadOnlySpan<byte> wanted)
    {
        const int MaxPrefix = 16;
        if (!machine.IsMetered)
        {
            machine.Charge(lua, text.Length / 16);
            return text.IndexOf(wanted);
        }

        // Search only for a short prefix, so that each longer comparison can be charged.
        ReadOnlySpan<byte> prefix = wanted[..Math.Min(wanted.Length, MaxPrefix)];
        for (int at = 0; at <= text.Length - wanted.Length; at++)
        {
            int skipped = text[at..].IndexOf(prefix);
            int searched = skipped < 0 ? text.Length - at : skipped;
            int bytesPerInstruction = prefix.Length > 1 ? 16 : 128;
            machine.Spend(searched / bytesPerInstruction);
            if (skipped < 0)
                break;
            at += skipped;
            int common = text[at..].CommonPrefixLength(wanted);
            if (common == wanted.Length)
                return at;
            machine.Spend(2 + common / 64);
        }

        return -1;
    }

    /// <summary>
    /// Implements Prelude.lua's helper match_at(text, pattern, from[, neverAnchored]). For the first match at or after
    /// "from", returns its start, its end, the matched text and the captures. If the pattern has no captures, the
    /// matched text is returned again in their place.
    /// </summary>
    private int NextMatch(LuaThread lua)
    {
        ReadOnlySpan<byte> text = LuaArguments.Text(lua, 1, "gsub"), pattern = LuaArguments.Text(lua, 2, "gsub");
        bool isAnchored = pattern is [(byte)'^', ..] && !lua.IsTrue(4);
        PatternMatch match = new(machine, lua, text, pattern);
        for (int start = (int)lua.Number(3) - 1; start <= text.Length; start++)
        {
            int end = match.MatchAt(start, patternStart: isAnchored ? 1 : 0);
            if (end >= 0)
            {
                lua.Push((double)(start + 1));
                lua.Push((double)end);
                machine.Reserve(end - start);
                lua.Push(text[start..end]);
                return 3 + PushCaptures(lua, match, text, start, end, defaultsToWholeMatch: true);
            }

            if (isAnchored || match.IsAborted)
                break;
        }

        return PushNil(lua);
    }

    /// <summary>Implements string.gsub with a string replacement.</summary>
    private int Substitute(LuaThread lua)
    {
        ReadOnlySpan<byte> text = LuaArguments.Text(lua, 1, "gsub"), pattern = LuaArguments.Text(lua, 2, "gsub");
        if (lua.TypeOf(3) is not (LuaType.String or LuaType.Number))
            throw LuaErrorException.Argument(3, "gsub", "string/function/table expected");
        ReadOnlySpan<byte> replacement = LuaArguments.Text(lua, 3, "gsub");
        long limit = LuaArguments.Integer(lua, 4, "gsub", absent: text.Length + 1L);
        bool isAnchored = pattern is [(byte)'^', ..];
        PatternMatch match = new(machine, lua, text, pattern);
        _result.Clear();
        machine.Spend(text.Length / 16);
        int start = 0;
        long count = 0;
        while (count < limit)
        {
            int end = match.MatchAt(start, patternStart: isAnchored ? 1 : 0);
            if (end >= 0)
            {
                count++;
                WriteReplacement(match, text, replacement, start, end);
            }

            // Continue after the match. If there is none, or it is empty, copy one byte to make progress.
            if (end > start)
                start = end;
            else if (start < text.Length)
                _result.Write(text.Slice(start++, 1));
            else
                break;
            if (isAnchored || match.IsAborted)
                break;
        }

        if (start < text.Length)
            _result.Write(text[start..]);
        _result.MoveTo(lua);
        lua.Push((double)count);
        return 2;
    }

    /// <summary>Appends the replacement for one match to the result, expanding %0 to %9.</summary>
    private void WriteReplacement(
        PatternMatch match, ReadOnlySpan<byte> text, ReadOnlySpan<byte> replacement, int start, int end)
    {
        machine.Spend(replacement.Length);
        for (int i = 0; i < replacement.Length; i++)
        {
            if (replacement[i] != '%')
            {
                _result.Write(replacement.Slice(i, 1));
                continue;
            }

            i++;
            if (i >= replacement.Length)
            {
                _result.Write("\0"u8); // after a final '%', Lua 5.1 copies the string's terminator
            }
            else if (!char.IsAsciiDigit((char)replacement[i]))
            {
                _result.Write(replacement.Slice(i, 1));
            }
            else if (replacement[i] == '0')
            {
                _result.Write(text[start..end]);
            }
            else
            {
                // A negative length means a position capture, "()", whose value is the position itself.
                (int from, int length) = match.Capture(replacement[i] - '1', start, end);
                if (length < 0)
                    _result.Write(System.Text.Encoding.ASCII.GetBytes(from.ToString(CultureInfo.InvariantCulture)));
                else
                    _result.Write(text.Slice(from, length));
            }

            if (_result.Length > MaxStringLength)
                throw new LuaErrorException("resulting string too large");
        }
    }

    private int Repeat(LuaThread lua)
    {
        ReadOnlySpan<byte> text = lua.Bytes(1);
        long count = LuaNumbers.Truncate(lua.Number(2));
        if (count <= 0 || text.IsEmpty)
        {
            lua.Push(""u8);
            return 1;
        }

        if (count > MaxStringLength / text.Length)
            throw new LuaErrorException("resulting string too large");
        int length = (int)(count * text.Length);
        machine.CheckResult(length);
        machine.Charge(lua, length / 16);
        machine.Reserve(length);
        byte[] result = BufferPool.Rent(length);
        text.CopyTo(result);
        // Each copy doubles the filled part.
        for (int at = text.Length; at < length; at *= 2)
            result.AsSpan(0, Math.Min(at, length - at)).CopyTo(result.AsSpan(at));
        lua.Push(result.AsSpan(0, length));
        BufferPool.Return(result);
        return 1;
    }

    /// <summary>Formats a negative number for %u, as an unsigned 64-bit integer.</summary>
    private static int Unsigned(LuaThread lua)
    {
        lua.Push(((ulong)LuaNumbers.Truncate(lua.Number(1))).ToString(CultureInfo.InvariantCulture));
        return 1;
    }

    /// <summary>Pushes a match's captures and returns their number. A position capture is pushed as a number.</summary>
    private int PushCaptures(LuaThread lua, PatternMatch match, ReadOnlySpan<byte> text, int start, int end,
        bool defaultsToWholeMatch)
    {
        int count = match.Count == 0 && defaultsToWholeMatch ? 1 : match.Count;
        lua.TryReserve(count + SpareStackSlots);
        for (int i = 0; i < count; i++)
        {
            (int from, int length) = match.Capture(i, start, end);
            machine.Reserve(length);
            machine.Spend(CaptureCost);
            if (length < 0)
                lua.Push((double)from);
            else
                lua.Push(text.Slice(from, length));
        }

        return count;
    }

    private static int PushNil(LuaThread lua)
    {
        lua.PushNil();
        return 1;
    }
}
