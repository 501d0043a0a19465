namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Translates Lua 5.1, the language of Redis scripts, to Lua 5.4, which this server runs. It is a recursive-descent
/// parser that copies tokens to the output, and inserts calls to helper functions where the two versions differ. Syntax
/// errors are reported as in Lua 5.1.
/// </summary>
internal sealed class Translator
{
    /// <summary>
    /// The prefix of generated names. Script names with this prefix get a trailing underscore to avoid collisions.
    /// </summary>
    public const string GeneratedPrefix = "_ENV";

    /// <summary>The helper that formats a numeric operand of '..' as Lua 5.1 does.</summary>
    public const string ConcatFunction = GeneratedPrefix + "c";

    /// <summary>The helper that converts a string bound of a numeric 'for' to a number.</summary>
    public const string BoundFunction = GeneratedPrefix + "n";

    /// <summary>The helper that computes '%' as Lua 5.1 does.</summary>
    public const string ModuloFunction = GeneratedPrefix + "m";

    /// <summary>The helper that computes '^' without the platform's C library.</summary>
    public const string PowerFunction = GeneratedPrefix + "p";

    /// <summary>The identity helper, which is wrapped around a call to prevent a tail call.</summary>
    public const string ReturnFunction = GeneratedPrefix + "r";

    /// <summary>The helper that packs a variadic function's arguments into a table.</summary>
    private const string ArgFunction = GeneratedPrefix + "a";

    /// <summary>Declares the implicit 'arg' table that Lua 5.1 gives a variadic function.</summary>
    private const string ArgTable = $"local arg={ArgFunction}(...);";

    private readonly Expressions _expressions;

    private Translator(string source, string chunk, bool isPortable, int version) =>
        _expressions = new Expressions(new TokenReader(new Lexer(source, chunk)), this, isPortable, version);

    private TokenReader Tokens => _expressions.Tokens;

    private Emitter Output => _expressions.Output;

    private FunctionScope Scope => _expressions.Scope;

    /// <summary>
    /// Translates a script, decoded as Latin-1, to a Lua 5.4 chunk. The chunk takes the helper functions (defined in
    /// Prelude.lua) as arguments, and returns the script as a function.
    /// </summary>
    /// <exception cref="LuaSyntaxException">The source is not valid Lua 5.1.</exception>
    public static string Translate(string source, string chunk, bool isPortable, int version)
    {
        Translator translator = new(source, chunk, isPortable, version);
        Emitter output = translator.Output;
        output.Append($"local {ConcatFunction},{BoundFunction},{ArgFunction},{ReturnFunction},{ModuloFunction}");
        output.Append($"{(isPortable ? "," + PowerFunction : "")}=... return function(...)");
        translator.FunctionBlock(new FunctionScope(null, isVariadic: true));
        if (translator.Tokens.Current.Kind != TokenKind.End)
            throw translator.Tokens.Expected("<eof>");
        output.Append("\nend");
        return output.ToString();
    }

    /// <summary>
    /// Translates a function's parameter list and body. Here and below, <paramref name="line"/> is the line of the
    /// opening keyword, for error messages.
    /// </summary>
    public void FunctionBody(bool hasSelf, int line)
    {
        Tokens.Enter(); // bounds the nesting
        List<string> names = hasSelf ? ["self"] : [];
        CopyExpected("(");
        bool isVariadic = false;
        while (!Tokens.Current.Is(")"))
        {
            if (Tokens.Current.Is("..."))
            {
                CopyToken();
                isVariadic = true;
                break;
            }

            if (Tokens.Current.Kind != TokenKind.Name)
                throw Tokens.Error("<name> or '...' expected");
            names.Add(CopyName());
            if (!Tokens.Current.Is(","))
                break;
            CopyToken();
            if (Tokens.Current.Is(")"))
                throw Tokens.Error("<name> or '...' expected");
        }

        CopyExpected(")");
        int bodyAt = Output.Position;
        FunctionScope scope = new(Scope, isVariadic);
        names.ForEach(scope.Declare);
        FunctionBlock(scope);

        // Lua 5.1 provides 'arg' only if the body does not use '...'.
        if (isVariadic && scope is { UsesArg: true, UsesVarargs: false })
            Output.InsertAt(bodyAt, ArgTable);
        CopyClosing("end", "function", line);
        Tokens.Leave();
    }

    private void FunctionBlock(FunctionScope scope)
    {
        FunctionScope outer = Scope;
        _expressions.Scope = scope;
        Statements();
        _expressions.Scope = outer;
    }

    private void Block()
    {
        int mark = Scope.OpenBlock();
        Statements();
        Scope.CloseBlock(mark);
    }

    private void LoopBody()
    {
        Scope.LoopDepth++;
        Block();
        Scope.LoopDepth--;
    }

    private void Statements()
    {
        Tokens.Enter();
        while (!IsBlockEnd(Tokens.Current))
        {
            bool isLast = Statement();
            if (Tokens.Current.Is(";"))
                CopyToken();
            if (isLast)
                break;
        }

        Tokens.Leave();
    }

    private static bool IsBlockEnd(in LuaToken token) =>
        token.Kind == TokenKind.End || token.Is("else") || token.Is("elseif") || token.Is("end") || token.Is("until");

