namespace Redis.Server.Engine.Scripting.Language;

/// <summary>The kinds of Lua 5.1 token. Symbols and reserved words are distinguished by their text.</summary>
internal enum TokenKind : byte
{
    End,
    Name,
    Number,
    String,

    /// <summary>A reserved word, operator or punctuation mark.</summary>
    Symbol,
}

/// <summary>A token of Lua 5.1 source. Its strings are Latin-1, one char per byte.</summary>
/// <param name="Kind">The kind of token.</param>
/// <param name="Text">The source text, including the quotes of a string literal.</param>
/// <param name="Line">The line on which the token ends.</param>
/// <param name="Value">The unescaped value of a string literal.</param>
/// <param name="Number">The value of a number literal.</param>
internal readonly record struct LuaToken(TokenKind Kind, string Text, int Line, string Value = "", double Number = 0)
{
    public bool Is(string symbol) => Kind == TokenKind.Symbol && Text == symbol;
}

/// <summary>A syntax error in a script. The message has Lua 5.1's wording, chunk name and line number.</summary>
internal sealed class LuaSyntaxException(string message) : Exception(message);
