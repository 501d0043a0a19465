using System.Buffers;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting;

internal sealed class CachedScript(string sha, byte[] body, ScriptHeader header)
{
    private bool _isRemoved;

    public string Sha => sha;

    public byte[] Body => body;

    public ScriptHeader Header => header;

    /// <summary>The Lua registry reference of the compiled script, or null until it is first compiled.</summary>
    public int? Compiled { get; set; }

    /// <summary>Whether static analysis shows that the script calls no write command. Set on compilation.</summary>
    public bool IsInferredReadOnly { get; set; }

    /// <summary>Whether the script has been removed from the cache. Thread-safe.</summary>
    public bool IsRemoved
    {
        get => Volatile.Read(ref _isRemoved);
        set => Volatile.Write(ref _isRemoved, value);
    }

    /// <summary>The script's node in the LRU list of EVAL scripts, or null if it is "pinned": never evicted.</summary>
    public LinkedListNode<CachedScript>? LruNode { get; set; }

    /// <summary>The value of the cache's use counter when the script was last used.</summary>
    public long LastUse { get; set; }
}

/// <summary>
/// The script cache, keyed by SHA-1. It is part of the replicated state, so only log entries add scripts, remove them
/// or change their LRU order. Scripts from SCRIPT LOAD stay until SCRIPT FLUSH; scripts from EVAL are evicted in LRU
/// order, as in Redis 7.4 and later.
/// </summary>
/// <remarks>Only the apply thread modifies the cache; lookups are thread-safe.</remarks>
/// <param name="release">Releases the Lua registry reference of a compiled script.</param>
internal sealed class ScriptCache(Action<int> release) : ISnapshotPart
{
    /// <summary>The length of a SHA-1 digest in hexadecimal digits.</summary>
    public const int DigestLength = 40;

    /// <summary>The maximum number of EVAL scripts in the cache.</summary>
    public const int MaxEvalScripts = 500;

    // The names of the snapshot's auxiliary fields for pinned (SCRIPT LOAD) and evictable (EVAL) scripts.
    private const string PinnedField = "raft-script";
    private const string EvictableField = "raft-eval-script";

    // Estimated overhead per script: the digest string, the object and the dictionary entry.
    private const int EntryBytes = 240;

    private const int CacheSlots = 64;

    private readonly ConcurrentDictionary<string, CachedScript> _scripts = new();
    private readonly LinkedList<CachedScript> _lru = new(); // least recently used first
    private long _bytes;
    private long _evicted;
    private long _uses;

    // Direct-mapped caches, by source and by digest. Eviction leaves them alone, so a hit must check IsRemoved.
    private readonly CachedScript?[] _lookupCache = new CachedScript?[CacheSlots];
    private readonly CachedScript?[] _digestCache = new CachedScript?[CacheSlots];

    public bool IsUserData => true;

    /// <summary>The number of cached scripts. Thread-safe.</summary>
    public int Count => _scripts.Count;

    /// <summary>The estimated memory use of all scripts: source plus overhead. Thread-safe.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The number of scripts evicted since startup (INFO evicted_scripts). Thread-safe.</summary>
    public long Evicted => Volatile.Read(ref _evicted);

    /// <summary>The digests of the scripts that are never evicted, in no particular order.</summary>
    public IEnumerable<string> PinnedDigests =>
        _scripts.Values.Where(script => script.LruNode is null).Select(script => script.Sha);

    /// <summary>Computes a script's SHA-1 digest as 40 lowercase hexadecimal digits.</summary>
    [SuppressMessage("Security", "CA5350", Justification = "Redis names scripts by SHA-1.")]
    public static string ComputeDigest(ReadOnlySpan<byte> body) => Convert.ToHexStringLower(SHA1.HashData(body));

    /// <summary>Finds a script by its digest, ignoring case. Thread-safe.</summary>
    public CachedScript? Find(ReadOnlySpan<byte> sha)
    {
        if (sha.Length != DigestLength)
            return null;

        // A cheap hash of the first three digits. A collision only costs a cache miss.
        ref CachedScript? cacheSlot = ref _digestCache[(sha[0] + (17 * sha[1]) + (71 * sha[2])) % CacheSlots];
        CachedScript? script = Volatile.Read(ref cacheSlot);
        if (script is { IsRemoved: false } && Ascii.Equals(sha, script.Sha))
            return script;
        Span<char> name = stackalloc char[DigestLength];
        if (Ascii.ToLower(sha, name, out _) != OperationStatus.Done
            || !_scripts.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(name, out script))
        {
            return null;
        }

        Volatile.Write(ref cacheSlot, script);
        return script;
    }

