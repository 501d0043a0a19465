using System.Buffers;
using System.Globalization;
using System.Text;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Implements cjson.decode: the grammar of RFC 8259, with the extensions in the Lua CJSON manual and the error messages
/// that Redis gives. Strings are bytes, and need not be UTF-8.
/// </summary>
internal sealed class JsonDecoder(LuaMachine machine, JsonOptions options)
{
    // The instructions that a script is charged depend on the GroupVersion:
    //
    //   Version              Whole text (Charge)     Parsed part (Charge)   Values, strings, numbers (Spend)
    //   before ScriptCosts   legacy rate             free                   free
    //   ScriptCosts          legacy rate             free                   charged
    //   from ActualWork      search rate (for NUL)   parse rate             charged
    private const int SearchedBytesPerInstruction = 256;
    private const int ParsedBytesPerInstruction = 5;
    private const int LegacyBytesPerInstruction = 4;

    // The instructions for each part of a string that ends at an escape or at the closing quote.
    private const int StringPartCost = 3;

    private static readonly SearchValues<byte> NumberCharacters =
        SearchValues.Create("+-.0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"u8);

    private readonly ResultBuffer _text = new(machine);

    public int Decode(LuaThread lua)
    {
        if (lua.Top != 1)
            throw LuaErrorException.Argument(1, "decode", "expected 1 argument");
        ReadOnlySpan<byte> json = LuaArguments.Text(lua, 1, "decode");
        if (json is [0, _, ..] or [_, 0, ..])
            throw new LuaErrorException("JSON parser does not support UTF-16 or UTF-32");

        int bytesPerInstruction = machine.ChargesActualWork ? SearchedBytesPerInstruction : LegacyBytesPerInstruction;
        machine.Charge(lua, json.Length / bytesPerInstruction);
        Parser parser = new(LuaToReply.TruncateAtNul(json), machine, lua, options, _text);
        try
        {
            parser.PushDocument();
        }
        finally
        {
            if (machine.ChargesActualWork)
                machine.Charge(lua, parser.Position / ParsedBytesPerInstruction);
        }

        return 1;
    }

