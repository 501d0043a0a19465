namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Tracks the locals visible in a Lua function while it is parsed, so that error messages can say whether a variable is
/// a local, an upvalue or a global.
/// </summary>
internal sealed class FunctionScope(FunctionScope? outer, bool isVariadic)
{
    private readonly List<string> _locals = [];

    // How often each name is in _locals. Searching that list would be quadratic in a script with too many locals.
    private readonly Dictionary<string, int> _counts = [];
    private readonly HashSet<string> _functions = [];

    public FunctionScope? Outer => outer;

    public bool IsVariadic => isVariadic;

    /// <summary>Whether the body uses '...', in which case Lua 5.1 does not create the implicit 'arg' table.</summary>
    public bool UsesVarargs { get; set; }

    /// <summary>Whether the body refers to the implicit 'arg' table of Lua 5.1.</summary>
    public bool UsesArg { get; set; }

    public int LoopDepth { get; set; }

    /// <summary>Opens a block and returns the mark to pass to <see cref="CloseBlock"/>.</summary>
    public int OpenBlock() => _locals.Count;

    public void CloseBlock(int mark)
    {
        for (int i = mark; i < _locals.Count; i++)
            _counts[_locals[i]]--;
        _locals.RemoveRange(mark, _locals.Count - mark);
    }

    public void Declare(string name)
    {
        _locals.Add(name);
        _counts[name] = _counts.GetValueOrDefault(name) + 1;
        _functions.Remove(name);
    }

    /// <summary>Declares a local defined by 'local function'.</summary>
    public void DeclareFunction(string name)
    {
        Declare(name);
        _functions.Add(name);
    }

    /// <summary>Whether <paramref name="name"/> is known to be a function that the script defines.</summary>
    public bool IsFunction(string name) => _functions.Contains(name) || (outer?.IsFunction(name) ?? false);

    /// <summary>Classifies <paramref name="name"/> as "local", "upvalue" or "global" for error messages.</summary>
    public string Describe(string name)
    {
        if (_counts.GetValueOrDefault(name) > 0)
            return "local";
        for (FunctionScope? scope = outer; scope != null; scope = scope.Outer)
        {
            if (scope._counts.GetValueOrDefault(name) > 0)
                return "upvalue";
        }

        return "global";
    }
}
