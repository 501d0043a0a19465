using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Finds a counter in a function library: a variable of the library, or a field of one, that a call advances from its
/// earlier value, as in "n = n + 1". Every call begins with fresh variables, so such a function gives wrong results.
/// </summary>
/// <remarks>
/// In doubt, a variable is no counter, because these uses give the same results as in Redis:
/// <code>
/// n = 0 ... n = n + 1             a scratch variable, which some function sets
/// n = n + 1 ... n = n - 1         a depth
/// if not cache then n = n + 1     a lazy cache: the code is "guarded" by a condition on a library variable
/// local RED = next_id()           a helper that runs only while the library loads
/// </code>
/// From <see cref="GroupVersion.HarmlessCounters"/> on, a counter must also be read by some function, and the
/// <see cref="LibraryCallGraph"/> must agree that a call advances it. This decides whether FUNCTION LOAD succeeds, so a
/// change needs a group version.
/// </remarks>
internal sealed class LibraryCounters
{
    private const int MaxDepth = 200;

    private readonly List<LuaToken> _tokens = [];
    private readonly Stack<Block> _blocks = [];
    private readonly Function _library = new(outer: null, node: "");
    private readonly List<(string? Name, Function Function)> _functions = [];
    private readonly List<Update> _updates = [];

    // The variables and fields that a function sets, and those that it may set through another name.
    private readonly HashSet<string> _set = [];
    private readonly HashSet<string> _shared = [];

    // The names that are used as values, such as a callback, so that anything may call them.
    private readonly HashSet<string> _callbacks = [];

    private readonly LibraryCallGraph _graph = new();

    // How often functions read each variable or field, including the one read in each of its updates.
    private readonly Dictionary<string, int> _reads = [];

    private Block Current => _blocks.Peek();

    /// <summary>Returns a counter's name, or null. The source is Latin-1, and need not compile.</summary>
    public static string? Find(string source, int version)
    {
        LibraryCounters counters = new();
        try
        {
            Lexer lexer = new(source, "");
            for (LuaToken token = lexer.Next(); token.Kind != TokenKind.End; token = lexer.Next())
                counters._tokens.Add(token);
        }
        catch (LuaSyntaxException)
        {
            return null; // the compiler reports it
        }

        return counters.TryScan() ? counters.FindCounter(version) : null;
    }

    /// <summary>Returns false if the blocks are not nested properly.</summary>
    private bool TryScan()
    {
        _blocks.Push(new Block(_library));
        for (int at = 0; at < _tokens.Count && _blocks.Count is > 0 and <= MaxDepth;)
            at = IsName(at) ? ScanName(at) : ScanSymbol(at);

        return _blocks.Count == 1;
    }

    // Each Scan method returns the index of the next token.
    private int ScanSymbol(int at)
    {
        ScanBracket(at);
        switch (_tokens[at].Text)
        {
            case "local" or "for" when IsName(at + 1):
                return ScanDeclarations(at + 1);
            case "function":
                return ScanFunction(at);
            case "if" or "while":
                _blocks.Push(new Block(Current.Function) { IsGuarded = Current.IsGuarded, IsInCondition = true });
                break;
            case "elseif":
                Current.IsInCondition = true;
                break;
            case "then" or "do" when Current.IsInCondition:
                Current.IsInCondition = false;
                break;
            case "do" or "repeat":
                _blocks.Push(new Block(Current.Function) { IsGuarded = Current.IsGuarded });
                break;
            case "return" when Current.IsGuarded:
                Current.Function.HasGuardedReturn = true;
                break;
            case "{" or "}":
                Current.OpenTables += Is(at, "{") ? 1 : -1;
                break;
            case "end" or "until":
                _blocks.Pop();
                break;
        }

        return at + 1;
    }

    private void ScanBracket(int at)
    {
        if (Is(at, "(") && IsName(at - 1))
            Current.Callees.Push(NodeOf(at - 1));
        else if (Is(at, "(") && !Is(at - 1, ")") && !Is(at - 1, "]"))
            Current.Callees.Push(LibraryCallGraph.Parentheses);
        else if (Is(at, "(") || Is(at, "{") || Is(at, "["))
            Current.Callees.Push(null);
        else if (Is(at, ")") || Is(at, "}") || Is(at, "]"))
            Current.Callees.TryPop(out _);

        _graph.HasComputedCallee |= Is(at, "(") && Is(at - 1, "]");
    }

