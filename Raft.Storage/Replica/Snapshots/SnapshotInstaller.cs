using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>Replaces the state by a snapshot: the node's own at startup, or one that a leader has sent.</summary>
/// <remarks>
/// A received file is verified before it replaces the node's own, so a damaged one changes nothing. The file is then
/// loaded. Finally, a single step reports the installation to Raft and moves the applied index to the snapshot's last
/// entry.
/// </remarks>
internal sealed class SnapshotInstaller(
    RaftReplica replica, ApplyLoop loop, ISnapshotFormat format, SnapshotSchedule schedule, ILogger logger)
{
    private BackgroundThread? _thread;
    private volatile bool _isInstalling;

    /// <summary>
    /// Whether a received snapshot is yet to be installed or rejected. No snapshot is taken meanwhile. This is set on
    /// receipt, whereas the loop's IsInstallingSnapshot, which stops reads, is set only when the apply loop begins the
    /// installation. Thread-safe.
    /// </summary>
    public bool IsInstalling => _isInstalling;

    /// <inheritdoc cref="SnapshotManager.ReceivedCount"/>
    public long ReceivedCount { get; private set; }

    private SnapshotStore Store => replica.Files!.Snapshots;

    /// <summary>At startup: loads the snapshot on disk, if there is one.</summary>
    public RaftSnapshot? LoadLatest() => Store.Exists ? format.Load(Store) : null;

    /// <summary>At startup: lets the apply loop continue after the snapshot that was loaded.</summary>
    public void StartFrom(RaftSnapshot snapshot) => loop.Invoke(() =>
    {
        Adopt(snapshot);
        loop.ResetTo(snapshot);
    });

    /// <summary>Called within the step that completes a snapshot from the leader.</summary>
    public void OnReceived(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Take no snapshot from here on: the state is about to be replaced, so the state machine may abort an entry and
        // leave it half applied.
        _isInstalling = true;
        format.OnReceived();
        loop.Enqueue(() => BeginInstall(snapshot));
    }

    /// <summary>Waits for the thread that loads a snapshot, which the program has cancelled.</summary>
    public void Join(TimeSpan timeout) => _thread?.Join(timeout);

    private void BeginInstall(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Apply);
        SnapshotId id = snapshot.Id;
        loop.IsInstallingSnapshot = true;

        // If this node's state differs from the majority's, a local snapshot that is still being written must not
        // replace the snapshot from the leader.
        Store.IsLocalSnapshotObsolete = replica.Digests.IsDiverged;
        format.OnInstallStarted();

        // Only a witness receives a snapshot of size 0.
        if (id.Size == 0)
            EndInstall(id, StoreMetadata(snapshot));
        else if (format.LoadsInBackground)
            _thread = BackgroundThread.Start("snapshot install", () => InstallInBackground(id));
        else
            EndInstall(id, VerifyAndLoad(id));
    }

    /// <summary>A witness receives no file. It writes one of its own, with the metadata and its empty state.</summary>
    private RaftSnapshot StoreMetadata(RaftSnapshot snapshot)
    {
        SnapshotCapture capture = format.Capture(snapshot.Id.Last, snapshot.Time, snapshot.Configuration);
        using (SnapshotStream file = Store.Create(snapshot.Id.Last))
            file.Commit(capture.Write(file));

        capture.Release?.Invoke();
        return format.Load(Store);
    }

    private void InstallInBackground(SnapshotId id)
    {
        try
        {
            RaftSnapshot? loaded = VerifyAndLoad(id);
            loop.Post(() => EndInstall(id, loaded));
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            replica.Fail(exception);
        }
    }

    /// <returns>Null if the snapshot is rejected.</returns>
    private RaftSnapshot? VerifyAndLoad(SnapshotId id)
    {
        string? fault;
        using (Stream file = Store.OpenReceived(id))
            fault = format.Verify(file, id);

        if (fault is not null)
        {
            logger.LogWarning(
                "The snapshot up to entry {Last} is rejected, and will be sent again: {Reason}", id.Last, fault);
            Store.DropReceived();
            return null;
        }

        Store.Install(id);
        ReceivedCount++;
        return format.Load(Store);
    }

    private void EndInstall(SnapshotId id, RaftSnapshot? loaded)
    {
        Affinity.Require(ThreadRole.Apply);
        if (loaded is not null)
            Adopt(loaded);
        else
            format.OnRejected();

        replica.Step(server =>
        {
            _isInstalling = false;
            if (loaded is null)
            {
                loop.IsInstallingSnapshot = false;
                server.SnapshotRejected(id);
                return;
            }

            // First fail this node's pending proposals that the snapshot may include, since their results are unknown.
            // Then let reads resume. This method runs on the apply loop, so the queued action runs only after it has
            // returned: after ResetTo, but before any later entry is applied.
            replica.FailProposalsInSnapshot(id.Last, loaded.Configuration, format.Proposals);
            loop.Enqueue(() => loop.IsInstallingSnapshot = false);
            server.SnapshotInstalled(id);
            replica.Snapshots.Reported?.Invoke(server, id);
            loop.ResetTo(loaded);
        });
        format.OnInstallEnded(loaded is not null);
    }

    private void Adopt(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Apply);
        Store.Adopt(snapshot.Id);
        schedule.OnLoaded(snapshot.Id);
        format.OnLoaded(snapshot);
    }
}
