namespace Raft.Core.Simple;

/// <summary>Drives the host's state machine: applies the log to it, and saves and loads its snapshots.</summary>
internal sealed class HostState(ISimpleRaftHost host, RaftServer server, StoredState stored, HeldOutputs outputs)
{
    // A snapshot is due when the applied log is as large as the last snapshot, within these bounds. Snapshots then cost
    // about as much as the log itself.
    private const long MinLogBytes = 1 << 20;
    private const long MaxLogBytes = 256 << 20;

    private readonly ISimpleRaftSnapshotHost? _snapshotHost = host as ISimpleRaftSnapshotHost;
    private long _bytesSinceSnapshot;

    /// <summary>The last index that the host's state includes.</summary>
    public long Applied { get; private set; }

    // A node is silent while a long step runs, so one that has begun to catch up need not have answered just now.
    private bool IsSendingSnapshot => server.State.Leadership is { } leadership
        && leadership.Peers.Exists(static peer => peer is { IsCatchingUp: true, Snapshot: not null });

    public void ApplyThrough(long index)
    {
        if (Applied < stored.ImageId.Last.Index)
        {
            RequireSnapshotHost().LoadState(stored.Image.AsSpan(1));
            Applied = stored.ImageId.Last.Index;
            _bytesSinceSnapshot = 0;
        }

        while (Applied < index)
        {
            ref readonly LogEntry entry = ref stored.Log.At(++Applied);
            _bytesSinceSnapshot += entry.Payload.Length + StateMachineFeed.EntryOverhead;
            if (entry.Type == EntryType.Application)
                host.Apply(Applied, entry.Payload.Span);
        }
    }

    public bool TryInstallSnapshot()
    {
        // Delivered entries are applied first, because the snapshot discards them, and outcomes may depend on them.
        if (server.State.Installing is not { Id: var id } || Applied < server.State.Delivered)
            return false;

        byte[] image = outputs.ReceivedSnapshot.Written.ToArray();
        outputs.ReceivedSnapshot.Clear();
        if (StoredState.IdOf(id.Last, image) != id)
        {
            server.SnapshotRejected(id);
            return false;
        }

        RequireSnapshotHost(); // any other host does not expect to replace its bytes
        stored.SetImage(id.Last, image);
        server.SnapshotInstalled(id);
        return true;
    }

    public bool TryTakeSnapshot(bool isStorageFull)
    {
        long dueAt = Math.Clamp(stored.Image.Length, Math.Min(server.Options.KeptBytes, MinLogBytes), MaxLogBytes);

        // If commands are rare, the padding of their seals is most of the log.
        bool isMostlyPadding = _bytesSinceSnapshot > 0 && stored.Padding > Math.Max(dueAt, MinLogBytes);
        if (_snapshotHost is null || (_bytesSinceSnapshot <= dueAt && !isMostlyPadding))
            return false;

        // The entries after the snapshot are written again, so a backlog must drain first.
        bool hasBacklog = stored.Log.Last.Index - Applied > Applied - stored.ImageId.Last.Index;
        if (hasBacklog)
            return false;

        // A new snapshot restarts a transfer, but one that never ends must not let the log grow without end.
        bool mayWait = !isStorageFull && _bytesSinceSnapshot <= Compaction.MaxCatchUpBytes(stored.Image.Length);
        if (mayWait && IsSendingSnapshot)
            return false;

        byte[] state = _snapshotHost.SaveState() ?? throw new InvalidOperationException("SaveState returned null.");
        stored.SetImage(stored.Log.At(Applied).Id, [0, .. state]);
        server.SnapshotTaken(stored.ImageId);
        _bytesSinceSnapshot = 0;
        return true;
    }

    private ISimpleRaftSnapshotHost RequireSnapshotHost() => _snapshotHost ?? throw new InvalidOperationException(
        "This cluster has snapshots, so the host of every node must implement ISimpleRaftSnapshotHost.");
}