    /// <summary>Tells the graph where a value goes, which may be a function.</summary>
    private void ScanValue(int at, string value)
    {
        bool isAssigned = Is(at - 1, "=") && IsName(at - 2);
        bool isListed = Is(at - 1, "(") || Is(at - 1, ",");
        if (isAssigned && _tokens[at - 2].Text == "callback")
            _graph.AddArgument(Current.Function.Node, LibraryCallGraph.Register, value);
        else if (isAssigned)
            _graph.AddAlias(NodeOf(at - 2), value);
        else if (isListed && Current.Callees.TryPeek(out string? callee) && callee is not null)
            _graph.AddArgument(Current.Function.Node, callee, value);
        else
            _graph.AddCallback(value);
    }

    /// <summary>The graph's node for a name. Fields, and each function's locals, have nodes of their own.</summary>
    private string NodeOf(int at)
    {
        string name = _tokens[at].Text;
        if (Is(at - 1, ".") || Is(at - 1, ":") || (Is(at + 1, "=") && Current.OpenTables > 0))
            return "." + name;

        Function function = Current.Function;
        while (function.Outer is { } outer && !function.Locals.Contains(name))
            function = outer;
        return function == _library ? name : $"{name} in {function.Start}";
    }

    private int ScanDeclarations(int at)
    {
        for (; IsName(at); at += 2)
        {
            Current.Function.Locals.Add(_tokens[at].Text);
            if (!Is(at + 1, ","))
                return at + 1;
        }

        return at;
    }

    private int ScanFunction(int at)
    {
        bool isAssigned = Is(at - 1, "=") && IsName(at - 2) && _tokens[at - 2].Text != "callback";
        string? name = isAssigned ? _tokens[at - 2].Text : null;
        int start = at;
        for (at++; IsName(at) || Is(at, ".") || Is(at, ":"); at++)
            name = _tokens[at].Text;

        int nameAt = isAssigned ? start - 2 : at - 1;
        string node = IsName(nameAt) ? NodeOf(nameAt) : $"{start}";
        _graph.AddFunction(node);
        if (name is null)
            ScanValue(start, node);

        Function function = new(Current.Function, node) { Start = start, HasGuardedReturn = Current.IsGuarded };
        _functions.Add((name, function));
        _blocks.Push(new Block(function));
        return ScanDeclarations(at + 1); // the parameters
    }

    private int ScanName(int at)
    {
        int end = EndOfPath(at);
        bool isGuarded = Current.IsGuarded || Current.Function.HasGuardedReturn || Is(at - 1, "or");
        bool isCall = Is(end, "(") || Is(end, "{") || (end < _tokens.Count && _tokens[end].Kind == TokenKind.String);
        if (isCall && !isGuarded)
            Current.Function.Calls.Add(_tokens[end - 1].Text);
        else if (!isCall && !Is(end, "="))
            _callbacks.Add(_tokens[end - 1].Text);

        if (isCall)
            ScanCall(at, end);
        else if (!Is(end, "="))
            ScanValue(at, NodeOf(end - 1));

        bool isField = Is(at - 1, ".") || Is(at - 1, ":") || (Is(end, "=") && Current.OpenTables > 0);
        if (isField || !IsLibraryVariable(_tokens[at].Text))
            return end;

        Current.IsGuarded |= Current.IsInCondition && !isCall;
        string path = PathOf(at, end);
        if (!Is(end, "="))
            _reads[path] = _reads.GetValueOrDefault(path) + 1;

        if (Is(end, "="))
            ScanAssignment(at, end, isGuarded);
        else if (isCall)
            _shared.Add(PathOf(at, end - 2)); // a method may set the fields of its table
        else if (IsInAssignedList(end))
            _set.Add(path);
        else
            _shared.Add(path);

        return end;
    }

    private void ScanCall(int at, int end)
    {
        bool isOfLocal = end == at + 1 && Current.Function.Locals.Contains(_tokens[at].Text);
        _graph.AddCall(Current.Function.Node, NodeOf(end - 1), isOfLocal);
    }

    /// <summary>Recognizes "x = x + ...", "x = (x + ...)", "x = (x or 0) + ..." and "x = 1 + x".</summary>
    private void ScanAssignment(int at, int equals, bool isGuarded)
    {
        string path = PathOf(at, equals);
        int operand = Is(equals + 1, "(") ? equals + 2 : equals + 1;
        bool followsNumber = Is(operand + 1, "+") && _tokens[operand].Kind == TokenKind.Number;
        operand += followsNumber ? 2 : 0;
        int next = EndOfPath(operand);
        bool readsItself = IsName(operand) && PathOf(operand, next) == path;
        next += Is(next, "or") && Is(next + 2, ")") ? 3 : 0;

        if (readsItself && (followsNumber || Is(next, "+") || Is(next, "-")))
            _updates.Add(new Update(path, Current.Function, IsDown: !followsNumber && Is(next, "-"), isGuarded));
        else
            _set.Add(path);
    }

