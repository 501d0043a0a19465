namespace Redis.Server.Engine.Scripting.Language;

/// <summary>Reads tokens with one token of lookahead, and creates Lua 5.1's parser errors.</summary>
internal sealed class TokenReader
{
    private const int MaxDepth = 200;

    private readonly Lexer _lexer;
    private LuaToken? _ahead;
    private int _depth;

    public TokenReader(Lexer lexer)
    {
        _lexer = lexer;
        Current = lexer.Next();
    }

    public LuaToken Current { get; private set; }

    /// <summary>The line of the previous token.</summary>
    public int LastLine { get; private set; } = 1;

    public LuaToken PeekNext() => _ahead ??= _lexer.Next();

    public void Advance()
    {
        LastLine = Current.Line;
        Current = _ahead ?? _lexer.Next();
        _ahead = null;
    }

    /// <summary>Enters a nested construct, and enforces Lua's limit on syntax levels.</summary>
    public void Enter()
    {
        if (++_depth > MaxDepth)
            throw _lexer.Error("chunk has too many syntax levels", null);
    }

    public void Leave() => _depth--;

    public LuaSyntaxException Error(string message) => _lexer.Error(message, Current.Text);

    public LuaSyntaxException Expected(string symbol) => Error($"'{symbol}' expected");
}
