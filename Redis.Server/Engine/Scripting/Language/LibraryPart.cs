namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Reduces a Lua function library (FUNCTION LOAD) to the top-level code that one function needs. Every FCALL
/// re-executes the library's top-level code, so that library variables cannot make replicas diverge; this class makes
/// that cheaper. It removes only two kinds of statement: definitions that the function does not use, and registrations
/// of other functions. All other statements remain, so the function sees the same state as if the whole library had
/// run.
/// </summary>
/// <remarks>
/// For example, for the function "a":
/// <code>
/// local function f() return 1 end     kept, because a kept statement mentions f
/// local function g() return 2 end     removed
/// local x = f()                       kept, because a call may have any effect
/// redis.register_function("a", f)     kept
/// redis.register_function("b", g)     removed
/// </code>
/// Code is passed as a range of token indexes, in which "last" is inclusive and "end" is not.
/// </remarks>
internal sealed class LibraryPart
{
    private static readonly HashSet<string> StatementKeywords =
        ["local", "if", "while", "do", "for", "repeat", "function", "return", "break"];

    private readonly string _source;
    private readonly List<LuaToken> _tokens = [];
    private readonly List<int> _tokenEnds = []; // the offset just past each token
    private readonly Dictionary<int, int> _closings = []; // opening token index to closing token index
    private readonly List<Statement> _statements = [];

    private LibraryPart(string source)
    {
        _source = source;
        Lexer lexer = new(source, "");
        for (LuaToken token = lexer.Next(); token.Kind != TokenKind.End; token = lexer.Next())
        {
            _tokens.Add(token);
            _tokenEnds.Add(lexer.Position);
        }
    }

    /// <summary>
    /// Returns the source with unneeded statements replaced by spaces, which preserves line numbers. Returns null if
    /// nothing can be removed.
    /// </summary>
    /// <param name="source">The source of a loaded library, without the shebang line, decoded as Latin-1.</param>
    /// <param name="function">The name of the function to keep.</param>
    public static string? Extract(string source, string function)
    {
        LibraryPart part = new(source);
        part.SplitStatements();
        return part.ShadowsRedisTable() ? null : part.Without(part.Unneeded(function));
    }

    /// <summary>Splits the source into top-level statements, and pairs opening and closing tokens.</summary>
    private void SplitStatements()
    {
        Stack<int> open = new();
        int start = 0;
        for (int i = 0; i < _tokens.Count; i++)
        {
            LuaToken token = _tokens[i];
            // Lua needs no statement separator. Outside all brackets and blocks, a new statement begins where a name or
            // a statement keyword follows a complete expression.
            if (open.Count == 0 && i > start && EndsOperand(i - 1) && MayBeginStatement(token))
            {
                _statements.Add(Classify(start, i));
                start = i;
            }

            if (token.Kind != TokenKind.Symbol)
                continue;
            switch (token.Text)
            {
                case "do" when open.TryPeek(out int loop) && _tokens[loop].Text is "while" or "for":
                    open.Pop(); // "do" replaces the loop keyword as the token that "end" closes
                    open.Push(i);
                    break;
                case "(" or "{" or "[" or "function" or "if" or "while" or "for" or "repeat" or "do":
                    open.Push(i);
                    break;
                case ")" or "}" or "]" or "end" or "until":
                    _closings[open.Pop()] = i;
                    break;
            }
        }

        if (start < _tokens.Count)
            _statements.Add(Classify(start, _tokens.Count));
    }

    private static bool MayBeginStatement(in LuaToken token) =>
        token.Kind == TokenKind.Name || (token.Kind == TokenKind.Symbol && StatementKeywords.Contains(token.Text));

    private Statement Classify(int start, int end)
    {
        int last = end - 1;
        while (last > start && Is(last, ";"))
            last--;
        return new Statement(start, end, DefinedBy(start, last), RegisteredBy(start, last));
    }

