using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Translates Lua 5.1 expressions to Lua 5.4. Number literals and the result of '#' become floats, because Lua 5.1 has
/// no integers. Operands of '..' are wrapped in a function that formats numbers as Lua 5.1 does. The operators '%' and
/// '^' become function calls, and names that Lua 5.4 reserves are renamed. An operand is written before its operator
/// is known, so it keeps its start in the output, where a call can be inserted later.
/// </summary>
/// <param name="tokens">The source. Each Parse method consumes tokens and writes their translation at once.</param>
/// <param name="statements">Translates the bodies of function expressions.</param>
/// <param name="isPortable">
/// Whether '^' becomes a call to this server's own power function. If false, it stays an operator and uses the C
/// library.
/// </param>
/// <param name="version">The group version whose rules apply.</param>
internal sealed class Expressions(TokenReader tokens, Translator statements, bool isPortable, int version)
{
    private const int UnaryPriority = 8;

    // The precedence of each binary operator toward its left and right operand, as in Lua 5.1's lparser.c.
    private static readonly Dictionary<string, (int Left, int Right)> Priorities = new()
    {
        ["+"] = (6, 6),
        ["-"] = (6, 6),
        ["*"] = (7, 7),
        ["/"] = (7, 7),
        ["%"] = (7, 7),
        ["^"] = (10, 9),
        [".."] = (5, 4),
        ["~="] = (3, 3),
        ["=="] = (3, 3),
        ["<"] = (3, 3),
        ["<="] = (3, 3),
        [">"] = (3, 3),
        [">="] = (3, 3),
        ["and"] = (2, 2),
        ["or"] = (1, 1),
    };

    public TokenReader Tokens => tokens;

    public Emitter Output { get; } = new();

    public FunctionScope Scope { get; set; } = new(null, isVariadic: true);

    public LuaOperand Parse() => Parse(limit: 0);

    public void ParseList()
    {
        Parse();
        while (tokens.Current.Is(","))
        {
            CopyToken();
            Parse();
        }
    }

    /// <summary>Translates a bound or step of a numeric 'for', where Lua 5.1 also accepts strings.</summary>
    public void ParseBound(bool isStep = false)
    {
        int start = Output.PositionOn(tokens.Current.Line);
        LuaOperand bound = Parse();

        // A step always goes through the helper, because Lua 5.4 rejects a step of zero and Lua 5.1 does not.
        if (bound.Kind == OperandKind.Number && !isStep)
            return;
        Output.InsertAt(start, Translator.BoundFunction + "(");
        Output.Append(isStep ? ",true)" : ")");
    }

    /// <summary>Translates a name or parenthesized expression, with any field accesses and calls that follow.</summary>
    public LuaOperand ParsePrimary()
    {
        int start = Output.PositionOn(tokens.Current.Line);
        int line = tokens.Current.Line;
        LuaOperand operand;
        if (tokens.Current.Kind == TokenKind.Name)
        {
            bool isFunction = Scope.IsFunction(tokens.Current.Text);
            operand = new LuaOperand(OperandKind.Name, start, CopyVariable(), isFunction);
        }
        else if (tokens.Current.Is("("))
        {
            CopyToken();
            Parse();
            CopyClosing(")", "(", line);
            operand = new LuaOperand(OperandKind.Other, start);
        }
        else
        {
            throw tokens.Error("unexpected symbol");
        }

        while (TryParseSuffix(start, ref operand))
        {
        }

        return operand;
    }

    public void CopyToken()
    {
        Output.Write(tokens.Current.Text, tokens.Current.Line);
        tokens.Advance();
    }

    /// <summary>Copies a name to the output, renaming it if it is reserved. Returns the original name.</summary>
    public string CopyName() => CopyName(renames: true);

    public void CopyMethodName() => CopyName(renames: version < GroupVersion.IsolatedScripts);

    public void CopyExpected(string symbol)
    {
        if (!tokens.Current.Is(symbol))
            throw tokens.Expected(symbol);
        CopyToken();
    }

    /// <summary>Copies a closing token. If it is missing, the error may name the opening token and its line.</summary>
    public void CopyClosing(string closing, string opening, int line)
    {
        if (!tokens.Current.Is(closing) && line != tokens.Current.Line)
            throw tokens.Error($"'{closing}' expected (to close '{opening}' at line {line})");
        CopyExpected(closing);
    }

    private string CopyName(bool renames)
    {
        if (tokens.Current.Kind != TokenKind.Name)
            throw tokens.Error("'<name>' expected");
        string name = tokens.Current.Text;
        Output.Write(renames ? Rename(name) : name, tokens.Current.Line);
        tokens.Advance();
        return name;
    }

    /// <summary>Renames "goto" while it is a keyword, and names that could collide with generated names.</summary>
    private string Rename(string name)
    {
        if (name == "goto" && version < GroupVersion.IsolatedScripts)
            return Translator.GeneratedPrefix + "goto";
        if (name.StartsWith(Translator.GeneratedPrefix, StringComparison.Ordinal))
            return name + "_";
        return name;
    }

