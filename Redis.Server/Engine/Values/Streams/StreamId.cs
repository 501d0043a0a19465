using System.Buffers.Text;

namespace Redis.Server.Engine.Values;

/// <summary>The id of a stream entry: a time in milliseconds and a sequence number.</summary>
internal readonly record struct StreamId(ulong Milliseconds, ulong Sequence) : IComparable<StreamId>
{
    /// <summary>The maximum length of an id as text: two 20-digit numbers and a dash.</summary>
    public const int MaxLength = 41;

    /// <summary>0-0, which no entry has.</summary>
    public static StreamId Min => default;

    public static StreamId Max => new(ulong.MaxValue, ulong.MaxValue);

    public static bool operator <(StreamId left, StreamId right) =>
        left.Milliseconds < right.Milliseconds
            || (left.Milliseconds == right.Milliseconds && left.Sequence < right.Sequence);

    public static bool operator >(StreamId left, StreamId right) => right < left;

    public static bool operator <=(StreamId left, StreamId right) => !(right < left);

    public static bool operator >=(StreamId left, StreamId right) => !(left < right);

    /// <summary>
    /// Parses "milliseconds-sequence", or "milliseconds" with the given default sequence. The callers handle special
    /// ids (-, +, *, $) and exclusive bounds.
    /// </summary>
    public static bool TryParse(ReadOnlySpan<byte> text, ulong sequence, out StreamId id)
    {
        int dash = text.IndexOf((byte)'-');
        bool isRead = TryParse(dash < 0 ? text : text[..dash], out ulong milliseconds)
            && (dash < 0 || TryParse(text[(dash + 1)..], out sequence));
        id = isRead ? new StreamId(milliseconds, sequence) : default;
        return isRead;
    }

    public int CompareTo(StreamId other) =>
        this < other ? -1
        : other < this ? 1
        : 0;

    /// <summary>Gets the next id. Returns false at the maximum.</summary>
    public bool TryNext(out StreamId next)
    {
        next = Sequence < ulong.MaxValue
            ? this with { Sequence = Sequence + 1 } : new StreamId(unchecked(Milliseconds + 1), 0);
        return next != Min; // the maximum wraps around to 0-0
    }

    /// <summary>Gets the previous id. Returns false at 0-0.</summary>
    public bool TryPrevious(out StreamId previous)
    {
        previous = Sequence > 0 ? this with { Sequence = Sequence - 1 }
            : new StreamId(unchecked(Milliseconds - 1), ulong.MaxValue);
        return previous != Max; // test the result, because the out argument may alias this id
    }

    /// <summary>Writes the id as text and returns its length.</summary>
    public int Format(Span<byte> to)
    {
        Utf8Formatter.TryFormat(Milliseconds, to, out int length);
        to[length++] = (byte)'-';
        Utf8Formatter.TryFormat(Sequence, to[length..], out int rest);
        return length + rest;
    }

    public override string ToString() => $"{Milliseconds}-{Sequence}";

    /// <summary>Parses like strtoull, which Redis uses: leading spaces and a plus sign are allowed.</summary>
    private static bool TryParse(ReadOnlySpan<byte> digits, out ulong number)
    {
        if (digits is [<= (byte)' ', ..])
            digits = digits.TrimStart(" \t\n\v\f\r"u8);
        if (digits is [(byte)'+', not (byte)'+', ..])
            digits = digits[1..];
        return Utf8Parser.TryParse(digits, out number, out int consumed) && consumed == digits.Length;
    }
}