    /// <summary>
    /// Returns the variable x if the statement only defines x or one of its fields. Returns null if the statement may
    /// have any other effect. The arguments are the indexes of its first and last token.
    /// </summary>
    private string? DefinedBy(int first, int last)
    {
        // local function x(…) … end
        if (Is(first, "local") && Is(first + 1, "function"))
            return ClosesAt(first + 1, last) ? _tokens[first + 2].Text : null;
        // local x, or local x = value
        if (Is(first, "local"))
        {
            bool hasNoValue = last == first + 1;
            bool onlyDefines = hasNoValue || (Is(first + 2, "=") && IsUnaliased(first + 3, last));
            return onlyDefines ? _tokens[first + 1].Text : null;
        }

        if (Is(first, "function"))
        {
            // function x(…) or function x.field(…), but no deeper name such as x.a.b
            bool hasShortName = Is(first + 2, "(") || Is(first + 4, "(");
            return hasShortName && ClosesAt(first, last) ? _tokens[first + 1].Text : null;
        }

        // x = value, or x.field = value
        bool isDefinition = (Is(first + 1, "=") && IsUnaliased(first + 2, last))
            || (Is(first + 1, ".") && Is(first + 3, "=") && IsCallFree(first + 4, last));
        return isDefinition ? _tokens[first].Text : null;
    }

    /// <summary>
    /// Returns the name of the function that the statement registers, or null if it may do anything else.
    /// </summary>
    private string? RegisteredBy(int first, int last)
    {
        if (last < first + 4 || !IsRedisTable(first) || !Is(first + 1, ".")
            || _tokens[first + 2].Text != "register_function")
        {
            return null;
        }
        // The call is either register_function("name", callback), or has one table argument, with or without
        // parentheses.
        int at = first + 3;
        if (Is(at, "(") && ClosesAt(at, last))
        {
            at++;
            last--;
            if (_tokens[at].Kind == TokenKind.String)
                return Is(at + 1, ",") && IsCallFree(at + 2, last) ? _tokens[at].Value : null;
        }

        return Is(at, "{") && ClosesAt(at, last) && IsCallFree(at, last) ? FunctionNameIn(at, last) : null;
    }

    /// <summary>Returns the "function_name" field of a table constructor if it is a single string literal.</summary>
    private string? FunctionNameIn(int first, int last)
    {
        string? name = null;
        for (int i = first + 1; i < last; i++)
        {
            if (Is(i, "["))
                return null; // a computed key could be "function_name"
            if (_tokens[i] is { Kind: TokenKind.Name, Text: "function_name" } && Is(i + 1, "="))
            {
                if (name is not null || _tokens[i + 2].Kind != TokenKind.String)
                    return null;
                bool endsField = Is(i + 3, ",") || Is(i + 3, ";") || Is(i + 3, "}");
                if (!endsField)
                    return null;

                name = _tokens[i + 2].Value;
            }

            i = _closings.GetValueOrDefault(i, i); // skip a nested bracket or block
        }

        return name;
    }

    /// <summary>
    /// Whether the expression yields a constant or a new object. If x were an alias of y, "x.field = value" would
    /// change y too, and could not be removed with x.
    /// </summary>
    private bool IsUnaliased(int first, int last)
    {
        if (Is(first, "function"))
            return ClosesAt(first, last);
        if (!IsCallFree(first, last))
            return false;
        if (Is(first, "{") && ClosesAt(first, last))
            return true;
        for (int i = first; i <= last; i++)
        {
            if (_tokens[i].Kind == TokenKind.Name || Is(i, "{"))
                return false;
        }

        return true;
    }

