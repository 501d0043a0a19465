namespace Raft.Core.Simple;

/// <summary>Drives the host's state machine: applies the log to it, and saves and loads its snapshots.</summary>
internal sealed class HostState(ISimpleRaftHost host, RaftServer server, StoredState stored, HeldOutputs outputs)
{
    // A snapshot is due when the applied log is as large as the last snapshot, within these bounds. Snapshots then cost
    // about as much as the log itself.
    private const long MinLogBytes = 1 << 20;
    private const long MaxLogBytes = 256 << 20;

    private readonly ISimpleRaftSnapshotHost? _snapshotHost = host as ISimpleRaftSnapshotHost;
    private long _applied;
    private long _bytesSinceSnapshot;

    private ISimpleRaftSnapshotHost SnapshotHost => _snapshotHost ?? throw new InvalidOperationException(
        "This cluster has snapshots, so the host of every node must implement ISimpleRaftSnapshotHost.");

    public void ApplyThrough(long index)
    {
        if (_applied < stored.ImageId.Last.Index)
        {
            SnapshotHost.LoadState(stored.Image.AsSpan(1));
            _applied = stored.ImageId.Last.Index;
            _bytesSinceSnapshot = 0;
        }

        while (_applied < index)
        {
            ref readonly LogEntry entry = ref stored.Log.At(++_applied);
            _bytesSinceSnapshot += entry.Payload.Length + StateMachineFeed.EntryOverhead;
            if (entry.Type == EntryType.Application)
                host.Apply(_applied, entry.Payload.Span);
        }
    }

    public bool TryInstallSnapshot()
    {
        // Delivered entries are applied first, because the snapshot discards them, and outcomes may depend on them.
        if (server.State.Installing is not { Id: var id } || _applied < server.State.Delivered)
            return false;

        byte[] image = outputs.ReceivedSnapshot.Written.ToArray();
        outputs.ReceivedSnapshot.Clear();
        if (StoredState.IdOf(id.Last, image) != id)
        {
            server.SnapshotRejected(id);
            return false;
        }

        _ = SnapshotHost; // any other host does not expect to replace its bytes
        stored.SetImage(id.Last, image);
        server.SnapshotInstalled(id);
        return true;
    }

    public bool TryTakeSnapshot(bool isStorageFull)
    {
        long dueAt = Math.Clamp(stored.Image.Length, Math.Min(server.Options.KeptBytes, MinLogBytes), MaxLogBytes);
        if (_snapshotHost is null || _bytesSinceSnapshot <= dueAt)
            return false;

        // The entries after the snapshot are written again, so a backlog must drain first.
        bool hasBacklog = stored.Log.Last.Index - _applied > _applied - stored.ImageId.Last.Index;
        if (hasBacklog)
            return false;

        // A new snapshot restarts a transfer, but one that never ends must not let the log grow without end.
        if (!isStorageFull && server.IsSendingSnapshot)
            return false;

        byte[] state = _snapshotHost.SaveState() ?? throw new InvalidOperationException("SaveState returned null.");
        stored.SetImage(stored.Log.At(_applied).Id, [0, .. state]);
        server.SnapshotTaken(stored.ImageId);
        _bytesSinceSnapshot = 0;
        return true;
    }
}
