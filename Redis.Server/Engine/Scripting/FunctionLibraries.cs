using System.Collections.Concurrent;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Language;

namespace Redis.Server.Engine.Scripting;

/// <summary>A loaded function library. Its code includes the shebang line, which ends at CodeStart.</summary>
internal sealed record FunctionLibrary(string Name, byte[] Code, int CodeStart,
    IReadOnlyList<RegisteredFunction> Functions)
{
    /// <summary>The Lua registry reference of the whole library, or null if it must be compiled again.</summary>
    public int? Compiled { get; set; }

    /// <summary>
    /// The compiled parts, as Lua registry references by function name. A part is the library reduced to the code that
    /// one function needs (<see cref="LibraryPart"/>). It is compiled on that function's first call.
    /// </summary>
    public Dictionary<string, int> Parts { get; } = new(StringComparer.Ordinal);

    /// <summary>The total source size of <see cref="Parts"/>, excluding whitespace.</summary>
    public long PartBytes { get; set; }

    /// <summary>The length of the names and descriptions, as far as the source cannot contain them.</summary>
    public long ComputedTextBytes =>
        Math.Max(Functions.Sum(one => (long)one.Name.Length + (one.Description?.Length ?? 0)) - Code.Length, 0);
}

/// <summary>
/// The function libraries, which are part of the replicated state. A library variable that kept its value between calls
/// could make replicas diverge. So every FCALL first re-executes the library's top-level code, reduced to the part that
/// its function needs.
/// </summary>
internal sealed class FunctionLibraries(Scripts scripts) : ISnapshotPart
{
    public const int EntryBytes = 200;

    // Shared code is compiled into every part that uses it, so the parts together can be much larger than the library.
    // The cached parts are therefore limited to this multiple of the library's source size.
    private const int PartCacheSizeFactor = 4;
    private const int MinPartCacheBytes = 1 << 20;
    private const int WarningLevel = 3;

    private readonly SortedDictionary<string, FunctionLibrary> _libraries = new(StringComparer.Ordinal);
    // Function names are case-insensitive, as in Redis.
    private readonly ConcurrentDictionary<string, (FunctionLibrary Library, RegisteredFunction Function)> _functions =
        new(StringComparer.OrdinalIgnoreCase);
    private long _bytes;
    private long _computedTextBytes;
    private int _count;

    private enum LoadKind
    {
        /// <summary>A command loads the library, and the script monitor supervises its code.</summary>
        Requested,

        /// <summary>The code has loaded before, and comes from a snapshot or a rollback.</summary>
        Reload,
    }

    public IReadOnlyCollection<FunctionLibrary> All => _libraries.Values;

    /// <summary>The number of registered functions. Thread-safe.</summary>
    public int FunctionCount => _functions.Count;

    /// <summary>The number of libraries. Thread-safe.</summary>
    public int Count => Volatile.Read(ref _count);

    /// <summary>The estimated memory use of all libraries: source plus overhead. Thread-safe.</summary>
    public long Bytes => Volatile.Read(ref _bytes)
        + (Version >= GroupVersion.ChargedResults ? Volatile.Read(ref _computedTextBytes) : 0);

    private int Version => scripts.Context.Version;

    /// <summary>Finds a function and its library by function name. Thread-safe.</summary>
    public (FunctionLibrary Library, RegisteredFunction Function)? FindFunction(ReadOnlySpan<byte> function) =>
        _functions.TryGetValue(Encoding.Latin1.GetString(function), out (FunctionLibrary, RegisteredFunction) found)
            ? found : null;

    public FunctionLibrary? FindByCode(byte[] code) =>
        _libraries.Values.FirstOrDefault(library => library.Code.AsSpan().SequenceEqual(code));

    /// <summary>
    /// Returns the Lua registry reference of the part of the library that a function needs, compiling it on first use.
    /// If the library cannot be reduced, the part is the whole library.
    /// </summary>
    public int GetOrCompilePart(FunctionLibrary library, string function)
    {
        int whole = GetOrCompile(library); // first, because a new engine clears Parts
        if (library.Parts.TryGetValue(function, out int part))
            return part;

        part = whole;
        string source = Encoding.Latin1.GetString(library.Code.AsSpan(library.CodeStart));
        if (LibraryPart.Extract(source, function) is { } code)
        {
            if (library.PartBytes > Math.Max(MinPartCacheBytes, PartCacheSizeFactor * (long)library.Code.Length))
                ReleaseParts(library);
            part = scripts.EnsureEngine().CompileLibrary(Encoding.Latin1.GetBytes(code), out _) ?? whole;
            library.PartBytes += code.Count(static letter => letter > ' ');
        }

        library.Parts[function] = part;
        return part;
    }

