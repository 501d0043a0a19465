namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Tells the functions of a library that FCALL may reach from those that run only while the library loads. A node is
/// the name of a variable, a field such as ".sort", or the position of a function without a name.
/// </summary>
internal sealed class LibraryCallGraph
{
    public const string Register = ".register_function";

    /// <summary>The callee of a value in parentheses, such as "(function() ... end)()".</summary>
    public const string Parentheses = "(";

    private readonly HashSet<string> _functions = [];
    private readonly HashSet<string> _callbacks = [];
    private readonly List<(string From, string To)> _calls = [];
    private readonly List<(string From, string To)> _aliases = [];
    private readonly List<(string Caller, string Callee, string Value)> _arguments = [];

    // These call a function that they are given, instead of keeping it for later.
    private readonly HashSet<string> _runners = [Parentheses, "pcall", "xpcall", ".gsub", ".sort"];

    /// <summary>Whether the library has a call such as "handlers[name]()".</summary>
    public bool HasComputedCallee { get; set; }

    public void AddFunction(string function) => _functions.Add(function);

    /// <summary>Notes a value that goes to an unknown place, so that anything may call it.</summary>
    public void AddCallback(string value) => _callbacks.Add(value);

    public void AddAlias(string alias, string value) => _aliases.Add((alias, value));

    public void AddArgument(string caller, string callee, string value) => _arguments.Add((caller, callee, value));

    /// <summary>Notes a call. A function that calls one of its locals is taken to run its arguments.</summary>
    public void AddCall(string caller, string callee, bool isOfLocal)
    {
        _calls.Add((caller, callee));
        if (isOfLocal)
            _runners.Add(caller);
    }

    public HashSet<string> FindReachedByCalls()
    {
        ILookup<bool, (string Caller, string Callee, string Value)> byIsRun =
            _arguments.ToLookup(argument => _runners.Contains(argument.Callee));
        ILookup<string, string> callees = _calls.Concat(_aliases)
            .Concat(byIsRun[true].Select(argument => (From: argument.Caller, To: argument.Value)))
            .ToLookup(call => call.From, call => call.To);
        Stack<string> found = new(_callbacks.Concat(byIsRun[false].Select(argument => argument.Value)));

        // A function that is merely stored in a table is reached only if the library calls or registers unnamed ones.
        bool registersUnnamed = _arguments.Exists(one => one.Callee == Register && !_functions.Contains(one.Value));
        if (HasComputedCallee || registersUnnamed)
            _aliases.ForEach(alias => found.Push(alias.To));

        HashSet<string> reached = [];
        while (found.TryPop(out string? node))
        {
            foreach (string callee in reached.Add(node) ? callees[node] : [])
                found.Push(callee);
        }

        return reached;
    }
}
