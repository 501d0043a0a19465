using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Log;

namespace Raft.Storage.Node;

/// <summary>Lets the last node of a cluster start from whatever its files still hold.</summary>
/// <remarks>
/// <see cref="AcceptLoss"/> repairs the metadata and the log, and leaves a marker. What becomes of a lost snapshot
/// depends on the state machine's database, so the next start decides that (<see cref="CompleteAtStart"/>).
/// </remarks>
internal sealed class SurvivorRepair(ReplicaFiles files, ILogger logger)
{
    public const string AsideSuffix = "before-recovery";

    public const string WayOut =
        "If this is the cluster's last node, copy its files while it is stopped, and call RaftNode.AcceptLossAsync "
        + "(in a host, AcceptRaftNodeLossAsync). Then start it, and call RecoverAloneAsync.";

    private readonly LogRebuild _rebuild = new(files);

    public static bool CanRepair(StorageException refusal) => refusal is ForeignFileException foreign
        ? Path.GetFileName(foreign.File) != RaftNodeOptions.SnapshotName : refusal.Finding is not null;

    /// <summary>Whether a loss was accepted since the last start.</summary>
    public static bool IsAccepted(ReplicaFiles files) =>
        files.Directory.Disk.Exists(files.Directory.PathOf(ReplicaFiles.AcceptedName));

    public static string? AcceptLoss(RaftNodeOptions options, CancellationToken cancellation)
    {
        IDisk disk = options.Disk ?? Platform.Simulation?.Disk ?? new PosixDisk();
        string path = Path.GetFullPath(options.Directory);
        try
        {
            _ = disk.List(path); // throws for a mistyped path, which opening would create
            List<string?> findings = [];
            using (DataDirectory directory = DataDirectory.Open(path, disk))
            {
                if (!SurvivorCheck.IsSurvivor(directory, options, cancellation))
                    return null;

                findings.Add(MetadataRepair.Run(directory, options));
                if (options.Role != MemberRole.Witness && MetadataRepair.ReadSaved(directory) is null)
                    return LostIdentity.Accept(directory);
            }

            using ReplicaFiles files = options.OpenFiles();
            if (options.Role == MemberRole.Witness)
                findings.Add(files.AcceptLoss());
            else
                new SurvivorRepair(files, options.LoggerFactory.CreateLogger("Raft.Storage.RaftNode")).Accept(findings);

            string description = string.Join(' ', findings.OfType<string>());
            return description.Length > 0 ? description : null;
        }
        catch (DirectoryNotFoundException exception)
        {
            throw new StorageException(
                $"The data directory '{path}' does not exist. If the path is right, and only the state machine's "
                + "database is left, create it as an empty directory.", exception);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The data directory '{path}' cannot be used: {exception.Message}", exception);
        }
    }

    /// <summary>Makes the snapshot and the log fit together, if a loss was accepted since the last start.</summary>
    /// <returns>Whether the node had lost its identity too, and has founded a new cluster.</returns>
    public bool CompleteAtStart<TResult>(RaftNodeOptions options, DatabaseRecovery<TResult>? database)
    {
        if (!IsAccepted(files))
            return false;

        bool hasFounded = false;
        try
        {
            if (!files.IsMember)
                hasFounded = LostIdentity.TryFound(files, options, database, logger);
            else if (!files.IsWitness)
                FitLogToSnapshot(log => database?.SaveIfNeeded(log));
        }
        catch (LogDamagedException)
        {
            // This loss is newer than the marker, so the start goes on to refuse it.
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"'{files.Path}' cannot be repaired: {exception.Message}", exception);
        }

        files.Directory.Delete(ReplicaFiles.AcceptedName);
        return hasFounded;
    }

    private void Accept(List<string?> findings)
    {
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, files.Identity.ClusterId);
        if (_rebuild.IsInterrupted)
            findings.Add(_rebuild.Run(snapshot.Last));

        LogRecovery? log = null;
        try
        {
            findings.Add(files.AcceptShorterLog(snapshot.Last, found => log = found));
        }
        catch (StorageException damage) when (damage is LogDamagedException or ForeignFileException)
        {
            files.Directory.CreateMarker(ReplicaFiles.AcceptedName); // so that a start finishes the rebuild
            findings.Add(damage is ForeignFileException other ? $"'{other.File}' is another node's." : damage.Finding);
            findings.Add(_rebuild.Run(snapshot.Last));
            files.AcceptShorterLog(snapshot.Last, found => log = found);
        }

        findings.Add(snapshot.Damage);
        bool hasGap = log?.Entries.Base.Index > snapshot.Last.Index;
        if (hasGap && snapshot.Damage is null)
            findings.Add($"The snapshot up to entry {log!.Entries.Base}, after which the log begins, is missing.");

        findings.Add(DropDamagedLease());
        ClusterConfiguration? members =
            log?.LatestConfigurationAfter(snapshot.Last.Index) ?? snapshot.Intact?.Configuration;
        if (members?.Find(files.Identity.NodeId) is { Role: not MemberRole.Witness })
            files.IsWitness = false;

        // The record does not cover the compacted entries that take the place of a lost snapshot.
        bool isSnapshotLost = hasGap || snapshot.Damage is not null;
        new RefusalRecord(files, logger).ForgetAfter(isSnapshotLost ? 0 : log?.Entries.Last.Index ?? 0);
        files.Directory.CreateMarker(ReplicaFiles.AcceptedName);
    }

    private string? DropDamagedLease()
    {
        try
        {
            new LeaseFile(files).Read();
            return null;
        }
        catch (LogDamagedException damage)
        {
            files.Directory.Delete(LeaseFile.FileName);
            return damage.Finding;
        }
    }

    private void FitLogToSnapshot(Func<RaftLog, EntryId?> saveDatabase)
    {
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, files.Identity.ClusterId);
        if (_rebuild.IsInterrupted)
            Rebuild(snapshot.Last);

        EntryId? saved;
        bool hasGap;
        using (RaftLog log = RaftLog.Open(files.Directory, files.OfflineLogOptions(), ThrowIfLost, observer: null))
        {
            hasGap = log.Base.Index > snapshot.Last.Index;
            saved = saveDatabase(log);
        }

        // This also discards the entries before a saved database, so that new members get exactly its snapshot.
        if (saved is { } last)
        {
            Rebuild(last);
            return;
        }

        if (hasGap && snapshot.Intact is null && !_rebuild.HasFirstEntry())
        {
            throw new StorageException(
                $"'{files.Path}' has neither an intact snapshot nor the beginning of the log. Put the snapshot back, "
                + $"recover another node, or restore a backup with RaftNode.{nameof(RaftNode.RestoreAsync)}.");
        }

        if (snapshot.Damage is not null)
            files.Snapshots.SetAside(AsideSuffix);

        if (hasGap)
            Rebuild(snapshot.Last);
    }

    private void ThrowIfLost(LogRecovery? log)
    {
        if (files.FindLoss(log) is { } loss)
            throw new LogDamagedException(loss);
    }

    private void Rebuild(EntryId snapshot) =>
        logger.LogWarning("The node's loss was accepted. {Result}", _rebuild.Run(snapshot));
}
