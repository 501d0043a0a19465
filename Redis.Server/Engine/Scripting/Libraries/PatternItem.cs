using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

internal enum PatternItemKind
{
    Accept,
    EndOfText,
    Open,
    Close,
    Position,
    BackReference,
    Balanced,
    Frontier,

    // A character class, alone or followed by ?, *, + or -.
    One,
    Optional,
    ZeroOrMore,
    OneOrMore,
    Lazy,
}

/// <summary>One item of a pattern, in the syntax of section 5.4.1 of the Lua 5.1 Reference Manual.</summary>
internal readonly ref struct PatternItem(PatternItemKind kind, int length, ReadOnlySpan<byte> operand = default)
{
    public PatternItemKind Kind { get; } = kind;

    /// <summary>The bytes that the item takes in the pattern.</summary>
    public int Length { get; } = length;

    /// <summary>The character class, the two delimiters of %b, or the digit of a back reference.</summary>
    public ReadOnlySpan<byte> Operand { get; } = operand;

    /// <summary>Parses the first item. A malformed item is an error only when a match reaches it.</summary>
    public static PatternItem Parse(ReadOnlySpan<byte> pattern) => pattern switch
    {
        [] => new(PatternItemKind.Accept, 0),
        [(byte)'$'] => new(PatternItemKind.EndOfText, 1),
        [(byte)'(', (byte)')', ..] => new(PatternItemKind.Position, 2),
        [(byte)'(', ..] => new(PatternItemKind.Open, 1),
        [(byte)')', ..] => new(PatternItemKind.Close, 1),
        [(byte)'%'] => throw new LuaErrorException("malformed pattern (ends with '%')"),
        [(byte)'%', >= (byte)'0' and <= (byte)'9', ..] => new(PatternItemKind.BackReference, 2, pattern[1..2]),
        [(byte)'%', (byte)'b', _, _, ..] => new(PatternItemKind.Balanced, 4, pattern[2..4]),
        [(byte)'%', (byte)'b', ..] => throw new LuaErrorException("unbalanced pattern"),
        [(byte)'%', (byte)'f', (byte)'[', ..] => Frontier(pattern.Slice(2, SetLength(pattern[2..]))),
        [(byte)'%', (byte)'f', ..] => throw new LuaErrorException("missing '[' after '%f' in pattern"),
        [(byte)'%', ..] => Repetition(pattern, 2),
        [(byte)'[', ..] => Repetition(pattern, SetLength(pattern)),
        _ => Repetition(pattern, 1),
    };

    /// <summary>Whether the item's character class contains a byte.</summary>
    public bool Contains(byte value) => Operand switch
    {
        [byte literal] => literal == value || literal == '.',
        [(byte)'%', byte name] => EscapeContains(name, (char)value),
        [_, (byte)'^', ..] => !SetContains(Operand[2..], value),
        _ => SetContains(Operand[1..], value),
    };

    private static PatternItem Frontier(ReadOnlySpan<byte> set) => new(PatternItemKind.Frontier, 2 + set.Length, set);

    private static PatternItem Repetition(ReadOnlySpan<byte> pattern, int classLength)
    {
        PatternItemKind kind = pattern[classLength..] switch
        {
            [(byte)'?', ..] => PatternItemKind.Optional,
            [(byte)'*', ..] => PatternItemKind.ZeroOrMore,
            [(byte)'+', ..] => PatternItemKind.OneOrMore,
            [(byte)'-', ..] => PatternItemKind.Lazy,
            _ => PatternItemKind.One,
        };
        return new PatternItem(kind, classLength + (kind == PatternItemKind.One ? 0 : 1), pattern[..classLength]);
    }

    /// <summary>A set ends at the first unescaped ']' that is not its first member.</summary>
    private static int SetLength(ReadOnlySpan<byte> pattern)
    {
        int first = pattern.StartsWith("[^"u8) ? 2 : 1;
        for (int at = first; at < pattern.Length; at += pattern[at] == '%' ? 2 : 1)
        {
            if (pattern[at] == ']' && at > first)
                return at + 1;
        }

        throw new LuaErrorException("malformed pattern (missing ']')");
    }

    /// <summary>Searches the members of a set, which are followed by its closing bracket.</summary>
    private static bool SetContains(ReadOnlySpan<byte> members, byte value)
    {
        bool isFound = false;
        while (!isFound && members.Length > 1)
        {
            (isFound, int length) = members switch
            {
                [(byte)'%', byte name, ..] => (EscapeContains(name, (char)value), 2),
                [byte low, (byte)'-', byte high, _, ..] => (low <= value && value <= high, 3),
                _ => (members[0] == value, 1),
            };
            members = members[length..];
        }

        return isFound;
    }

    /// <summary>The classes are those of the C locale. An upper-case name means the complement.</summary>
    private static bool EscapeContains(byte name, char value)
    {
        bool isComplement = name < 'a';
        return (char)name switch
        {
            'd' or 'D' => char.IsAsciiDigit(value) != isComplement,
            'x' or 'X' => char.IsAsciiHexDigit(value) != isComplement,
            'l' or 'L' => char.IsAsciiLetterLower(value) != isComplement,
            'u' or 'U' => char.IsAsciiLetterUpper(value) != isComplement,
            'a' or 'A' => char.IsAsciiLetter(value) != isComplement,
            'w' or 'W' => char.IsAsciiLetterOrDigit(value) != isComplement,
            'p' or 'P' => (value is >= '!' and <= '~' && !char.IsAsciiLetterOrDigit(value)) != isComplement,
            's' or 'S' => (value is ' ' or (>= '\t' and <= '\r')) != isComplement,
            'c' or 'C' => (value is < ' ' or '\x7f') != isComplement,
            'z' or 'Z' => (value is '\0') != isComplement,
            _ => name == value,
        };
    }
}
