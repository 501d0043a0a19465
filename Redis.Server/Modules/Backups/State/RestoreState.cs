using Redis.Server.Engine.Changes;

namespace Redis.Server.Modules.Backups;

/// <summary>The progress of a restore.</summary>
/// <param name="Received">The bytes received so far.</param>
/// <param name="ActiveAt">The timestamp of the restore's latest log entry, in Unix milliseconds.</param>
internal sealed record RestoreProgress(long Received, long ActiveAt)
{
    public double IdleSeconds(long now) => Math.Max(0, now - ActiveAt) / 1000.0;

    /// <summary>The warning that is shown while the restore is unfinished.</summary>
    public string Warning(long now) => FormattableString.Invariant(
        $"a restore is unfinished, and writes are refused. {Received} bytes have arrived, the last {IdleSeconds(now):0} s ago")
        + ". If it was interrupted, run restore again, or keep the present data with RAFT.RESTORE ABORT";
}

/// <summary>
/// The replicated state of a restore. The backup's RDB file arrives in log entries, and replaces the data only when it
/// is complete. Apply thread only, except where a method or property is documented otherwise.
/// </summary>
/// <remarks>A restore's id is the log index of the entry that began it.</remarks>
internal sealed class RestoreState(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-restored-id";
    private const string NotInProgress = "ERR this restore is not under way: it was given up, or another one has begun";

    // The RDB file that is being received. DataReplacement loads a file and swaps it in as the new dataset.
    // The restore is in progress only while DataReplacement is loading this same file.
    private IncomingCopy? _file;
    private long _id;
    private volatile RestoreProgress _progress = new(Received: 0, ActiveAt: 0);
    private long _lastRestoredId; // lets End recognize a retry

    /// <summary>Whether a restore is in progress, during which clients cannot write. Thread-safe.</summary>
    public bool IsInProgress => Volatile.Read(ref _file) is { } file && file == DataReplacement.Of(context).Copy;

    /// <summary>Null unless a restore is in progress. Thread-safe.</summary>
    public RestoreProgress? Progress => IsInProgress ? _progress : null;

    /// <summary>Raised when a restore starts.</summary>
    public event Action? Begun;

    /// <summary>Raised when a restore ends, with whether the backup has replaced the data.</summary>
    public event Action<bool>? Ended;

    public static RestoreState Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new RestoreState(owner));

    /// <summary>The error reply if no restore may begin; otherwise null.</summary>
    /// <param name="replaces">Whether existing keys may be deleted.</param>
    public string? RefusalOfBegin(bool replaces)
    {
        long keys = UserData.CountKeys(context);
        if (context.State.IsReplica)
            return "ERR the cluster follows a Redis: end that with REPLICAOF NO ONE";
        if (!replaces && keys > 0)
            return $"ERR the cluster has {keys} keys";
        return null;
    }

    /// <summary>Starts a restore, and discards any unfinished earlier restore. Returns its id.</summary>
    public long Begin()
    {
        context.State.Waiting.UnblockAll();
        _id = context.Step.Entry.Index;
        _progress = new RestoreProgress(Received: 0, context.Now);
        Volatile.Write(ref _file, DataReplacement.Of(context).BeginCopy());
        Begun?.Invoke();
        return _id;
    }

    /// <summary>Adds a chunk, and ignores one that was sent again. Returns an error reply, or null.</summary>
    public string? Add(long id, long offset, ReadOnlySpan<byte> chunk)
    {
        if (FileInProgress(id) is not { } file)
            return NotInProgress;

        if (offset > _progress.Received)
            return $"ERR the next piece begins at {_progress.Received}";

        if (offset == _progress.Received)
        {
            file.Add(chunk);
            _progress = new RestoreProgress(offset + chunk.Length, context.Now);
        }

        return file.Refusal is { } refusal ? $"ERR {refusal}" : null;
    }

    /// <summary>
    /// Whether this node's loader lags, so that the sender should slow down. The value differs between nodes, so it may
    /// affect only the reply.
    /// </summary>
    public bool IsLoaderLagging => Volatile.Read(ref _file) is { IsFull: true };

    /// <summary>
    /// Waits until the file is loaded. Returns an error reply, or null if <see cref="End"/> can follow.
    /// </summary>
    public string? WaitUntilLoaded(long id)
    {
        if (FileInProgress(id) is not { } file)
            return NotInProgress;

        if (!file.TryFinish())
            return "OOM this node has no memory for the backup. Cancel the restore with RAFT.RESTORE ABORT";
        if (file.Complete() is { } refusal)
            return $"ERR {refusal}";
        return null;
    }

    /// <summary>Switches to the restored keys, users, functions and scripts. Returns an error reply, or null.</summary>
    /// <param name="id">The restore.</param>
    /// <param name="keepsUsers">Whether the present users stay, instead of the backup's.</param>
    public string? End(long id, bool keepsUsers = false)
    {
        if (FileInProgress(id) is not { } file)
        {
            bool isRetry = id == _lastRestoredId && !IsInProgress;
            return isRetry ? null : NotInProgress;
        }

        // Adopt swaps in the keys and functions.
        if (DataReplacement.Of(context).Adopt(file) is { } refusal)
        {
            Close(isRestored: false);
            return $"ERR {refusal}";
        }

        if (context.Version >= GroupVersion.StoppedStreams)
            context.State.Changes.StopCopied(ChangeStreamOf(file.Extras));

        // The other parts of the state, such as users, restore themselves from the file's auxiliary fields.
        foreach (ISnapshotPart part in context.State.SnapshotParts)
        {
            if (!keepsUsers || part is not ReplicatedUsers)
                part.RestoreBackup(file.Extras);
        }

        // With sharding, all groups share users and scripts, so that module must learn of the change.
        context.State.SharedItemObserver?.OnBackupRestored();
        _lastRestoredId = id;
        Close(isRestored: true);
        return null;
    }

    /// <summary>Cancels the restore, and keeps the current data.</summary>
    public void Abort() => Close(isRestored: false);

    public void Save(RdbExtras extras)
    {
        if (_lastRestoredId != 0)
            extras.Add(Field, new ByteBuilder().Put(_lastRestoredId).ToArray());
    }

    // Earlier snapshots lack the id, and it decides only a reply.
    public void SaveForDigest(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras) =>
        _lastRestoredId = extras.Find(Field) is { } bytes ? new ByteReader(bytes.AsSpan(), 0).Long() : 0;

    private static ChangeStreamOptions? ChangeStreamOf(RdbExtras backup)
    {
        try
        {
            return DataOptionsPart.Read(backup).ChangeStream;
        }
        catch (FormatException)
        {
            return null; // the keys are restored, and the node must not stop
        }
    }

    private void Close(bool isRestored)
    {
        if (IsInProgress)
        {
            DataReplacement.Of(context).DropCopy();
            Ended?.Invoke(isRestored);
        }

        Volatile.Write(ref _file, null);
    }

    private IncomingCopy? FileInProgress(long id) => IsInProgress && id == _id ? _file : null;
}