    public int GetOrCompile(FunctionLibrary library)
    {
        // Get the engine first: that may replace the Lua state, and so clear Compiled.
        ScriptEngine engine = scripts.EnsureEngine();
        return library.Compiled ??= engine.CompileLibrary(library.Code.AsSpan(library.CodeStart), out string error)
            ?? throw new NodeFaultException($"The library {library.Name} compiles no more: {error}");
    }

    /// <summary>Drops the references into a Lua state that is being replaced.</summary>
    public void ForgetCompiled()
    {
        foreach (FunctionLibrary library in _libraries.Values)
        {
            library.Parts.Clear();
            library.Compiled = null;
            library.PartBytes = 0;
        }
    }

    /// <summary>Loads a library from source that includes the shebang line. Returns null on error.</summary>
    public FunctionLibrary? Load(byte[] code, bool replaces, out string error) =>
        Load(code, replaces, out error, out _);

    /// <summary>Also names the library that already defines one of the functions, if that is the error.</summary>
    public FunctionLibrary? Load(byte[] code, bool replaces, out string error, out string? conflictingLibrary) =>
        Load(code, replaces, LoadKind.Requested, out error, out conflictingLibrary);

    private FunctionLibrary? Load(byte[] code, bool replaces, LoadKind kind, out string error,
        out string? conflictingLibrary)
    {
        conflictingLibrary = null;
        if (!LibraryHeader.TryRead(code, out string name, out int codeStart, out error))
            return null;
        _libraries.TryGetValue(name, out FunctionLibrary? old);
        if (old is not null && !replaces)
        {
            error = $"ERR Library '{name}' already exists";
            return null;
        }

        if (Build(name, code, codeStart, kind, out error) is not { } library)
            return null;
        RegisteredFunction? taken = library.Functions.FirstOrDefault(function => IsInOtherLibrary(function.Name, old));
        if (taken is not null)
        {
            error = $"ERR Function {taken.Name} already exists";
            conflictingLibrary = _functions[taken.Name].Library.Name;
            Release(library);
            return null;
        }

        if (kind == LoadKind.Requested && !TryCharge(library, old))
        {
            error = Encoding.ASCII.GetString(Errors.OverHardLimit(Version));
            Release(library);
            return null;
        }

        if (old is not null)
            Delete(name);
        Add(library);
        if (old?.Code.SequenceEqual(code) != true)
            WarnIfCounting(library);
        return library;
    }

    public bool Delete(string name)
    {
        if (!_libraries.Remove(name, out FunctionLibrary? library))
            return false;
        foreach (RegisteredFunction function in library.Functions)
            _functions.TryRemove(function.Name, out _);
        Release(library);
        UpdateTotals(library, sign: -1);
        scripts.Context.Databases.Journal.OnFunctionsChanged();
        return true;
    }

    public void Clear()
    {
        foreach (FunctionLibrary library in _libraries.Values)
            Release(library);
        _libraries.Clear();
        _functions.Clear();
        scripts.Context.Databases.Journal.OnFunctionsChanged();
        Volatile.Write(ref _count, 0);
        Volatile.Write(ref _bytes, 0);
        Volatile.Write(ref _computedTextBytes, 0);
    }

    /// <summary>Loads all of the libraries or, on an error, none, as FUNCTION RESTORE does.</summary>
    public bool TryRestore(List<byte[]> codes, bool flushes, bool replaces, out string error)
    {
        FunctionLibrary[] before = [.. All];
        if (flushes)
            Clear();
        foreach (byte[] code in codes)
        {
            if (Load(code, replaces, out error) is not null)
                continue;
            error = error.Replace("'", "", StringComparison.Ordinal); // Redis omits the quotes in FUNCTION RESTORE
            RollBackTo(before);
            return false;
        }

        error = "";
        return true;
    }

    public void Save(RdbExtras extras)
    {
        foreach (FunctionLibrary library in _libraries.Values)
            extras.Functions.Add(library.Code);
        if (_libraries.Count > 0 && Version >= GroupVersion.IsolatedScripts)
            SavedFunctions.Write(extras, All);
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        Dictionary<string, List<RegisteredFunction>> saved = SavedFunctions.Read(extras);
        foreach (byte[] code in extras.Functions)
        {
            if (!LibraryHeader.TryRead(code, out string name, out int codeStart, out string error))
                throw new FormatException(error);
            if (saved.Remove(name, out List<RegisteredFunction>? functions))
                Add(new FunctionLibrary(name, code, codeStart, functions));
            else if (Load(code, replaces: false, LoadKind.Reload, out error, out _) is null)
                throw new FormatException(error);
        }
    }

