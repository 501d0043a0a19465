using Microsoft.Extensions.Logging;
using Raft.Storage;
using Raft.Storage.Disk;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps the directory of a node in place of one Redis fit for that Redis's return. Redis reads no Raft log, so it
/// would serve the data of the last snapshot, or that of its own old append-only file. A failure here is only logged,
/// because the node's own files are complete without these. When the node returns in turn, this finds out whose files
/// are newer.
/// </summary>
internal sealed class RedisFiles(
    Consensus consensus, NodeStatus nodeStatus, CommandContext context, ServerOptions options, ILogger logger)
{
    private const string KeptFolder = "before-import";

    // A copy must leave space for the snapshots that follow.
    private const int FreeSpaceFactor = 4;

    // A save that is slower than this, and than shutdown-timeout, is abandoned.
    private const long MinBytesPerSecond = 5_000_000;

    private const string StaleFiles = "A Redis would not find the latest writes in this directory";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly IInitialData[] _formats =
    [
        .. options.Modules.OfType<ServerModule>()
            .Select(module => module.CreateInitialData(options, context, logger)).OfType<IInitialData>(),
    ];

    public bool IsInPlaceOfRedis => options.Raft.ReplacesOneRedis && !nodeStatus.IsOffline;

    private ReplicaFiles Files => consensus.Replica.Files!;

    /// <summary>
    /// If a Redis has continued with the data of the last clean stop, closes the node's files and sets them aside, so
    /// that it imports those of Redis as at its first start. Returns whether it has done so.
    /// </summary>
    /// <exception cref="FilesRefusedException">Each side may have writes that the other lacks.</exception>
    public bool YieldToNewerFiles(ReplicaFiles files)
    {
        if (!MayRedisUse(files) || !files.IsMember || files.Identity.IsFounding)
            return false;

        RdbHeader? rdbOfRedis = RdbHeader.Read(files.Snapshots.Path) is { ClusterId: null } header ? header : null;
        RedisWrites[] appended =
            [.. _formats.Select(format => format.FindWrites(files.Snapshots.Path)).OfType<RedisWrites>()];
        if (rdbOfRedis is null && appended.Length == 0)
            return false;

        if (DeriveFromLastStop(files, rdbOfRedis, appended))
        {
            logger.LogWarning("A Redis has used this directory since the node's clean stop. The node imports its data "
                + "again, and forms a new cluster");
            files.Archive(KeptPathOf(files, "node"), leavesSnapshot: rdbOfRedis is not null);
            return true;
        }

        // The loader refuses an RDB file of Redis, unless the node has never taken a write.
        if (rdbOfRedis is null)
            RefuseIfLaterThanLastStart(files, appended);

        return false;
    }

    /// <summary>Copies an imported RDB file, which the first snapshot is about to replace.</summary>
    public void KeepImport() => Try("The imported file is not kept", () =>
    {
        FileInfo import = new(Files.Snapshots.Path);
        if (!import.Exists)
            return;

        if (options.Raft.TmpfsLogCap is not null || Files.FreeBytes / FreeSpaceFactor < import.Length)
            throw new IOException("the disk has too little space for a copy");

        PrivateFile.Restrict(import.CopyTo(KeptPathOf(Files, import.Name)).FullName);
    });

    /// <summary>Once the node's own files hold the data, makes sure that no Redis loads its former ones.</summary>
    public void Supersede() => Try("A Redis would load old data from this directory",
        () => Array.ForEach(_formats, one => one.Supersede(Files.Snapshots.Path, name => KeptPathOf(Files, name))));

    /// <summary>After the last reply of a clean stop, saves all data where a Redis looks for it.</summary>
    public async Task SaveAsync()
    {
        if (!IsInPlaceOfRedis || nodeStatus.State != NodeState.Up)
            return;

        Supersede();
        bool hasAppliedLog = await ApplyLogAsync().ConfigureAwait(false);
        if (await TakeSnapshotAsync().ConfigureAwait(false) is { } failure)
            WarnOfStaleFiles(failure);
        else if (!hasAppliedLog)
            WarnOfStaleFiles("the node cannot apply all of its log");
        else
            Try(StaleFiles, HandOver);
    }

    public void WarnOfStaleFiles(string reason) => logger.LogWarning("{Consequence}: {Reason}", StaleFiles, reason);

    /// <summary>Files that are older than the node's last start are those that it has imported.</summary>
    private static void RefuseIfLaterThanLastStart(ReplicaFiles files, RedisWrites[] appended)
    {
        DateTime startedAt = File.GetLastWriteTimeUtc(files.Directory.PathOf(MetadataFile.FileName));
        if (Array.Find(appended, writes => writes.WrittenAt > startedAt) is not { } later)
            return;

        throw new FilesRefusedException(
            $"A Redis has written to '{later.Path}' since this node last ran, and each may have writes that the other "
            + $"lacks. Nothing was changed. To keep the data of Redis, move '{Path.GetFileName(later.Path)}' alone "
            + "into an empty data directory, and start the node there. To keep the node's, move it elsewhere.");
    }

    /// <summary>Whether all files of Redis derive from the data that the node has left for it.</summary>
    private bool DeriveFromLastStop(ReplicaFiles files, RdbHeader? rdb, RedisWrites[] appended)
    {
        if (!options.Raft.FormsAlone || PeersMarker.ExistsIn(files) || HandoverNote.Read(files) is not { } note)
            return false;

        // Without an export, a Redis that uses an append-only file has started empty.
        bool continuesExport = appended.All(writes => note.HasExport && writes.BeganAt >= note.SavedAt);
        return continuesExport && (rdb is null || rdb.SavedAt >= note.SavedAt);
    }

    private void HandOver()
    {
        DateTime? savedAt = RdbHeader.Read(Files.Snapshots.Path)?.SavedAt;
        bool hasExport = false;
        foreach (IInitialData format in _formats)
            hasExport |= format.Export(Files.Snapshots.Path);

        if (savedAt is { } time)
            new HandoverNote(time, hasExport).Write(Files);
    }

    /// <summary>
    /// Waits for the replay of the log, which a stop soon after a start would cut short. Returns false if it stalls.
    /// </summary>
    private async Task<bool> ApplyLogAsync()
    {
        // The only member commits its whole log, although it may not know that yet.
        long target = consensus.Read(static (server, _) =>
            server.Configuration.Members.Count == 1 ? server.Cursors.Last : server.Cursors.Committed, otherwise: 0L);
        TimeSpan longestStall = options.ShutdownTimeout + options.Raft.ElectionTimeout;
        long applied = -1;
        long progressedAt = 0;
        while (consensus.ApplyLoop.AppliedIndex is var current && current < target)
        {
            if (current > applied)
                progressedAt = Platform.Timestamp;
            if (nodeStatus.Held is not null || Platform.ElapsedSince(progressedAt) > longestStall)
                return false;

            applied = current;
            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }

        return true;
    }

    /// <returns>Null if the snapshot has all applied entries; otherwise why it has not.</returns>
    private async Task<string?> TakeSnapshotAsync()
    {
        SnapshotManager snapshots = consensus.Replica.Snapshots;
        if (snapshots.Latest.Last.Index >= consensus.ApplyLoop.AppliedIndex)
            return null;

        using CancellationTokenSource done = new();
        TimeSpan limit = options.ShutdownTimeout
            + TimeSpan.FromSeconds(1 + (context.Databases.UsedMemory / MinBytesPerSecond));
        Task<string?> saving = snapshots.TakeAsync(keepsTail: true, waits: true);
        await Task.WhenAny(saving, Platform.Delay(limit, done.Token)).ConfigureAwait(false);
        done.Cancel();
        return saving.IsCompleted ? await saving.ConfigureAwait(false) : "the snapshot takes too long";
    }

    /// <summary>An unused path in the folder for Redis's old files.</summary>
    private string KeptPathOf(ReplicaFiles files, string name)
    {
        string folder = Directory.CreateDirectory(Path.Combine(files.Path, KeptFolder)).FullName;
        PrivateFile.Restrict(folder);
        string first = Path.Combine(folder, name);
        string path = first;
        for (int number = 2; Path.Exists(path); number++)
            path = $"{first}.{number}";

        logger.LogInformation("The former {Name} is kept as {Path}. Delete it when it is no longer needed", name, path);
        return path;
    }

    // The files in a directory that several nodes share are not this node's alone.
    private bool MayRedisUse(ReplicaFiles files) =>
        IsInPlaceOfRedis && files.Path == options.Directory && !Platform.IsSimulated;

    private void Try(string consequence, Action action)
    {
        if (!MayRedisUse(Files))
            return;

        try
        {
            action();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("{Consequence}: {Reason}", consequence, exception.Message);
        }
    }
}
