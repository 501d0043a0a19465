using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Snapshots;

/// <summary>
/// Loads an RDB file, at startup or when the leader has sent one. The old keys are dropped, and a background thread
/// reads the file into new databases, which the apply loop swaps in at the end. Meanwhile the loop keeps answering INFO
/// and similar commands.
/// </summary>
internal sealed class RdbLoader(CommandContext context, ServerApplyLoop applyLoop, ServerOptions options,
    ILogger logger) : IDisposable
{
    private const long MinBytesToForceCollection = 8 << 20;
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);

    private readonly CancellationTokenSource _stop = new();
    private readonly IInitialData[] _importers =
        [.. options.Modules.OfType<ServerModule>()
            .Select(module => module.CreateInitialData(options, context, logger))
            .OfType<IInitialData>()];

    /// <summary>The progress of the current load, or of the last one.</summary>
    public LoadingProgress Progress { get; private set; } = LoadingProgress.None;

    /// <summary>Whether the directory has data that a new cluster can import.</summary>
    public bool HasData(SnapshotStore store) => store.Exists || _importers.Any(importer => importer.Exists);

    /// <summary>
    /// Replaces the state with the snapshot file, or with the files that a Redis has left in the data directory. The
    /// old state is freed first, so that memory never holds both. Must not be called on the apply thread.
    /// </summary>
    /// <param name="store">Holds the file.</param>
    /// <param name="clusterId">The cluster that the snapshot must belong to.</param>
    /// <param name="mayImport">
    /// Whether the data of a Redis or of another cluster is accepted too, to bootstrap a cluster with.
    /// </param>
    /// <returns>The snapshot's metadata; null for imported data, which has no position in the log.</returns>
    /// <exception cref="StorageException">
    /// The file is damaged, belongs to another cluster, or holds an unsupported type.
    /// </exception>
    public RaftSnapshot? Load(SnapshotStore store, string clusterId, bool mayImport = false)
    {
        if (mayImport && TryImportThroughModules(store, clusterId))
        {
            WarnIfFull(isImport: true);
            return null;
        }

        SnapshotFields? fields = null;
        try
        {
            using Stream file = store.OpenRead();
            ulong checksum = RdbChecksum.Read(file);
            fields = ReadFields(store, clusterId, mayImport);
            ReplaceState(file, store.Path, fields);
            WarnIfFull(isImport: fields is null);
            if (fields is null)
                return null;

            SnapshotId id = new(fields.Last, store.Size, checksum);
            return new RaftSnapshot(id, fields.Time, fields.Configuration);
        }
        catch (OutOfMemoryException exception)
        {
            throw SnapshotRefusedException.ForTooLarge(store.Path, Progress.UsedMemory, exception);
        }
        catch (ForeignFileException) when (MatchesChecksum(store) == false)
        {
            // The damage is in the fields that name the cluster.
            throw new SnapshotDamagedException(store.Path, "does not have the content that was written");
        }
        catch (Exception exception) when (exception is RdbFormatException or FormatException or EndOfStreamException)
        {
            throw ExplainUnreadable(store, exception, isImport: mayImport && fields is null);
        }
    }

    /// <summary>Whether a received file has the size and the checksum that the leader announced.</summary>
    public static bool IsIntact(Stream file, SnapshotId id) =>
        file.Length == id.Size && RdbChecksum.Compute(file) == id.Checksum;

    /// <summary>Cancels a load in progress.</summary>
    public void Dispose() => _stop.Cancel();

    private static StorageException ExplainUnreadable(SnapshotStore store, Exception exception, bool isImport)
    {
        // Without a checksum, the type of the exception decides.
        bool isUndamaged = MatchesChecksum(store) ?? (exception is RdbUnsupportedException);
        if (isImport)
        {
            return isUndamaged
                ? SnapshotRefusedException.ForUnsupported(store.Path, exception)
                : SnapshotRefusedException.ForDamagedCopy(store.Path, exception);
        }

        if (!isUndamaged)
            return new SnapshotDamagedException(store.Path, SnapshotRefusedException.Printable(exception));

        return exception is RdbFormatException { BadKey: { } key }
            ? SnapshotRefusedException.ForBadKey(store.Path, key)
            : SnapshotRefusedException.ForNewerVersion(store.Path, exception);
    }

    /// <summary>
    /// Loads RDB data, and returns the offset at which it ends; in an append-only file, commands follow there.
    /// <paramref name="fields"/> is the snapshot's Raft metadata, or null for imported data. With
    /// <paramref name="readsLikeRedis"/>, only keys and functions count, even if the data is a copy of a snapshot.
    /// </summary>
    private long ReplaceState(Stream file, string path, SnapshotFields? fields, bool readsLikeRedis = false)
    {
        // An import may be refused if it exceeds this node's limits. A snapshot holds what the group has accepted.
        bool isImport = fields is null;
        RdbReader reader = new(file, ReadOptions(file))
        {
            Allocating = isImport ? new HeapGuard().OnAllocating
                : static bytes => ResidentLimit.OfProcess?.MakeSpaceFor(bytes),
            KeyRead = new LoadingDelay(() => options.Raft.Failures.KeyLoadDelay).KeyLoaded,
            Loader = static () => Platform.IsSimulated ? new DirectKeyLoader() : new KeyLoader(),
            DatabaseLimit = isImport ? options.Data.Databases : int.MaxValue,
            Repaired = warning => logger.LogWarning("{Warning}", warning),
            BlamesKeyForAnyError = true,
        };
        Databases loaded = new() { Now = fields?.Time ?? Platform.UnixMilliseconds };
        Progress = new LoadingProgress(reader, file.Length);
        FreeState();
        using (Platform.Time.CreateTimer(_ => Report(path), null, ReportInterval, ReportInterval))
            reader.Load(loaded, _stop.Token);

        Progress.End();
        RdbExtras extras = readsLikeRedis ? reader.Extras.WithoutFields() : reader.Extras;
        applyLoop.Invoke(() => Adopt(loaded, extras));
        if (isImport && SnapshotFields.Read(extras) is { } origin)
        {
            ClusterOrigins.Of(context).OnImported(origin.ClusterId);
            context.State.Pause.Restore([]); // it concerned the other cluster's clients
        }

        logger.LogInformation("Loaded {Keys} keys from {File} in {Milliseconds} ms", reader.KeysRead, path,
            Platform.UnixMilliseconds - Progress.StartedAt);
        return reader.Offset;
    }

    /// <summary>
    /// Drops the keys, and forces a garbage collection. Otherwise the collector would let the heap double first. The
    /// pause is short because hardly anything survives, and the node serves no data meanwhile.
    /// </summary>
    private void FreeState()
    {
        long bytes = context.Databases.UsedMemory + (DataReplacement.Of(context).Copy?.UsedMemory ?? 0);
        applyLoop.Invoke(() =>
        {
            DataReplacement.Of(context).DropCopy();
            context.Databases.Flush();
        });
        if (bytes >= MinBytesToForceCollection)
            GC.Collect();
    }

    /// <summary>
    /// Reads the data options with which the file was saved. This node's own options may be outdated, or may still be
    /// the defaults.
    /// </summary>
    private static DataOptions ReadOptions(Stream file)
    {
        RdbReader reader = new(file, new DataOptions());
        reader.ReadFields();
        file.Position = 0;
        return DataOptionsPart.Read(reader.Extras);
    }

    /// <summary>
    /// Lets modules import the files that a Redis has left, such as its append-only file. Returns false if none did, or
    /// if the directory has a snapshot of this cluster.
    /// </summary>
    private bool TryImportThroughModules(SnapshotStore store, string clusterId)
    {
        if (store.Exists && IsSnapshotOf(store, clusterId))
            return false;

        InitialLoad load = new(store.Exists ? store.Path : null, LoadBase, applyLoop.Invoke, _stop.Token);
        try
        {
            return _importers.Any(importer => importer.TryLoad(load));
        }
        catch (Exception exception)
        {
            // Discard the partly imported data.
            applyLoop.Invoke(() => Adopt(new Databases { Now = Platform.UnixMilliseconds }, []));
            if (exception is OutOfMemoryException)
                throw SnapshotRefusedException.ForTooLarge(options.Directory, Progress.UsedMemory, exception);

            throw;
        }
    }

    private static bool IsSnapshotOf(SnapshotStore store, string clusterId)
    {
        using Stream file = store.OpenRead();
        return RdbHeader.Read(file)?.ClusterId == clusterId;
    }

    /// <summary>
    /// Loads the RDB part of the files that a module imports, such as the base of an append-only file. A Redis has
    /// run on that data since, so what a node has recorded in it, such as the Redis that it follows, is out of date.
    /// </summary>
    private long LoadBase(FileStream file)
    {
        try
        {
            return ReplaceState(file, file.Name, fields: null, readsLikeRedis: true);
        }
        catch (RdbUnsupportedException exception)
        {
            throw SnapshotRefusedException.ForUnsupported(file.Name, exception);
        }
        catch (Exception exception) when (exception is RdbFormatException or EndOfStreamException)
        {
            throw SnapshotRefusedException.ForDamagedCopy(file.Name, exception);
        }
    }

    /// <summary>
    /// Reads the snapshot's Raft metadata. For a file of a Redis or of another cluster, returns null if it may be
    /// imported, and throws otherwise.
    /// </summary>
    private static SnapshotFields? ReadFields(SnapshotStore store, string clusterId, bool mayImport)
    {
        using Stream file = store.OpenRead();
        RdbReader reader = new(file, new DataOptions());
        reader.ReadFields();
        SnapshotFields? fields = SnapshotFields.Read(reader.Extras);
        if (fields?.ClusterId == clusterId)
            return fields;

        if (mayImport)
            return null;

        string writer = fields is null ? "a redis-server" : $"cluster '{fields.ClusterId}'";
        throw new ForeignFileException(store.Path, writer, $"a node of cluster '{clusterId}'");
    }

    private static bool? MatchesChecksum(SnapshotStore store)
    {
        using Stream file = store.OpenRead();
        return RdbChecksum.Matches(file);
    }

    private void Adopt(Databases loaded, RdbExtras extras)
    {
        context.Databases.InvalidateWatches();
        context.Databases.ReplaceWith(loaded);
        foreach (ISnapshotPart part in context.State.SnapshotParts)
            part.Restore(extras);

        context.State.Waiting.Replies?.OnStateReplaced();
    }

    private void WarnIfFull(bool isImport)
    {
        long used = context.Budget.UsedBytes;
        long limit = HeapBudget.MaxMemoryFor(options.Heap.Bytes);
        bool evicts = options.Data.Evicts != EvictionScope.None;
        // It is normal for a cache's own snapshot to be a little above the limit.
        if (used <= limit || (evicts && !isImport))
            return;

        logger.LogWarning("This node is full: it has loaded {Used} MB of data, and has memory for {Limit} MB. "
            + "To take writes without {Consequence}, a container needs a limit of at least {Needed} MB",
            used >> 20, limit >> 20, evicts ? "evicting keys" : "OOM errors",
            HeapBudget.ContainerMegabytesFor(used));
    }

    private void Report(string path) => logger.LogInformation(
        "Loading {File}: {Keys} keys, {Percent:0.0} %", path, Progress.LoadedKeys, Progress.Percent);
}
