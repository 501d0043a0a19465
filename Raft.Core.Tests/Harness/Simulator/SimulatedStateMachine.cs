namespace Raft.Core.Tests.Harness;

/// <summary>
/// An asynchronous state machine. Entries, released reads and snapshots to install wait in one ordered queue. Its state
/// is a digest of all applied entries, so any divergence shows at once.
/// </summary>
internal sealed class SimulatedStateMachine(SimulatedNode node, SimulatedCluster cluster)
{
    private readonly Queue<Item> _queue = new();
    private ClusterConfiguration _configuration = ClusterConfiguration.Empty;
    private ulong _digest;
    private long _handed;
    private bool _installing;
    private long _snapshotBegun;
    private int _repeats;
    private long _time;
    private SnapshotId _receiving;
    private List<byte> _received = [];

    /// <summary>The last entry the state includes.</summary>
    public EntryId Applied { get; private set; }

    public bool HasWork => _queue.Count > 0;

    /// <summary>Whether a snapshot waits to be installed.</summary>
    public bool IsInstalling => _installing;

    /// <summary>The last index the server handed over.</summary>
    public long Handed => _handed;

    public void Load(SnapshotFile snapshot)
    {
        Applied = snapshot.Last;
        _configuration = snapshot.About.Configuration;
        _time = snapshot.About.Time;
        _digest = snapshot.Bytes.Length == 0 ? 0 : SnapshotImage.Digest(snapshot.Bytes);
        _handed = _snapshotBegun = snapshot.Last.Index;
    }

    public void Hand(in LogEntry entry)
    {
        Rule.Holds(!_installing, $"n{node.Id} applies {entry.Id} while it installs a snapshot");
        Rule.Holds(entry.Index == _handed + 1, $"n{node.Id} applies {entry.Id} after index {_handed}");
        _handed = entry.Index;
        _queue.Enqueue(new Item(entry, null, null));
    }

    public void HandReads(long readId) =>
        _queue.Enqueue(new Item(default, cluster.Clients.Release(node, readId), null));

    public void HandSnapshot(RaftSnapshot snapshot)
    {
        EntryId last = snapshot.Id.Last;
        if (node.IsWitness)
            (_receiving, _received) = (snapshot.Id with { Size = 0 }, []);

        Rule.Holds(
            snapshot.Id == _receiving && snapshot.Id.Size == _received.Count,
            $"n{node.Id} installs {snapshot.Id} but received {_received.Count} bytes of {_receiving}");
        Rule.Holds(last.Index > _handed, $"n{node.Id} installs {last} although index {_handed} was applied");
        _queue.Enqueue(new Item(default, null, new SnapshotFile(snapshot, [.. _received])));
        _installing = true;
    }

    public void Store(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk)
    {
        if (offset == 0)
            (_receiving, _received) = (snapshot, []);

        Rule.Holds(
            snapshot == _receiving && offset == _received.Count,
            $"n{node.Id} stores a chunk of {snapshot} at {offset}, holds {_received.Count} bytes of {_receiving}");
        _received.AddRange(chunk.Span);
    }

    /// <summary>
    /// Handles up to <paramref name="items"/> queued items and reports the applied index to the server.
    /// </summary>
    public void Work(int items)
    {
        long before = Applied.Index;
        while (items-- > 0 && _queue.TryDequeue(out Item item))
        {
            if (item.Reads is not null)
            {
                cluster.Clients.Answer(node, item.Reads, Applied.Index);
            }
            else if (item.Snapshot is not null)
            {
                if (Applied.Index > before)
                    node.Server!.EntriesApplied(Applied.Index);

                Install(item.Snapshot);
                return;
            }
            else
            {
                Apply(item.Entry);
            }
        }

        if (Applied.Index > before)
        {
            node.Server!.EntriesApplied(Applied.Index);
            SnapshotWhenDue();
        }
    }

    /// <summary>Writes a snapshot of what is applied, durable after a while.</summary>
    public void TakeSnapshot()
    {
        if (!IsWorthSaving(Applied))
            return;

        _repeats = Applied.Index == _snapshotBegun ? _repeats + 1 : 0;
        _snapshotBegun = Applied.Index;
        SimulationSettings settings = cluster.Settings;
        int variant = settings.SnapshotsDiffer == 0 ? 0 : node.Id + (100 * _repeats);
        byte[] bytes = node.IsWitness ? [] : SnapshotImage.Encode(Applied, _digest, variant, settings.SnapshotBytes);
        SnapshotId id = node.IsWitness ? new SnapshotId(Applied, 0, 0) : SnapshotImage.Name(Applied, bytes);
        SnapshotFile file = new(new RaftSnapshot(id, _time, _configuration), bytes);
        cluster.After(cluster.Settings.SnapshotTime, new SnapshotEnd(node, cluster, file));
    }

    /// <summary>If the same state can produce different bytes, save it again, as an operator's request would.</summary>
    private bool IsWorthSaving(EntryId last) => last.Index > node.Disk.Snapshot.Last.Index
        || (last.Index > 0 && last == node.Disk.Snapshot.Last && cluster.Settings.SnapshotsDiffer != 0);

    private void SnapshotWhenDue()
    {
        if (cluster.Settings.SnapshotEvery > 0 && Applied.Index - _snapshotBegun >= cluster.Settings.SnapshotEvery)
            TakeSnapshot();
    }

    private void Apply(in LogEntry entry)
    {
        cluster.Checks.Ledger.Applying(node, entry);
        (Applied, _time) = (entry.Id, entry.Time);
        _digest = SnapshotImage.Next(_digest, entry);
        if (entry.Type == EntryType.Configuration)
            _configuration = ClusterConfiguration.Decode(entry.Payload.Span);

        cluster.Trace?.Note(node.Id, $"applies {entry.Id} {entry.Type}");
        cluster.Clients.Applied(node, entry);
    }

    private void Install(SnapshotFile snapshot)
    {
        _installing = false;
        if (node.TakeDamage())
        {
            node.Server!.SnapshotRejected(snapshot.About.Id);
            return;
        }

        cluster.Checks.Ledger.Installing(node, snapshot);
        node.MayCrash();
        node.Disk.Snapshot = snapshot;
        node.MayCrash();
        Load(snapshot);
        cluster.Trace?.Note(node.Id, $"installs snapshot {snapshot.Last}");
        cluster.Clients.Installed(node);
        node.Server!.SnapshotInstalled(snapshot.About.Id);
    }

    private readonly record struct Item(LogEntry Entry, IReadOnlyList<PendingRead>? Reads, SnapshotFile? Snapshot);

    private sealed class SnapshotEnd(SimulatedNode node, SimulatedCluster cluster, SnapshotFile file) : SimulationEvent
    {
        private readonly int _incarnation = node.Incarnation;

        public override void Happen()
        {
            if (_incarnation != node.Incarnation || !node.IsUp || !node.Machine.IsWorthSaving(file.Last))
                return;

            if (node.IsPaused)
            {
                cluster.After(cluster.Settings.Tick, this);
                return;
            }

            node.Disk.Snapshot = file;
            cluster.Trace?.Note(node.Id, $"has snapshot {file.Last}");
            node.Drive(static (server, f) => server.SnapshotTaken(f.About.Id), file);
        }
    }
}