    /// <summary>Whether the expression is not empty, and calls nothing outside the bodies of functions.</summary>
    private bool IsCallFree(int first, int last)
    {
        for (int i = first; i <= last; i++)
        {
            if (Is(i, "function"))
            {
                i = _closings[i];
                continue;
            }

            // A call is an operand followed by "(", a table or a string. A colon is always a method call.
            bool mayCall = Is(i, "(") || Is(i, "{") || _tokens[i].Kind == TokenKind.String;
            if (Is(i, ":") || (mayCall && i > first && EndsOperand(i - 1)))
                return false;
        }

        return first <= last;
    }

    /// <summary>Whether a top-level variable shadows "redis" or "server", which defeats the analysis.</summary>
    private bool ShadowsRedisTable()
    {
        foreach (Statement statement in _statements)
        {
            if (statement.Defines is "redis" or "server")
                return true;
            if (!Is(statement.Start, "local") || Is(statement.Start + 1, "function"))
                continue;
            for (int i = statement.Start + 1; i < statement.End && !Is(i, "="); i++)
            {
                if (IsRedisTable(i))
                    return true;
            }
        }

        return false;
    }

    /// <summary>
    /// Returns the statements that can be removed. The function's registration and all statements with unknown effects
    /// are kept, and so is, transitively, every definition of a name that a kept statement mentions.
    /// </summary>
    private List<Statement> Unneeded(string function)
    {
        ILookup<string?, Statement> definitions =
            _statements.Where(statement => statement.Defines is not null).ToLookup(statement => statement.Defines);
        Stack<Statement> kept = new(_statements.Where(statement => IsAlwaysKept(statement, function)));
        HashSet<string> needed = [];
        while (kept.TryPop(out Statement statement))
        {
            for (int i = statement.Start; i < statement.End; i++)
            {
                if (_tokens[i].Kind != TokenKind.Name || !needed.Add(_tokens[i].Text))
                    continue;
                foreach (Statement definition in definitions[_tokens[i].Text])
                    kept.Push(definition);
            }
        }

        return [.. _statements.Where(statement => IsRemovable(statement, function, needed))];
    }

    private static bool IsAlwaysKept(Statement statement, string function)
    {
        if (statement.Registers is { } registered)
            return registered == function;
        return statement.Defines is null;
    }

    private static bool IsRemovable(Statement statement, string function, HashSet<string> neededNames)
    {
        if (statement.Registers is { } registered)
            return registered != function;
        return statement.Defines is { } variable && !neededNames.Contains(variable);
    }

    /// <summary>Returns the source with the statements blanked out, or null if there are none.</summary>
    private string? Without(List<Statement> statements)
    {
        if (statements.Count == 0)
            return null;

        char[] part = _source.ToCharArray();
        foreach (Statement statement in statements)
        {
            int endOfPrevious = statement.Start > 0 ? _tokenEnds[statement.Start - 1] : 0;
            for (int i = endOfPrevious; i < _tokenEnds[statement.End - 1]; i++)
            {
                if (part[i] is not ('\n' or '\r'))
                    part[i] = ' ';
            }
        }

        return new string(part);
    }

    private bool Is(int token, string symbol) => token < _tokens.Count && _tokens[token].Is(symbol);

    private bool IsRedisTable(int token) => _tokens[token] is { Kind: TokenKind.Name, Text: "redis" or "server" };

    private bool ClosesAt(int opening, int closing) => _closings.GetValueOrDefault(opening, -1) == closing;

    /// <summary>Whether the token can be the last one of an expression or a statement.</summary>
    private bool EndsOperand(int token) => _tokens[token].Kind != TokenKind.Symbol
        || _tokens[token].Text is ")" or "}" or "]" or "end" or "nil" or "true" or "false" or "..." or ";" or "break";

    /// <summary>A top-level statement.</summary>
    /// <param name="Start">The index of its first token.</param>
    /// <param name="End">The index just past its last token.</param>
    /// <param name="Defines">The variable that it defines, or null if it may have other effects.</param>
    /// <param name="Registers">The function that it registers, if that is its only effect.</param>
    private readonly record struct Statement(int Start, int End, string? Defines, string? Registers);
}