    /// <summary>FUNCTION LOAD refuses such a library, but one that is copied from a Redis must load.</summary>
    private void WarnIfCounting(FunctionLibrary library)
    {
        string source = Encoding.Latin1.GetString(library.Code.AsSpan(library.CodeStart));
        if (LibraryCounters.Find(source, GroupVersion.Newest) is { } counter)
        {
            scripts.Log(WarningLevel, $"The function library '{library.Name}' counts in its variable '{counter}', "
                + "which does not keep its value between calls here. Count in a key, for example with INCR");
        }
    }

    private void RollBackTo(FunctionLibrary[] libraries)
    {
        Clear();
        foreach (FunctionLibrary library in libraries)
        {
            if (Version >= GroupVersion.IsolatedScripts)
                Add(library with { Compiled = null });
            else
                Load(library.Code, replaces: false, LoadKind.Reload, out _, out _);
        }
    }

    /// <summary>A short loop can register any number of functions.</summary>
    private bool TryCharge(FunctionLibrary library, FunctionLibrary? replaced)
    {
        long bytes = BytesBeyondSource(library) - (replaced is null ? 0 : BytesBeyondSource(replaced));
        if (Version < GroupVersion.ChargedResults || bytes <= 0)
            return true;
        if (bytes > scripts.Context.Budget.Available)
            return false;
        scripts.Context.Budget.Charge(bytes);
        return true;

        static long BytesBeyondSource(FunctionLibrary one) =>
            ((long)one.Functions.Count * EntryBytes) + one.ComputedTextBytes;
    }

    private bool IsInOtherLibrary(string function, FunctionLibrary? replaced) =>
        _functions.TryGetValue(function, out (FunctionLibrary Library, RegisteredFunction) found)
            && found.Library != replaced;

    private void Release(FunctionLibrary library)
    {
        ReleaseParts(library);
        if (library.Compiled is { } compiled)
            scripts.Release(compiled);
    }

    private void ReleaseParts(FunctionLibrary library)
    {
        foreach (int part in library.Parts.Values)
        {
            if (part != library.Compiled)
                scripts.Release(part);
        }

        library.Parts.Clear();
        library.PartBytes = 0;
    }

    /// <summary>Adds a library to the totals (sign 1), or subtracts it (sign -1).</summary>
    private void UpdateTotals(FunctionLibrary library, int sign)
    {
        Volatile.Write(ref _count, _count + sign);
        Volatile.Write(ref _bytes,
            _bytes + sign * (library.Code.Length + (1L + library.Functions.Count) * EntryBytes));
        Volatile.Write(ref _computedTextBytes, _computedTextBytes + sign * library.ComputedTextBytes);
    }

    private void Add(FunctionLibrary library)
    {
        UpdateTotals(library, sign: 1);
        _libraries.Add(library.Name, library);
        scripts.Context.Databases.Journal.OnFunctionsChanged();
        foreach (RegisteredFunction function in library.Functions)
            _functions[function.Name] = (library, function);
    }

    private FunctionLibrary? Build(string name, byte[] code, int codeStart, LoadKind kind, out string error)
    {
        ScriptEngine engine = scripts.EnsureEngine();
        FunctionLibrary? library = CompileAndRun(engine, name, code, codeStart, kind, out error);
        if (library is not null || kind == LoadKind.Requested)
            return library;

        // The library has loaded before, but perhaps in Redis or under the rules of another engine.
        foreach (int version in ScriptEngine.Versions)
        {
            if (library is not null || version == engine.Version)
                continue;
            using ScriptEngine other = scripts.CreateEngine(version);
            library = CompileAndRun(other, name, code, codeStart, kind, out error);
        }

        library?.Compiled = null; // the reference ends with the other engine
        return library;
    }

    private static FunctionLibrary? CompileAndRun(ScriptEngine engine, string name, byte[] code, int codeStart,
        LoadKind kind, out string error)
    {
        if (engine.CompileLibrary(code.AsSpan(codeStart), out error) is not { } compiled)
        {
            error = $"ERR Error compiling function: {error}";
            return null;
        }

        bool isRequested = kind == LoadKind.Requested;
        IReadOnlyList<RegisteredFunction>? functions = engine.LoadLibrary(compiled, isRequested, out error);
        if (functions is { Count: > 0 })
            return new FunctionLibrary(name, code, codeStart, functions) { Compiled = compiled };
        error = functions is null ? $"ERR Error registering functions: {error}" : "ERR No functions registered";
        engine.Release(compiled);
        return null;
    }
}
