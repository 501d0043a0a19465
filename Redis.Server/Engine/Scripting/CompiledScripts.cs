namespace Redis.Server.Engine.Scripting;

/// <summary>
/// Limits the compiled code of cached scripts, which lies in Lua's native heap where maxmemory does not count it. The
/// code that was compiled first is dropped first, and compiled again when it is next called. That is node-local, and
/// no script can observe it, as after loading a snapshot.
/// </summary>
/// <remarks>
/// This class only keeps the accounts. After Add, the caller passes each result of FindExcess to Remove and frees its
/// code in Lua, until FindExcess returns null.
/// </remarks>
internal sealed class CompiledScripts
{
    // The estimated size of compiled code: a fixed part, and a multiple of its source.
    private const int BytesPerScript = 1024;
    private const int BytesPerSourceByte = 2;

    private const int MemoryDivisor = 32;
    private const long MinLimit = 4 << 20;

    private readonly LinkedList<CachedScript> _oldestFirst = new();
    private readonly Dictionary<int, LinkedListNode<CachedScript>> _byReference = [];
    private long _bytes;

    public void Add(CachedScript script)
    {
        _byReference.Add(script.Compiled!.Value, _oldestFirst.AddLast(script));
        _bytes += BytesOf(script);
    }

    /// <summary>
    /// Marks the script with this Lua registry reference as not compiled. Other references, such as a library's, are
    /// ignored.
    /// </summary>
    public void Remove(int reference)
    {
        if (!_byReference.Remove(reference, out LinkedListNode<CachedScript>? node))
            return;

        _oldestFirst.Remove(node);
        _bytes -= BytesOf(node.Value);
        node.Value.Compiled = null;
    }

    /// <summary>
    /// Returns the reference of the oldest compiled script if the total is too large for a process with this much
    /// memory. Otherwise returns null. The newest script is always kept.
    /// </summary>
    public int? FindExcess(long memory) =>
        _oldestFirst.Count > 1 && _bytes > Math.Max(MinLimit, memory / MemoryDivisor)
            ? _oldestFirst.First!.Value.Compiled : null;

    private static long BytesOf(CachedScript script) =>
        BytesPerScript + ((long)BytesPerSourceByte * script.Body.Length);
}
