using System.Globalization;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Connects the log to a state machine that has its own on-disk database (<see cref="IDurableStateMachine{TResult}"/>),
/// so that each entry changes the database exactly once. Used at startup, and then only on the apply loop.
/// </summary>
/// <remarks>
/// With each commit, the database stores a checkpoint: the id of the last entry that it has applied. After a restart,
/// Raft delivers all entries after the snapshot again. Entries up to the checkpoint are only <i>replayed</i>: they
/// rebuild the node's deduplication tables, but do not reach the state machine. A replay needs the original results of
/// entries with an idempotency token, so these results are kept in a file, the <see cref="ResultJournal"/>. If the
/// database is older than the snapshot, it is restored from the snapshot.
/// <para>
/// The checkpoint also contains the store id, which identifies the node's data directory. The checkpoint is valid only
/// with that directory: log indexes mean nothing in another cluster, and no other directory has the journal. It ends
/// with the application version of the database, unless that is 0. A checkpoint at index 0 counts as none.
/// </para>
/// </remarks>
internal sealed class DurableState<TResult>(
    IDurableStateMachine<TResult> machine, VersionState version, RaftNodeOptions options) : IDisposable
{
    private const string StagingName = "raft.staging";

    private ReplicaFiles? _files;
    private ResultJournal? _journal;
    private string? _staging;
    private EntryId _checkpoint;
    private long _checkpointIndex;
    private Origin _origin;

    /// <summary>Where the database's content came from, according to its checkpoint.</summary>
    private enum Origin
    {
        NoLog,
        OtherDirectory,
        ThisNode,
    }

    /// <summary>The last entry that the database holds. Readable from any thread.</summary>
    public long CheckpointIndex => Volatile.Read(ref _checkpointIndex);

    public EntryId Checkpoint => _checkpoint;

    /// <summary>Reads the checkpoint and the journal.</summary>
    /// <exception cref="StorageException">
    /// The database belongs to another directory and cannot be restored, or it needs a newer build.
    /// </exception>
    public void Open(ReplicaFiles files)
    {
        _files = files;
        if (machine.ReadCheckpoint() is { } stored)
            Resume(stored, files);

        // Snapshot files are staged in the data directory. In tests that directory may exist only in memory. _staging
        // is then null, which selects the system's temporary directory.
        _staging = options.Disk is null ? files.Directory.PathOf(StagingName) : null;
        if (_staging is not null)
            StagingDirectory.Delete(_staging);

        _journal = new ResultJournal(files.Directory);
        _journal.Load();
    }

    /// <summary>Whether the database already holds an entry. If so, the entry must not be applied again.</summary>
    /// <exception cref="InvalidOperationException">The database holds another entry at that index.</exception>
    public bool Holds(EntryId entry)
    {
        Affinity.Require(ThreadRole.Apply);
        if (entry.Index > _checkpoint.Index)
            return false;

        // The entry at the checkpoint must have the checkpoint's term, and earlier entries cannot have a higher term. A
        // mismatch means that a forced recovery has replaced committed entries.
        bool isAtCheckpoint = entry.Index == _checkpoint.Index;
        bool matches = isAtCheckpoint ? entry.Term == _checkpoint.Term : entry.Term <= _checkpoint.Term;
        if (!matches)
            throw Mismatch($"it ends with entry {_checkpoint}, but the log has entry {entry}");

        return true;
    }

    /// <summary>
    /// Records the outcome of an entry with an idempotency token; null for a refusal that is not remembered.
    /// </summary>
    public void AddResult(long index, TokenOutcome? result) => _journal!.Add(index, result);

    /// <summary>Restores the token of a command that the database holds, so that retries are recognized.</summary>
    public void RestoreResult(in LogEntry entry, TokenResults<TResult> results)
    {
        if (!TryRestoreResult(entry, results))
            throw Mismatch($"the result of entry {entry.Index} is not in '{ReplicaFiles.ResultsName}'");
    }

    public bool TryRestoreResult(in LogEntry entry, TokenResults<TResult> results)
    {
        if (!TokenEntry.TryRead(entry.Payload, out Guid token, out ReadOnlyMemory<byte> payload))
            return true;

        results.Expire(entry.Time);
        bool isRetry = results.Contains(token);
        if (isRetry)
            return true;

        if (!_journal!.TryFind(entry.Index, out TokenOutcome? result))
            return false;

        if (result is { } outcome)
            results.Add(token, entry.Time, outcome with { Command = results.FingerprintOf(payload) });

        return true;
    }

    /// <summary>Whether the database ends with an entry that the log has neither kept nor compacted.</summary>
    public bool IsMissingFrom(RaftLog log) => _checkpoint.Index > log.Last.Index
        || (_checkpoint.Index > log.Base.Index && log.TermAt(_checkpoint.Index) != _checkpoint.Term);

    public string DescribeLead(RaftLog log) =>
        $"The state machine's database ends with entry {_checkpoint}, which the log lacks: that ends with {log.Last}.";

    /// <summary>Lets the start restore the database from the snapshot.</summary>
    public void ForgetCheckpoint() => SetCheckpoint(EntryId.None);

    /// <summary>Commits the database's transaction, if entries were applied since the last checkpoint.</summary>
    public void Commit(EntryId last)
    {
        Affinity.Require(ThreadRole.Apply);
        if (last.Index <= _checkpoint.Index)
            return;

        // The journal comes first, because after a crash it must have the result of every entry in the database.
        if (_journal!.HasUnwritten)
            _journal.Sync(_files!.Snapshots.Id.Last.Index);

        Store(last);
    }

    /// <summary>Begins a snapshot: lets the state machine save its files into a temporary directory.</summary>
    /// <returns>The function that packs them, and the directory to dispose of afterwards.</returns>
    public (Action<Stream> Write, StagingDirectory? Files) Capture()
    {
        Affinity.Require(ThreadRole.Apply);
        StagingDirectory? staging = null;
        try
        {
            staging = new StagingDirectory(_staging);
            machine.SaveFiles(staging.Path);
            return (staging.Pack, staging);
        }
        catch (Exception exception)
        {
            // The state is unchanged, so only the snapshot fails. All exceptions are caught, because each database
            // reports a full disk with an exception type of its own.
            return (_ => throw new IOException($"SaveFiles failed: {exception.Message}", exception), staging);
        }
    }

    /// <summary>Replaces the database by a snapshot's files.</summary>
    public void Restore(Stream archive, EntryId last)
    {
        // The restore of a backup is an order to replace the former cluster's database.
        bool isReplacedOnPurpose = _origin == Origin.OtherDirectory && _files!.Identity.IsFounding;
        if (_origin != Origin.ThisNode && !isReplacedOnPurpose)
            ReplacedDatabase.Keep(_files!, PackUnknown, options.LoggerFactory.CreateLogger("Raft.Storage.RaftNode"));

        using (StagingDirectory staging = new(_staging))
        {
            staging.Unpack(archive);
            machine.RestoreFiles(staging.Path);
        }

        Store(last);
    }

    /// <summary>Commits the database with a checkpoint, even if that is no later than its present one.</summary>
    public void Store(EntryId last)
    {
        long store = _files!.Identity.StoreId;
        machine.Commit(version.Active == 0
            ? string.Create(CultureInfo.InvariantCulture, $"{store:x}:{last.Term}:{last.Index}")
            : string.Create(CultureInfo.InvariantCulture, $"{store:x}:{last.Term}:{last.Index}:{version.Active}"));
        SetCheckpoint(last);
    }

    public void Dispose() => _journal?.Dispose();

    private static InvalidOperationException Mismatch(string reason) => new(
        $"The state machine's database does not match the log: {reason}. {SurvivorRepair.WayOut} Otherwise move the "
        + "database aside, and the node rebuilds it from its snapshot and log. Keep the old one: it may have writes "
        + "that they lack.");

    private void Resume(string stored, ReplicaFiles files)
    {
        bool isValid = TryParse(stored, out bool hasOwnStoreId, out EntryId last, out int active);
        if (isValid && last.Index == 0)
            return;

        // A directory without an identity has no store id to compare, so only the operator can vouch for the database.
        bool belongsHere = files.IsMember ? hasOwnStoreId : SurvivorRepair.IsAccepted(files);
        if (isValid && belongsHere)
        {
            version.Restore(active);
            SetCheckpoint(last);
            return;
        }

        _origin = Origin.OtherDirectory;
        if (files.IsMember && files.Snapshots.Exists)
            return; // the snapshot replaces the database

        string finding = $"The state machine's database has the checkpoint '{stored}', which the node in "
            + $"'{files.Directory.Path}' did not write.";
        throw new StorageException(
            $"{finding} Keep the database: it may be the last copy of the data. Put its directory back, if you have "
            + "it. If the other nodes have a leader, move the database aside, because a node that joins them needs an "
            + "empty database.")
        {
            Finding = isValid && !files.IsMember ? finding : null,
        };
    }

    private void PackUnknown(Stream archive)
    {
        using StagingDirectory staging = new(_staging);
        try
        {
            if (_origin == Origin.NoLog)
                Store(EntryId.None); // SaveFiles may rely on an earlier Commit

            machine.SaveFiles(staging.Path);
        }
        catch (Exception exception)
        {
            throw new IOException(exception.Message, exception); // each database has its own exception types
        }

        staging.Pack(archive);
    }

    private void SetCheckpoint(EntryId last)
    {
        if (last.Index > 0)
            _origin = Origin.ThisNode;

        _checkpoint = last;
        Volatile.Write(ref _checkpointIndex, last.Index);
    }

    /// <summary>Parses "store:term:index[:version]".</summary>
    private bool TryParse(string checkpoint, out bool hasOwnStoreId, out EntryId last, out int active)
    {
        hasOwnStoreId = false;
        last = default;
        active = 0;
        if (checkpoint.Split(':') is not [string store, string termText, string indexText, .. string[] rest])
            return false;
        if (rest.Length > 1)
            return false;
        if (rest is [var text] && !int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out active))
            return false;
        if (!long.TryParse(termText, CultureInfo.InvariantCulture, out long term)
            || !long.TryParse(indexText, CultureInfo.InvariantCulture, out long index))
        {
            return false;
        }

        hasOwnStoreId = store == _files!.Identity.StoreId.ToString("x", CultureInfo.InvariantCulture);
        last = new EntryId(term, index);
        return true;
    }
}
