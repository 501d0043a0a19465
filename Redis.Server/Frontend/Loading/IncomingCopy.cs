using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// An RDB file that arrives in chunks, as Raft log entries, to replace the cluster's data (in a full sync from an
/// upstream Redis, for example). A background thread parses it into separate databases, so the cluster's data stays
/// untouched until the file is complete.
/// </summary>
internal sealed class IncomingCopy : IDisposable
{
    public const string ThreadName = "incoming copy";

    // When more bytes than this wait to be parsed, the leader stops reading further chunks from the sender. At twice
    // this size the apply thread blocks, so further chunks stay in the log. The limit scales with the heap, which must
    // also hold both the old and the new dataset.
    private static long MaxQueuedBytes =>
        Math.Clamp(NodeHeap.OfProcess.Bytes / HeapBudget.IncomingChunksDivisor, 1024 * 1024, 32 * 1024 * 1024);

    private readonly ChunkStream _chunks = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly BackgroundThread _thread;
    private volatile RdbReader _reader;
    private volatile bool _hasEnded;
    private volatile Exception? _failure;

    public IncomingCopy(DataOptions options, long now, int groupVersion, Action<string>? repaired = null)
    {
        Databases = new Databases { Now = now };
        Version = groupVersion;
        Databases.CountMemoryAsIn(groupVersion);
        _reader = new RdbReader(_chunks, options)
        {
            Loader = static () => Platform.IsSimulated ? new DirectKeyLoader() : new KeyLoader(),
            // From this group version on, the file may use any database number, regardless of the configured limit.
            DatabaseLimit = groupVersion >= GroupVersion.SourceBypassesLimits ? int.MaxValue : options.Databases,
            GroupVersion = groupVersion,
            RestoresLayout = false,
            Repaired = repaired,
            Allocating = new HeapGuard().OnAllocating,
        };
        _thread = BackgroundThread.Start(ThreadName, Load);
    }

    /// <summary>The group version by whose rules the file is read.</summary>
    public int Version { get; }

    /// <summary>The loaded keys. Valid after <see cref="Complete"/>.</summary>
    public Databases Databases { get; private set; }

    /// <summary>The file's auxiliary fields and functions. Valid after <see cref="Complete"/>.</summary>
    public RdbExtras Extras => _reader.Extras;

    /// <summary>The file's RDB version. Valid after <see cref="Complete"/>.</summary>
    public int FileVersion => _reader.FileVersion;

    /// <summary>Keys read so far. Thread-safe.</summary>
    public long Keys => _reader.KeysRead;

    /// <summary>Whether chunks arrive faster than they are parsed. Thread-safe.</summary>
    public bool IsFull => _chunks.QueuedBytes > MaxQueuedBytes;

    /// <summary>Why the file is corrupt or unsupported; null if no error was found so far. Thread-safe.</summary>
    public string? Refusal => (_failure as RdbFormatException)?.Message;

    /// <summary>The memory that the keys take so far. Thread-safe.</summary>
    public long UsedMemory
    {
        get
        {
            // Databases.UsedMemory is updated only by log entries.
            long bytes = 0;
            foreach (Keyspace keyspace in Databases.Used)
                bytes += keyspace.UsedMemory;

            return bytes;
        }
    }

    /// <summary>Whether the file has been read to its end, or has failed. Thread-safe.</summary>
    public bool HasEnded => _hasEnded;

    /// <summary>Whether all chunks that were added have been parsed. Thread-safe.</summary>
    public bool IsIdle => _hasEnded || _chunks.IsStarved;

    /// <summary>
    /// Whether this node ran out of memory and discarded the keys. Other nodes may have loaded them, so this must not
    /// decide what an entry does. Thread-safe.
    /// </summary>
    public bool IsTooLarge => _failure is OutOfMemoryException;

    /// <summary>Waits until all chunks are parsed, and returns whether this node had the memory for them.</summary>
    public bool TryFinish()
    {
        _chunks.End();
        _thread.Join();
        return !IsTooLarge;
    }

    /// <summary>Adds the next chunk. Blocks if the parser is far behind.</summary>
    public void Add(ReadOnlySpan<byte> chunk) => _chunks.Add(chunk.ToArray(), 2 * MaxQueuedBytes);

    /// <summary>Waits until all chunks are parsed. Returns null, or why the file cannot be loaded.</summary>
    public string? Complete()
    {
        _ = TryFinish();
        if (_failure is not (null or RdbFormatException))
            throw new InvalidOperationException("The copy could not be loaded", _failure);
        return Refusal;
    }

    /// <summary>Abandons the file and stops the thread.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _chunks.Abandon();
    }

    private void Load()
    {
        // These empty replacements are allocated first, because there may be no memory left after a failure.
        RdbReader emptyReader = new(Stream.Null, new DataOptions());
        Databases emptyDatabases = new();
        try
        {
            _reader.Load(Databases, _stop.Token);
        }
        catch (Exception exception)
        {
            _failure = exception; // reported by Complete

            // Frees the keys.
            _reader = emptyReader;
            Databases = emptyDatabases;
        }
        finally
        {
            _chunks.Abandon();
            _hasEnded = true;
        }
    }
}