    /// <summary>Finds a script by its lowercase digest. Thread-safe.</summary>
    public CachedScript? Find(string sha) => _scripts.GetValueOrDefault(sha);

    /// <summary>
    /// Finds a script by its source. Clients repeat the same scripts, so a small direct-mapped cache is checked first:
    /// comparing the source is cheaper than hashing it. Thread-safe.
    /// </summary>
    public CachedScript? FindBySource(ReadOnlySpan<byte> body)
    {
        // A cheap hash of three sampled bytes. A collision only costs a cache miss.
        int sampleHash = body.IsEmpty ? 0 : body[^1] + (3 * body[body.Length / 2]) + (7 * body[body.Length * 2 / 3]);
        ref CachedScript? cacheSlot = ref _lookupCache[(body.Length + sampleHash) % _lookupCache.Length];
        CachedScript? script = Volatile.Read(ref cacheSlot);
        if (script is { IsRemoved: false } && body.SequenceEqual(script.Body))
            return script;
        script = Find(ComputeDigest(body));
        if (script is not null)
            Volatile.Write(ref cacheSlot, script);
        return script;
    }

    /// <summary>Adds the script, or pins the cached copy, so that it stays until SCRIPT FLUSH.</summary>
    public void Pin(CachedScript script)
    {
        if (Find(script.Sha) is not { } known)
        {
            Add(script);
        }
        else if (known.LruNode is { } node)
        {
            _lru.Remove(node);
            known.LruNode = null;
        }
    }

    /// <summary>Adds an EVAL script, evicting the least recently used one if the cache is full.</summary>
    public void AddEvictable(CachedScript script)
    {
        if (_lru.Count >= MaxEvalScripts)
        {
            Remove(_lru.First!.Value);
            Volatile.Write(ref _evicted, _evicted + 1);
        }

        Add(script);
        script.LruNode = _lru.AddLast(script);
        script.LastUse = ++_uses;
    }

    /// <summary>Marks the script as most recently used. Call only while applying a log entry.</summary>
    public void Touch(CachedScript script)
    {
        if (script.LruNode is not { } node || node == _lru.Last)
            return;

        _lru.Remove(node);
        _lru.AddLast(node);
        script.LastUse = ++_uses;
    }

    /// <summary>
    /// Whether the script is near eviction: roughly in the older half of the LRU list. A read-only call normally runs
    /// on one node, and cannot update the replicated LRU order. So a read-only call of such a script goes through the
    /// log instead, which marks the script as recently used on every node.
    /// </summary>
    public bool IsNearEviction(CachedScript script) => script.LruNode is not null && _lru.Count > MaxEvalScripts / 2
        && _uses - script.LastUse > MaxEvalScripts / 2;

    /// <summary>Drops the references into a Lua state that is being replaced.</summary>
    public void ForgetCompiled()
    {
        foreach (CachedScript script in _scripts.Values)
            script.Compiled = null;
    }

    public void Clear()
    {
        foreach (CachedScript script in _scripts.Values)
            Release(script);

        _scripts.Clear();
        _lru.Clear();
        Array.Clear(_lookupCache);
        Array.Clear(_digestCache);
        Volatile.Write(ref _bytes, 0);
    }

    public void Save(RdbExtras extras)
    {
        foreach (string name in PinnedDigests)
            extras.Add(PinnedField, _scripts[name].Body);
        foreach (CachedScript script in _lru)
            extras.Add(EvictableField, script.Body);
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        foreach ((byte[] name, byte[] body) in extras)
        {
            bool isEvictable = name.AsSpan().SequenceEqual("raft-eval-script"u8);
            if (!isEvictable && !name.AsSpan().SequenceEqual("raft-script"u8))
                continue;
            if (!ScriptHeader.TryRead(body, out ScriptHeader header, out string error))
                throw new FormatException(error);
            CachedScript script = new(ComputeDigest(body), body, header);
            if (isEvictable)
                AddEvictable(script);
            else
                Pin(script);
        }
    }

    private static long BytesOf(CachedScript script) => script.Body.Length + EntryBytes;

    private void Add(CachedScript script)
    {
        _scripts[script.Sha] = script;
        Volatile.Write(ref _bytes, _bytes + BytesOf(script));
    }

    private void Remove(CachedScript script)
    {
        _scripts.TryRemove(script.Sha, out _);
        _lru.Remove(script.LruNode!);
        Volatile.Write(ref _bytes, _bytes - BytesOf(script));
        Release(script);
    }

    private void Release(CachedScript script)
    {
        script.IsRemoved = true;
        if (script.Compiled is { } compiled)
            release(compiled);
    }
}
