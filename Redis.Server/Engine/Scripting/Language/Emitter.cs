using System.Globalization;
using System.Text;

namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Builds the output when a Redis script is translated from Lua 5.1 to Lua 5.4. Every token stays on its original line,
/// so that errors report the script's line numbers. Text can also be inserted at an earlier position.
/// </summary>
internal sealed class Emitter
{
    private readonly StringBuilder _text = new();
    // Order is the negated sequence number, so that at one position the latest insertion sorts first.
    private readonly List<(int Position, int Order, string Text)> _inserts = [];
    private int _line = 1;

    public int Position => _text.Length;

    /// <summary>Advances the output to <paramref name="line"/> and returns the position of the next token.</summary>
    public int PositionOn(int line)
    {
        for (; _line < line; _line++)
            _text.Append('\n');
        return _text.Length;
    }

    /// <summary>Writes a source token on its original line.</summary>
    public void Write(string token, int line)
    {
        PositionOn(line);
        _text.Append(' ').Append(token);
    }

    /// <summary>Appends generated text to the current line.</summary>
    public void Append(string text) => _text.Append(text);

    /// <summary>Takes back the end of the current line, in which nothing may have been inserted.</summary>
    public void RemoveFrom(int position) => _text.Length = position;

    /// <summary>Inserts text at <paramref name="position"/>, before any text that was inserted there earlier.</summary>
    public void InsertAt(int position, string text) => _inserts.Add((position, -_inserts.Count, text));

    public override string ToString()
    {
        if (_inserts.Count == 0)
            return _text.ToString();
        _inserts.Sort();

        // Copy the ranges from a string, because a StringBuilder would walk its chunks to find each of them.
        string plain = _text.ToString();
        StringBuilder all = new(_text.Length + _inserts.Count * 16);
        int done = 0;
        foreach ((int position, int _, string text) in _inserts)
        {
            all.Append(plain, done, position - done).Append(' ').Append(text);
            done = position;
        }

        return all.Append(plain, done, plain.Length - done).ToString();
    }

    /// <summary>Formats a number as a Lua 5.4 float literal, because all Lua 5.1 numbers are floats.</summary>
    public static string Float(double value)
    {
        if (double.IsInfinity(value))
            return "1e999";
        string text = value.ToString("R", CultureInfo.InvariantCulture);
        return text.AsSpan().ContainsAny('.', 'E') ? text : text + ".0";
    }

    /// <summary>Formats a value as a single-line string literal.</summary>
    public static string Quote(string value)
    {
        StringBuilder text = new(value.Length + 2);
        text.Append('"');
        foreach (char c in value)
        {
            if (c is '"' or '\\')
                text.Append('\\').Append(c);
            else if (c is < ' ' or (char)127)
                text.Append(CultureInfo.InvariantCulture, $"\\{(int)c:D3}");
            else
                text.Append(c);
        }

        return text.Append('"').ToString();
    }
}
