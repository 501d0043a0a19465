namespace Redis.Server.Engine.Values;

/// <summary>
/// Limits and encoding thresholds of the data types, named as in redis.conf. They affect encodings, errors and random
/// choices, so all replicas must use the same values at the same log index. Only log entries change them.
/// </summary>
internal sealed record DataOptions
{
    /// <summary>maxmemory, from <see cref="Formats.GroupVersion.MemoryBudget"/> on; 0: none.</summary>
    public long MaxMemory { get; init; }

    /// <summary>The keys that may be evicted, from <see cref="Formats.GroupVersion.Eviction"/> on.</summary>
    public EvictionScope Eviction { get; init; }

    /// <summary>The stream of changes, from <see cref="Formats.GroupVersion.ChangeStream"/> on; null: none.</summary>
    public ChangeStreamOptions? ChangeStream { get; init; }

    /// <summary>proto-max-bulk-len: the longest string, in bytes.</summary>
    public long ProtoMaxBulkLen { get; init; } = 512L * 1024 * 1024;

    /// <summary>list-max-listpack-size: elements per node, or -1 to -5 for 4 to 64 KiB.</summary>
    public int ListMaxListpackSize { get; init; } = -2;

    /// <summary>
    /// DEBUG QUICKLIST-PACKED-THRESHOLD: a list element of at least this many bytes gets its own node.
    /// </summary>
    public long QuickListPackedThreshold { get; init; } = 1L << 30;

    /// <summary>hash-max-listpack-entries</summary>
    public int HashMaxListpackEntries { get; init; } = 512;

    /// <summary>hash-max-listpack-value, in bytes.</summary>
    public int HashMaxListpackValue { get; init; } = 64;

    /// <summary>set-max-intset-entries</summary>
    public int SetMaxIntsetEntries { get; init; } = 512;

    /// <summary>set-max-listpack-entries</summary>
    public int SetMaxListpackEntries { get; init; } = 128;

    /// <summary>set-max-listpack-value, in bytes.</summary>
    public int SetMaxListpackValue { get; init; } = 64;

    /// <summary>zset-max-listpack-entries</summary>
    public int ZsetMaxListpackEntries { get; init; } = 128;

    /// <summary>zset-max-listpack-value, in bytes.</summary>
    public int ZsetMaxListpackValue { get; init; } = 64;

    /// <summary>hll-sparse-max-bytes</summary>
    public int HllSparseMaxBytes { get; init; } = 3000;

    /// <summary>stream-node-max-bytes; 0: no limit.</summary>
    public long StreamNodeMaxBytes { get; init; } = 4096;

    /// <summary>stream-node-max-entries; 0: no limit.</summary>
    public long StreamNodeMaxEntries { get; init; } = 100;

    /// <summary>
    /// stream-idmp-duration (seconds) and stream-idmp-maxsize: how long and how many ids of idempotent XADDs a stream
    /// remembers.
    /// </summary>
    public (long Duration, long MaxSize) StreamIdmp { get; init; } =
        (StreamProducers.DefaultDuration, StreamProducers.DefaultMaxSize);

    /// <summary>databases: the number of databases that SELECT accepts.</summary>
    public int Databases { get; init; } = 16;

    /// <summary>
    /// once-retention: how long the reply to a request with a token is kept for retries, in milliseconds.
    /// </summary>
    public long OnceRetention { get; init; } = 600_000;

    /// <summary>Whether expired keys are removed actively, and not only on access (DEBUG SET-ACTIVE-EXPIRE).</summary>
    public bool ExpiresActively { get; init; } = true;

    /// <summary>
    /// Whether scripts may call blocking commands, which then return without waiting (DEBUG SET-DISABLE-DENY-SCRIPTS).
    /// </summary>
    public bool ScriptsMayBlock { get; init; }

    /// <summary>Whether RESTORE takes payloads with a wrong checksum (DEBUG SET-SKIP-CHECKSUM-VALIDATION).</summary>
    public bool IgnoresChecksums { get; init; }
}
