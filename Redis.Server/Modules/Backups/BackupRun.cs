using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Takes one backup of all shard groups of a cluster. The backup includes every write that was acknowledged before it
/// started. Followers produce the snapshots where possible, and a change of leader does not interrupt the backup.
/// </summary>
internal sealed class BackupRun(NodeAccess access, IReadOnlyList<string> addresses, IBackupStore store,
    SnapshotCheck loading, Action<string> output, CancellationToken stop)
{
    public const int MaxFailedBackups = 3;

    // A node may fail while its snapshot is being read, or the store may be full.
    private const int MaxAttempts = 3;

    // Of the backups that begin in the same second, one gets the name, and the others start again.
    private const int MaxNames = 10;

    // If keys move during the snapshots, one slow attempt can use up MigrationTimeout. So this many may end after it.
    private const int MaxAttemptsAfterTimeout = 3;

    // How long to wait for slot migrations to pause.
    private static readonly TimeSpan MigrationTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    // A node that is taking its snapshot sends a keep-alive every five seconds.
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(20);

    // The backup that the store is receiving, or has refused. If the store is full, old files of the log archive are
    // deleted to make space for it. Before the upload this is null, so a node's own full disk deletes nothing.
    private BackupContents? _uploading;
    private long _checkedBytes;

    public ProgressLine? Progress { get; init; }

    /// <summary>Writes and verifies the backup, and then deletes old ones.</summary>
    /// <param name="keep">The number of backups to keep; 0 keeps all.</param>
    /// <returns>The backup's name and manifest, and whether more than its checksum could be verified.</returns>
    /// <exception cref="IOException">The backup has failed; the message says why.</exception>
    public (string Name, BackupContents Contents, LoadVerdict Verdict) Run(int keep)
    {
        BackupCheck check = new(loading, stop);
        (string name, BackupContents contents) = WriteWithRetries(check);
        LoadVerdict verdict = check.Verdict;
        foreach (string warning in verdict.Warnings)
            output($"warning: {warning}");

        if (verdict.HasFailed)
        {
            KeepAsFailed(name, contents);
            string advice = verdict.Outcome == LoadOutcome.BadKey
                ? $". Delete or rewrite that key. Until then, restore needs {BadKeyRemover.Option}" : "";
            throw new UnloadableBackupException($"{name} is kept, but does not load: {verdict.Reason}{advice}", verdict);
        }

        RecordCompletion(contents);
        if (keep > 0)
            Prune(name, contents, keep, check);

        return (name, contents, verdict);
    }

    private (string Name, BackupContents Contents) WriteWithRetries(BackupCheck check)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return WriteUnderFreeName(check);
            }
            catch (BrokenReplyException) when (stop.IsCancellationRequested)
            {
                throw new OperationCanceledException(stop); // cancelling closes the snapshots' connections
            }
            catch (BrokenReplyException exception) when (attempt < MaxAttempts)
            {
                output($"a node failed while it sent its snapshot ({exception.Message}): starting again");
            }
            catch (IOException exception) when (BackupStores.IsFull(exception) && attempt < MaxAttempts)
            {
                if (_uploading is null || !TryMakeSpace(_uploading))
                    throw;
            }
            catch (InvalidDataException exception)
            {
                throw new IOException($"the stored backup fails verification: {exception.Message}", exception);
            }
        }
    }

    private (string Name, BackupContents Contents) WriteUnderFreeName(BackupCheck check)
    {
        for (int names = 1; ; names++)
        {
            try
            {
                return Write(check);
            }
            catch (NameTakenException exception) when (names < MaxNames)
            {
                output($"{exception.Message}: starting again with a new name");
            }
        }
    }

    private bool TryMakeSpace(BackupContents contents)
    {
        if (new BackupCatalog(store).DeleteOldestFailed(contents, output) is not { } failed)
            return ArchiveEviction.MakeSpace(store, contents, loading, output, stop);

        output($"the destination is full: deleted {failed}, which had failed its check");
        return true;
    }

    private void KeepAsFailed(string name, BackupContents contents)
    {
        try
        {
            store.Put(name + BackupName.Failed, _ => { }, _ => { });
            new BackupCatalog(store).PruneFailed(name, contents, MaxFailedBackups, output);
        }
        catch (IOException exception)
        {
            output($"failed backups could not be marked or deleted: {exception.Message}");
        }
    }

    /// <summary>
    /// Pauses slot migrations, streams a snapshot of every group into the store, and verifies the stored file. The
    /// groups take their snapshots at different moments, so a key that migrated meanwhile could be missing from every
    /// snapshot. If any key has moved, the method starts again.
    /// </summary>
    private (string Name, BackupContents Contents) Write(BackupCheck check)
    {
        long start = Platform.Timestamp;
        int attemptsAfterTimeout = 0;
        _uploading = null;
        Progress?.Show("waiting for the snapshot");
        while (true)
        {
            IReadOnlyList<MappedGroup> groups = ClusterMap.Discover(access, addresses);
            DateTimeOffset time = WaitForFreeName(groups[0].Id);
            using SlotHold pause = new(access, groups);
            IReadOnlyList<BackedUpGroup>? slotOwners = pause.TryBegin(); // null while keys are still migrating
            if (slotOwners is not null)
            {
                using SnapshotStreams snapshots = SnapshotStreams.Of(groups, RequestSnapshot, pause.Renew);
                using CancellationTokenRegistration stopping = stop.Register(snapshots.Dispose);
                if (pause.VerifyNothingMoved())
                {
                    IEnumerable<BackedUpGroup> withSizes =
                        slotOwners.Zip(snapshots.Files, (owner, file) => owner with { Size = file.Length });
                    BackupContents contents = new(time, [.. withSizes]);
                    string name = BackupName.Create(time, groups[0].Id);
                    Upload(name, contents, snapshots, check);
                    return (name, contents);
                }
            }

            if (Platform.ElapsedSince(start) > MigrationTimeout)
            {
                attemptsAfterTimeout++;
                bool couldNotPause = slotOwners is null;
                if (couldNotPause || attemptsAfterTimeout == MaxAttemptsAfterTimeout)
                    throw new IOException(pause.FailureReason);
            }

            Platform.Sleep(PollInterval, stop);
            stop.ThrowIfCancellationRequested();
        }
    }

    private void Upload(string name, BackupContents contents, SnapshotStreams snapshots, BackupCheck check)
    {
        _uploading = contents;
        _checkedBytes = 0;
        using IDisposable? showing = Progress is null ? null : Platform.Repeat("progress", PollInterval, ShowProgress);
        store.Put(name,
            write: stream => BackupArchive.Write(stream, contents, snapshots.Files),
            check: stream => check.Read(stream, _ => _checkedBytes = 0, (_, chunk) => _checkedBytes += chunk.Length));
        _uploading = null;

        void ShowProgress() => Progress?.Show(
            TransferProgress.Describe("written", snapshots.Files.Sum(file => file.Position), contents.Size)
            + $", read back {InfoText.HumanBytes(_checkedBytes)}");
    }

    /// <summary>Requests a snapshot from a follower of the group, or else from its leader.</summary>
    private (RespClient Client, Stream File) RequestSnapshot(MappedGroup group)
    {
        List<string> reasons = [];
        // The leader is the first address. Try it last.
        foreach (string address in (string[])[.. group.Addresses.Skip(1), group.Addresses[0]])
        {
            stop.ThrowIfCancellationRequested();
            RespClient? client = null;
            try
            {
                (string host, int port) = HostPort.Parse(address);
                client = access.Connect(host, port, ReplyTimeout);
                if (client.Call("REPLCONF", "rdb-only", "1") is { IsError: true } refusal)
                    throw new IOException(refusal.Text);

                return (client, client.CallForFile("SYNC"));
            }
            catch (IOException exception)
            {
                client?.Dispose();
                reasons.Add($"{address}: {exception.Message}");
            }
        }

        throw new IOException($"no node of group {group.Id} provides a snapshot: {string.Join("; ", reasons)}");
    }

    /// <summary>
    /// Waits until the current time gives a backup name that is not in use. When a backup fails, the file of that name
    /// is deleted, so reusing a name could destroy an earlier backup.
    /// </summary>
    private DateTimeOffset WaitForFreeName(string groupId)
    {
        HashSet<string> used;
        try
        {
            used = store.List(
                names => names.Where(name => BackupName.IsBackup(name) || BackupName.IsUnfinished(name)).ToHashSet());
        }
        catch (IOException)
        {
            used = []; // listing may be forbidden; only deleting old backups requires it
        }

        while (true)
        {
            DateTimeOffset time = Platform.UtcNow;
            string name = BackupName.Create(time, groupId);
            if (!used.Contains(name) && !used.Contains(name + BackupName.Unfinished))
                return time;

            Platform.Sleep(PollInterval, stop);
            stop.ThrowIfCancellationRequested();
        }
    }

    private void Prune(string written, BackupContents contents, int keep, BackupCheck check)
    {
        try
        {
            Progress?.Show("checking the backups that stay");
            new BackupCatalog(store).Prune(written, contents, keep, check, output);
        }
        catch (IOException exception)
        {
            throw new IOException(
                $"{written} is written, but old backups are not deleted: {exception.Message}", exception);
        }
    }

    /// <summary>Records the backup in each group's log, for the schedule and the metrics.</summary>
    private void RecordCompletion(BackupContents contents)
    {
        foreach (MappedGroup group in ClusterMap.Discover(access, addresses)
            .Where(group => contents.Groups.Any(one => one.Id == group.Id)))
        {
            using LeaderLink leader = new(access, group.Addresses);
            if (leader.Call("RAFT.BACKUP", "DONE") is { IsError: true } refusal)
                output($"the backup is complete, but group {group.Id} has not recorded it: {refusal.Text}");
        }
    }

    /// <summary>The open snapshot streams of all groups, requested at the same time.</summary>
    private sealed class SnapshotStreams : IDisposable
    {
        private readonly List<RespClient> _clients = [];

        public IReadOnlyList<Stream> Files { get; private set; } = [];

        public static SnapshotStreams Of(IReadOnlyList<MappedGroup> groups,
            Func<MappedGroup, (RespClient Client, Stream File)> request, Action whileWaiting)
        {
            SnapshotStreams snapshots = new();
            try
            {
                snapshots.Files = GroupCalls.Run(groups, group =>
                {
                    (RespClient client, Stream file) = request(group);
                    lock (snapshots._clients)
                        snapshots._clients.Add(client);

                    return file;
                }, whileWaiting);
                return snapshots;
            }
            catch
            {
                snapshots.Dispose();
                throw;
            }
        }

        public void Dispose()
        {
            lock (_clients)
                _clients.ForEach(client => client.Dispose());
        }
    }
}