    /// <summary>
    /// Copies a variable's name, and returns its description for error messages, such as "local 'x'".
    /// </summary>
    private string CopyVariable()
    {
        string name = tokens.Current.Text;
        string kind = Scope.Describe(name);

        // In Lua 5.1, a vararg function has an implicit local table named 'arg'.
        if (name == "arg" && kind == "global" && Scope is { IsVariadic: true, Outer: not null })
        {
            Scope.UsesArg = true;
            kind = "local";
        }

        CopyName();
        return $"{kind} '{name}'";
    }

    /// <summary>Translates an expression up to the first operator whose priority is at most the limit.</summary>
    private LuaOperand Parse(int limit)
    {
        tokens.Enter(); // bounds the nesting
        int line = tokens.Current.Line;
        int start = Output.PositionOn(line);
        LuaOperand left = ParseUnary(start);
        while (tokens.Current.Kind == TokenKind.Symbol
            && Priorities.TryGetValue(tokens.Current.Text, out (int Left, int Right) priority) && priority.Left > limit)
        {
            if (tokens.Current.Is("%") || (isPortable && tokens.Current.Is("^")))
                left = ParseOperatorAsCall(left, line, priority.Right);
            else if (tokens.Current.Is(".."))
                left = ParseConcat(left, start, priority.Right);
            else
                left = ParsePlainOperator(start, priority.Right);
        }

        tokens.Leave();
        return left;
    }

    private LuaOperand ParseConcat(in LuaOperand left, int start, int limit)
    {
        WrapLastOperandForConcat(left);
        CopyToken();
        WrapLastOperandForConcat(Parse(limit));
        return new LuaOperand(OperandKind.Concat, start);
    }

    private LuaOperand ParsePlainOperator(int start, int limit)
    {
        CopyToken();
        Parse(limit);
        return new LuaOperand(OperandKind.Other, start);
    }

    private LuaOperand ParseUnary(int start)
    {
        if (tokens.Current.Is("#"))
        {
            Output.Append(" (");
            CopyToken();
            Parse(UnaryPriority);
            Output.Append("+0.0)");
            return new LuaOperand(OperandKind.Number, start);
        }

        if (!tokens.Current.Is("-") && !tokens.Current.Is("not"))
            return ParseSimple(start);
        CopyToken();
        LuaOperand operand = Parse(UnaryPriority);
        return new LuaOperand(operand.Kind == OperandKind.Number ? OperandKind.Number : OperandKind.Other, start);
    }

    private LuaOperand ParseSimple(int start)
    {
        LuaToken token = tokens.Current;
        switch (token.Kind)
        {
            case TokenKind.Number:
                Output.Write(Emitter.Float(token.Number), token.Line);
                tokens.Advance();
                return new LuaOperand(OperandKind.Number, start) { Literal = token.Number };
            case TokenKind.String:
                CopyString();
                return new LuaOperand(OperandKind.String, start);
            case TokenKind.Symbol when token.Text is "nil" or "true" or "false":
                CopyToken();
                return new LuaOperand(OperandKind.Other, start);
            case TokenKind.Symbol when token.Text == "...":
                if (!Scope.IsVariadic)
                    throw tokens.Error("cannot use '...' outside a vararg function");
                Scope.UsesVarargs = true;
                CopyToken();
                return new LuaOperand(OperandKind.Other, start);
            case TokenKind.Symbol when token.Text == "{":
                ParseTable();
                return new LuaOperand(OperandKind.Other, start);
            case TokenKind.Symbol when token.Text == "function":
                CopyToken();
                statements.FunctionBody(hasSelf: false, token.Line);
                return new LuaOperand(OperandKind.Other, start);
            default:
                return ParsePrimary();
        }
    }

    private void CopyString()
    {
        Output.Write(Emitter.Quote(tokens.Current.Value), tokens.Current.Line);
        tokens.Advance();
    }

    private void ParseTable()
    {
        int line = tokens.Current.Line;
        CopyExpected("{");
        while (!tokens.Current.Is("}"))
        {
            if (tokens.Current.Is("["))
            {
                ParseIndex();
                CopyExpected("=");
            }
            else if (tokens.Current.Kind == TokenKind.Name && tokens.PeekNext().Is("="))
            {
                CopyFieldKey();
                CopyExpected("=");
            }

            Parse();
            if (!tokens.Current.Is(",") && !tokens.Current.Is(";"))
                break;
            CopyToken();
        }

        CopyClosing("}", "{", line);
    }

    // "goto" may be a keyword, so a field of that name is written as a string key, here and in ParseField.
    private void CopyFieldKey()
    {
        LuaToken name = tokens.Current;
        Output.Write(name.Text == "goto" ? "[\"goto\"]" : name.Text, name.Line);
        tokens.Advance();
    }

