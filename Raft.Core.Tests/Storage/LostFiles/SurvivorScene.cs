using Raft.Storage;
using Raft.Storage.Log;
using Files = System.Collections.Generic.Dictionary<string, byte[]>;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>
/// The files of a cluster's last node. Its log has several segments with writes and refused commands, and it has taken
/// a snapshot after each of the first two rounds of writes, unless the scene has none.
/// </summary>
internal sealed class SurvivorScene
{
    public const int Round = 20, Writes = 3 * Round;
    public const string Snapshot = "/data/raft.snapshot";

    private readonly StoredCount _database;
    private readonly List<long> _indexes = [];
    private readonly long _snapshotIndex;

    public SurvivorScene(MachineKind kind, int nodes, bool isKilled = false, bool hasSnapshots = true, int kept = 0)
    {
        Kind = kind;
        SurvivorId = Math.Min(nodes, 2);
        StoredCount[] databases = [new(), new(), new()];
        using SimulatedNodes<long> cluster = NewCluster(nodes, databases, kept);
        SimulatedRaftNode<long> own = cluster[SurvivorId];
        cluster.Form();
        for (int round = 1; round <= 3; round++)
        {
            WriteRound(own);
            if (round < 3 && hasSnapshots)
                TakeSnapshots(cluster);

            if (round == 1)
            {
                Older = own.Disk.Contents();
                cluster[1].Restart();
                _ = cluster.Leader;
            }
        }

        cluster.RunFor(500);
        _snapshotIndex = own.OpenFiles!.Snapshots.Id.Last.Index;
        if (!isKilled)
            own.Stop();

        Intact = own.Disk.Contents();
        Foreign = nodes > 1 ? cluster[1].Disk.Contents() : Intact;
        _database = databases[SurvivorId - 1] with { };
    }

    public MachineKind Kind { get; }

    public int SurvivorId { get; }

    public Files Intact { get; }

    /// <summary>The survivor's files after the first round, in an earlier term.</summary>
    public Files Older { get; } = [];

    public Files Foreign { get; }

    public string[] Segments =>
        [.. Intact.Keys.Where(path => LostFileScene.RowOf(path) == "log segment").Order(StringComparer.Ordinal)];

    /// <summary>Three machines, of which only the survivor has files. None is started.</summary>
    public SimulatedNodes<long> Copy(Files? files = null)
    {
        StoredCount[] databases = [new(), new(), new()];
        databases[SurvivorId - 1] = _database with { };
        SimulatedNodes<long> cluster = NewCluster(3, databases, kept: 0);
        foreach ((string path, byte[] content) in files ?? Intact)
            cluster[SurvivorId].Disk.Put(path, content);

        cluster[SurvivorId].MayFail = true;
        return cluster;
    }

    /// <summary>The writes that the snapshot and the log hold without a gap, if a segment has this content.</summary>
    public int WritesBeforeGap(string segment, byte[]? content)
    {
        FaultyDisk disk = new();
        disk.Put(segment, Intact[segment]);
        using IDiskFile file = disk.Open(segment, DiskOpen.Read);
        SegmentHeader header = SegmentFile.ReadHeader(file);
        int unchanged = Intact[segment].AsSpan().CommonPrefixLength(content);
        RecordScan scan = new RecordReader(file, header.Sequence, header.Salt).Scan(SegmentFile.HeaderSize,
            record => record.IsEntry && record.Id.Index > _snapshotIndex && record.End.Offset > unchanged,
            out LogRecord lost);
        return scan == RecordScan.Found ? _indexes.Count(index => index < lost.Id.Index) : Writes;
    }

    private static void TakeSnapshots(SimulatedNodes<long> cluster)
    {
        cluster.RunFor(500);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Run(() => node.Node.Member.Replica.Snapshots.TakeUnlessPaused());

        cluster.RunFor(500);
    }

    private void WriteRound(SimulatedRaftNode<long> node)
    {
        for (int i = 0; i < Round; i++)
        {
            if (i % 5 == 2)
                Workload.IsInvalidCommandRefused(node);

            Workload.Write(node, _indexes.Count + 1);
            _indexes.Add(node.Node.Member.Replica.Loop.AppliedIndex);
        }
    }

    private SimulatedNodes<long> NewCluster(int nodes, StoredCount[] databases, int kept)
    {
        SimulatedNodes<long> cluster = new(nodes, id => Workload.Create(Kind, databases[id - 1]),
            options => options with
            {
                ApplicationVersion = 1,
                Raft = options.Raft with { KeptEntries = kept, KeptBytes = kept * 1000, LeaseReads = true },
            });
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.SegmentBytes = RaftLogOptions.MinSegmentBytes;

        return cluster;
    }
}