    private string? FindCounter(int version)
    {
        bool sparesHarmless = version >= GroupVersion.HarmlessCounters;
        HashSet<Function> called = FindCalledFunctions();
        if (sparesHarmless)
        {
            HashSet<string> reached = _graph.FindReachedByCalls();
            called.RemoveWhere(function => !reached.Contains(function.Node));
        }

        foreach (IGrouping<string, Update> updates in _updates.GroupBy(update => update.Path))
        {
            bool goesBothWays = updates.Any(update => update.IsDown) && updates.Any(update => !update.IsDown);
            bool runsInCalls = updates.Any(update => !update.IsGuarded && called.Contains(update.Function));
            bool isRead = !sparesHarmless || _reads.GetValueOrDefault(updates.Key) > updates.Count();
            if (runsInCalls && isRead && !goesBothWays && !MayBeSet(updates.Key))
                return updates.Key;
        }

        return null;
    }

    /// <summary>The functions that FCALL may reach without passing a guard.</summary>
    private HashSet<Function> FindCalledFunctions()
    {
        ILookup<string?, Function> byName = _functions.ToLookup(one => one.Name, one => one.Function);
        Stack<Function> found = new(byName[null].Concat(_callbacks.SelectMany(name => byName[name])));
        HashSet<string> followed = [];
        HashSet<Function> called = [];
        while (found.TryPop(out Function? function))
        {
            called.Add(function);
            foreach (Function callee in function.Calls.Where(followed.Add).SelectMany(name => byName[name]))
                found.Push(callee);
        }

        return called;
    }

    private bool MayBeSet(string path)
    {
        for (int dot = path.IndexOf('.'); dot >= 0; dot = path.IndexOf('.', dot + 1))
        {
            if (_set.Contains(path[..dot]) || _shared.Contains(path[..dot]))
                return true;
        }

        return _set.Contains(path);
    }

    /// <summary>Whether the name, in a function, means a variable that is declared outside all functions.</summary>
    private bool IsLibraryVariable(string name)
    {
        for (Function function = Current.Function; function.Outer is { } outer; function = outer)
        {
            if (function.Locals.Contains(name))
                return false;
        }

        return Current.Function != _library && _library.Locals.Contains(name);
    }

    /// <summary>Whether a name is followed by others and "=", as in "a, b = 0, 0".</summary>
    private bool IsInAssignedList(int end)
    {
        for (int names = 0; names < MaxDepth && Is(end, ",") && IsName(end + 1); names++)
            end = EndOfPath(end + 1);
        return Is(end, "=");
    }

    /// <summary>The index after a name and its fields, such as "a.b:c".</summary>
    private int EndOfPath(int at)
    {
        int end = at + 1;
        while (end - at < MaxDepth && (Is(end, ".") || Is(end, ":")) && IsName(end + 1))
            end += 2;
        return end;
    }

    private string PathOf(int at, int end) =>
        string.Concat(_tokens.GetRange(at, Math.Max(end - at, 0)).Select(token => token.Text));

    private bool IsName(int at) => at >= 0 && at < _tokens.Count && _tokens[at].Kind == TokenKind.Name;

    private bool Is(int at, string symbol) => at >= 0 && at < _tokens.Count && _tokens[at].Is(symbol);

    private readonly record struct Update(string Path, Function Function, bool IsDown, bool IsGuarded);

    private sealed class Function(Function? outer, string node)
    {
        public Function? Outer => outer;

        /// <summary>Its name in the <see cref="LibraryCallGraph"/>.</summary>
        public string Node => node;

        /// <summary>The index of its first token.</summary>
        public int Start { get; init; }

        public HashSet<string> Locals { get; } = [];

        /// <summary>The last names of the functions that it calls outside guards.</summary>
        public HashSet<string> Calls { get; } = [];

        /// <summary>Whether the rest of the function is guarded, as after "if cache then return cache end".</summary>
        public bool HasGuardedReturn { get; set; }
    }

    private sealed class Block(Function function)
    {
        public Function Function => function;

        public bool IsGuarded { get; set; }

        public bool IsInCondition { get; set; }

        /// <summary>Within a table constructor, "n = ..." sets a field.</summary>
        public int OpenTables { get; set; }

        /// <summary>For each open bracket, the function whose arguments it holds, or null.</summary>
        public Stack<string?> Callees { get; } = [];
    }
}