    /// <summary>Translates an index in square brackets. For a string literal, the result's Name is its value.</summary>
    private LuaOperand ParseIndex()
    {
        CopyExpected("[");
        LuaToken token = tokens.Current;
        LuaOperand key;
        bool isPlainInteger = token.Kind == TokenKind.Number && tokens.PeekNext().Is("]")
            && Math.Floor(token.Number) == token.Number && Math.Abs(token.Number) < 1L << 53;
        if (isPlainInteger)
        {
            // The keys 1 and 1.0 are equivalent, and the integer lookup is faster.
            Output.Write(((long)token.Number).ToString(System.Globalization.CultureInfo.InvariantCulture), token.Line);
            tokens.Advance();
            key = new LuaOperand(OperandKind.Number, Output.Position);
        }
        else
        {
            key = Parse() with { Name = token.Kind == TokenKind.String ? token.Value : "" };
        }

        CopyExpected("]");
        return key;
    }

    /// <summary>
    /// Translates one call, index, field access or method call after the operand, and makes the result the new operand.
    /// Returns false if none follows.
    /// </summary>
    private bool TryParseSuffix(int start, ref LuaOperand operand)
    {
        LuaToken token = tokens.Current;
        if (token.Kind == TokenKind.String || token.Is("{") || token.Is("("))
        {
            ParseArguments();
            operand = new LuaOperand(OperandKind.Call, start,
                IsSourceFunction: operand.Kind == OperandKind.Name && operand.IsSourceFunction);
            return true;
        }

        if (token.Is("["))
        {
            LuaOperand key = ParseIndex();
            string name = key.Kind == OperandKind.String ? key.Name : "?";
            operand = new LuaOperand(OperandKind.Field, start, $"field '{name}'");
            return true;
        }

        if (token.Is("."))
        {
            string name = ParseField();
            operand = new LuaOperand(OperandKind.Field, start, $"field '{name}'");
            return true;
        }

        if (!token.Is(":"))
            return false;
        CopyToken();
        CopyMethodName();
        ParseArguments();
        operand = new LuaOperand(OperandKind.Call, start);
        return true;
    }

    private string ParseField()
    {
        int line = tokens.Current.Line;
        tokens.Advance();
        LuaToken name = tokens.Current;
        if (name.Kind != TokenKind.Name)
            throw tokens.Error("'<name>' expected");
        Output.Write(name.Text == "goto" ? "[\"goto\"]" : "." + name.Text, Math.Max(line, name.Line));
        tokens.Advance();
        return name.Text;
    }

    private void ParseArguments()
    {
        LuaToken token = tokens.Current;
        if (token.Kind == TokenKind.String)
        {
            CopyString();
            return;
        }

        if (token.Is("{"))
        {
            ParseTable();
            return;
        }

        if (!token.Is("("))
            throw tokens.Error("function arguments expected");
        if (token.Line != tokens.LastLine)
            throw tokens.Error("ambiguous syntax (function call x new statement)");
        CopyToken();
        if (!tokens.Current.Is(")"))
            ParseList();
        CopyClosing(")", "(", token.Line);
    }

    /// <summary>
    /// Translates <c>a % b</c> (whose rounding differs in Lua 5.4) or <c>a ^ b</c> to <c>(f(a, b, nameOfA,
    /// nameOfB))</c>. The names are for error messages. They also keep b from being the last argument, so Lua uses only
    /// the first value of b if b is a call that returns several. The outer parentheses prevent a tail call, which would
    /// lose the source location.
    /// </summary>
    private LuaOperand ParseOperatorAsCall(in LuaOperand left, int line, int limit)
    {
        bool isPower = tokens.Current.Is("^");
        Output.Write(",", tokens.Current.Line);
        tokens.Advance();
        LuaOperand right = Parse(limit);

        // Folding removes the operands from the output, which is possible only within the current line.
        bool mayFold = isPower && version >= GroupVersion.ScriptCosts && line == tokens.LastLine;
        if (mayFold && left.Literal is { } x && right.Literal is { } y)
        {
            double power = PortableExponentials.Pow(x, y);
            Output.RemoveFrom(left.Start);
            Output.Write(Emitter.Float(power), line);
            return left with { Literal = power };
        }

        Output.InsertAt(left.Start, $"({(isPower ? Translator.PowerFunction : Translator.ModuloFunction)}(");
        Output.Append($",{Emitter.Quote(left.Name)},{Emitter.Quote(right.Name)}))");
        return new LuaOperand(OperandKind.Other, left.Start);
    }

    /// <summary>
    /// Wraps the operand that was just written in the helper that formats numbers, unless it is a string literal or a
    /// concatenation.
    /// </summary>
    private void WrapLastOperandForConcat(in LuaOperand operand)
    {
        if (operand.Kind is OperandKind.String or OperandKind.Concat)
            return;
        Output.InsertAt(operand.Start, Translator.ConcatFunction + "(");
        Output.Append(operand.Name.Length > 0 ? $",{Emitter.Quote(operand.Name)})" : ")");
    }
}