    /// <summary>
    /// A recursive-descent parser. Each parameter <c>expected</c> is the text for the error "Expected … but found …".
    /// </summary>
    private ref struct Parser(ReadOnlySpan<byte> json, LuaMachine machine, LuaThread lua, JsonOptions options,
        ResultBuffer text)
    {
        private readonly int _length = json.Length;
        private ReadOnlySpan<byte> _rest = json;

        public readonly int Position => _length - _rest.Length;

        public void PushDocument()
        {
            PushValue(depth: 1);
            if (SkipSpaceAndPeek() != 0)
                throw Unexpected("the end");
        }

        private void PushValue(int depth)
        {
            machine.Spend(LuaArguments.ValueCost);
            char first = SkipSpaceAndPeek();
            if (first == '[')
                PushArray(depth);
            else if (first == '{')
                PushObject(depth);
            else if (first == '"')
                lua.Push(ReadString("value"));
            else if (TrySkip("true"u8) || TrySkip("false"u8))
                lua.Push(first == 't');
            else if (TrySkip("null"u8))
                lua.PushPointer(0); // cjson.null is a light userdata with a null pointer
            else if (PunctuationName(first) is null)
                lua.Push(ReadNumber("value"));
            else
                throw Unexpected("value");
        }

        private void BeginTable(int depth)
        {
            _rest = _rest[1..];
            if (depth > LuaArguments.LimitDepth(machine, options.DecodeMaxDepth) || !lua.TryReserve(3))
                throw new LuaErrorException($"Found too many nested data structures ({depth}) at character {Position}");
            lua.NewTable();
        }

        private void PushArray(int depth)
        {
            BeginTable(depth);
            if (options.MarksDecodedArrays)
            {
                lua.PushReference(options.ArrayMetatable);
                lua.SetMetatable(-2);
            }

            for (long index = 1; SkipSpaceAndPeek() != ']'; index++)
            {
                if (index > 1)
                    Skip(',', "comma or array end");
                PushValue(depth + 1);
                lua.SetRaw(-2, index);
            }

            _rest = _rest[1..];
        }

        private void PushObject(int depth)
        {
            BeginTable(depth);
            for (bool isFirst = true; SkipSpaceAndPeek() != '}'; isFirst = false)
            {
                if (!isFirst)
                    Skip(',', "comma or object end");
                if (SkipSpaceAndPeek() != '"')
                    throw Unexpected("object key string");

                lua.Push(ReadString("object key string"));
                Skip(':', "colon");
                PushValue(depth + 1);
                machine.SetEntry(lua);
            }

            _rest = _rest[1..];
        }

        private ReadOnlySpan<byte> ReadString(string expected)
        {
            text.Clear();
            _rest = _rest[1..];
            while (_rest.IndexOfAny((byte)'"', (byte)'\\') is >= 0 and int plain)
            {
                text.Write(_rest[..plain]);
                _rest = _rest[plain..];
                machine.Spend(StringPartCost);
                machine.Reserve(text.Length); // space in Lua's heap for the string so far, which is pushed later
                if (TrySkip("\""u8))
                    return text.Written;
                ReadEscape(expected);
            }

            throw Error(expected, "unexpected end of string", _length);
        }

        private void ReadEscape(string expected)
        {
            int start = Position;
            if (_rest.Length > 1 && "\"\\/bfnrt"u8.IndexOf(_rest[1]) is >= 0 and int letter)
            {
                text.Write("\"\\/\b\f\n\r\t"u8.Slice(letter, 1));
                _rest = _rest[2..];
                return;
            }

            if (!_rest.StartsWith("\\u"u8))
                throw Error(expected, "invalid escape code", start);
            if (!TryReadRune(out Rune rune))
                throw Error(expected, "invalid unicode escape code", start);

            Span<byte> utf8 = stackalloc byte[4];
            text.Write(utf8[..rune.EncodeToUtf8(utf8)]);
        }

        /// <summary>Reads one Unicode escape, or two that form a surrogate pair.</summary>
        private bool TryReadRune(out Rune rune)
        {
            rune = default;
            if (ReadCodeUnit() is not { } first)
                return false;

            if (Rune.TryCreate(first, out rune))
                return true;

            char second = ReadCodeUnit() ?? '\0';
            return Rune.TryCreate(first, second, out rune);
        }

        private char? ReadCodeUnit()
        {
            if (!TrySkip("\\u"u8) || _rest.Length < 4
                || !int.TryParse(_rest[..4], NumberStyles.AllowHexSpecifier, provider: null, out int unit))
            {
                return null;
            }

            _rest = _rest[4..];
            return (char)unit;
        }

        /// <summary>Reads the longest prefix that is a number, as C's strtod does.</summary>
        private double ReadNumber(string expected)
        {
            int end = _rest.IndexOfAnyExcept(NumberCharacters);
            ReadOnlySpan<byte> word = end >= 0 ? _rest[..end] : _rest;
            ReadOnlySpan<byte> magnitude = word.StartsWith((byte)'-') ? word[1..] : word;
            bool beginsAsJson = word is [(byte)'-' or (>= (byte)'0' and <= (byte)'9'), ..];
            bool hasLeadingZero = magnitude is [(byte)'0', >= (byte)'0' and <= (byte)'9', ..];
            bool isNotDecimal = Begins(magnitude, "0x"u8) || Begins(magnitude, "inf"u8) || Begins(magnitude, "nan"u8);
            bool isExtension = word.StartsWith((byte)'+') || hasLeadingZero || isNotDecimal;
            bool isAllowed = isExtension ? options.DecodeInvalidNumbers : beginsAsJson;
            if (!isAllowed)
                throw Error(expected, beginsAsJson ? "invalid number" : "invalid token", Position);

            for (; !word.IsEmpty; word = word[..^1])
            {
                machine.Spend(2 + word.Length);
                if (TryParse(word, out double value))
                {
                    _rest = _rest[word.Length..];
                    return value;
                }
            }

            throw Error(expected, "invalid number", Position);
        }

        /// <summary>Returns zero at the end.</summary>
        private char SkipSpaceAndPeek()
        {
            while (_rest is [(byte)' ' or (byte)'\t' or (byte)'\n' or (byte)'\r', ..])
                _rest = _rest[1..];
            return _rest.IsEmpty ? '\0' : (char)_rest[0];
        }

        private void Skip(char punctuation, string expected) =>
            _rest = SkipSpaceAndPeek() == punctuation ? _rest[1..] : throw Unexpected(expected);

        private bool TrySkip(ReadOnlySpan<byte> word)
        {
            bool isNext = _rest.StartsWith(word);
            if (isNext)
                _rest = _rest[word.Length..];

            return isNext;
        }

        /// <summary>
        /// Creates the error that names the unexpected next token. If that token is malformed, reading it throws its
        /// own error instead.
        /// </summary>
        private LuaErrorException Unexpected(string expected)
        {
            char first = SkipSpaceAndPeek();
            int start = Position;
            if (PunctuationName(first) is { } name)
                return Error(expected, name, start);
            if (TrySkip("true"u8) || TrySkip("false"u8) || TrySkip("null"u8))
                return Error(expected, first == 'n' ? "T_NULL" : "T_BOOLEAN", start);

            if (first == '"')
                ReadString(expected);
            else
                ReadNumber(expected);
            return Error(expected, first == '"' ? "T_STRING" : "T_NUMBER", start);
        }
    }

    private static LuaErrorException Error(string expected, string found, int position) =>
        new($"Expected {expected} but found {found} at character {position + 1}");

    private static string? PunctuationName(char character) => character switch
    {
        '{' => "T_OBJ_BEGIN",
        '}' => "T_OBJ_END",
        '[' => "T_ARR_BEGIN",
        ']' => "T_ARR_END",
        ':' => "T_COLON",
        ',' => "T_COMMA",
        '\0' => "T_END",
        _ => null,
    };

    private static bool Begins(ReadOnlySpan<byte> text, ReadOnlySpan<byte> prefix) =>
        text.Length >= prefix.Length && Ascii.EqualsIgnoreCase(text[..prefix.Length], prefix);

    private static bool TryParse(ReadOnlySpan<byte> text, out double value)
    {
        const NumberStyles Style = NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent |
            NumberStyles.AllowLeadingSign;

        // This is the fast path, for short numbers without an exponent, such as -12.5.
        if (Numbers.TryParseShortDecimal(text, out value))
            return true;

        // This is the result for "nan". Any other text that parses overwrites it.
        value = double.NaN;
        ReadOnlySpan<byte> digits = text[0] is (byte)'-' or (byte)'+' ? text[1..] : text;

        // .NET parses the other decimals, including 1e999 and 1e-999, which Numbers.TryParseDouble rejects.
        if (digits.Length > 0 && (char.IsAsciiDigit((char)digits[0]) || digits[0] == '.')
            && double.TryParse(text, Style, CultureInfo.InvariantCulture, out value))
        {
            return true;
        }

        // Numbers.TryParseDouble is needed for hexadecimal numbers, "inf" and "infinity". It rejects "nan".
        return Ascii.EqualsIgnoreCase(digits, "nan"u8) || Numbers.TryParseDouble(text, out value);
    }
}