    /// <summary>Translates one statement. Returns whether it must be the last in its block.</summary>
    private bool Statement()
    {
        int line = Tokens.Current.Line;
        switch (Tokens.Current.Kind == TokenKind.Symbol ? Tokens.Current.Text : "")
        {
            case "if":
                If(line);
                return false;
            case "while":
                CopyToken();
                _expressions.Parse();
                CopyExpected("do");
                LoopBody();
                CopyClosing("end", "while", line);
                return false;
            case "do":
                CopyToken();
                Block();
                CopyClosing("end", "do", line);
                return false;
            case "for":
                For(line);
                return false;
            case "repeat":
                Repeat(line);
                return false;
            case "function":
                Function(line);
                return false;
            case "local":
                Local(line);
                return false;
            case "return":
                Return();
                return true;
            case "break":
                CopyToken();
                if (Scope.LoopDepth <= 0)
                    throw Tokens.Error("no loop to break");
                return true;
            default:
                ExpressionStatement();
                return false;
        }
    }

    private void If(int line)
    {
        CopyToken();
        _expressions.Parse();
        CopyExpected("then");
        Block();
        while (Tokens.Current.Is("elseif"))
        {
            CopyToken();
            _expressions.Parse();
            CopyExpected("then");
            Block();
        }

        if (Tokens.Current.Is("else"))
        {
            CopyToken();
            Block();
        }

        CopyClosing("end", "if", line);
    }

    private void For(int line)
    {
        CopyToken();
        int mark = Scope.OpenBlock();
        List<string> names = [CopyName()];
        if (Tokens.Current.Is("="))
        {
            CopyToken();
            _expressions.ParseBound();
            CopyExpected(",");
            _expressions.ParseBound();
            if (Tokens.Current.Is(","))
            {
                CopyToken();
                _expressions.ParseBound(isStep: true);
            }
        }
        else if (Tokens.Current.Is(",") || Tokens.Current.Is("in"))
        {
            while (Tokens.Current.Is(","))
            {
                CopyToken();
                names.Add(CopyName());
            }

            CopyExpected("in");
            _expressions.ParseList();
        }
        else
        {
            throw Tokens.Error("'=' or 'in' expected");
        }

        CopyExpected("do");
        names.ForEach(Scope.Declare);
        LoopBody();
        Scope.CloseBlock(mark);
        CopyClosing("end", "for", line);
    }

    private void Repeat(int line)
    {
        CopyToken();
        int mark = Scope.OpenBlock();
        Scope.LoopDepth++;
        Statements();
        Scope.LoopDepth--;
        CopyClosing("until", "repeat", line);
        _expressions.Parse(); // the condition still sees the body's locals
        Scope.CloseBlock(mark);
    }

    private void Function(int line)
    {
        CopyToken();
        CopyName();
        bool hasSelf = false;
        while (!hasSelf && (Tokens.Current.Is(".") || Tokens.Current.Is(":")))
        {
            hasSelf = Tokens.Current.Is(":");
            CopyToken();
            _expressions.CopyMethodName();
        }

        FunctionBody(hasSelf, line);
    }

    private void Local(int line)
    {
        CopyToken();
        if (Tokens.Current.Is("function"))
        {
            CopyToken();
            Scope.DeclareFunction(CopyName());
            FunctionBody(hasSelf: false, line);
            return;
        }

        List<string> names = [CopyName()];
        while (Tokens.Current.Is(","))
        {
            CopyToken();
            names.Add(CopyName());
        }

        if (Tokens.Current.Is("="))
        {
            CopyToken();
            _expressions.ParseList();
        }

        names.ForEach(Scope.Declare);
        Output.Append(";");
    }

    private void Return()
    {
        CopyToken();
        if (IsBlockEnd(Tokens.Current) || Tokens.Current.Is(";"))
            return;
        int start = Output.PositionOn(Tokens.Current.Line);
        LuaOperand first = _expressions.Parse();
        if (Tokens.Current.Is(","))
        {
            CopyToken();
            _expressions.ParseList();
        }
        else if (first.Kind == OperandKind.Call && !first.IsSourceFunction)
        {
            // The script does not define the callee, so it may be a library function. This server implements library
            // functions in Lua, and a tail call to a Lua function drops the caller's stack frame. An error could then
            // not report the script's line. Wrap the call to prevent a tail call.
            Output.InsertAt(start, ReturnFunction + "(");
            Output.Append(")");
        }
    }

    private void ExpressionStatement()
    {
        LuaOperand first = _expressions.ParsePrimary();
        if (first.Kind == OperandKind.Call)
        {
            Output.Append(";");
            return;
        }

        if (!first.IsAssignable)
            throw Tokens.Error("syntax error");
        while (Tokens.Current.Is(","))
        {
            CopyToken();
            if (!_expressions.ParsePrimary().IsAssignable)
                throw Tokens.Error("syntax error");
        }

        CopyExpected("=");
        _expressions.ParseList();
        Output.Append(";");
    }

    private void CopyToken() => _expressions.CopyToken();

    private string CopyName() => _expressions.CopyName();

    private void CopyExpected(string symbol) => _expressions.CopyExpected(symbol);

    private void CopyClosing(string closing, string opening, int line) =>
        _expressions.CopyClosing(closing, opening, line);
}
