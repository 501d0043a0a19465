using Raft.Storage;
using Raft.Storage.Holds;
using Files = System.Collections.Generic.Dictionary<string, byte[]>;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>The kind of node whose file is damaged.</summary>
internal enum Victim
{
    Voter,
    Learner,
    Witness,
    DurableVoter,
    VoterBesideWitness,
    LoneNode,
}

/// <summary>
/// The files of a stopped cluster in the worst state for a loss: only the leader, node 1, and the victim have the last
/// writes. The victim has a snapshot, a compacted log of several segments, and a recent vote.
/// </summary>
internal sealed class LostFileScene
{
    private const string MarkPath = $"/data/{ApplyMark.FileName}";

    private readonly Victim _victim;
    private readonly Files[] _files;
    private readonly StoredCount[] _databases = [new(), new(), new()];

    public LostFileScene(Victim victim, bool isKilled)
    {
        _victim = victim;
        using SimulatedNodes<long> cluster = NewCluster(_databases);
        SimulatedRaftNode<long> own = cluster[VictimId];
        cluster.Form();
        WriteAndTakeSnapshots(cluster);
        Earlier.Add(FilesOf(own));
        WriteAndTakeSnapshots(cluster);
        cluster.Nodes.ElementAtOrDefault(2)?.Crash();
        cluster[1].Restart();
        if (cluster.Leader != cluster[1])
            cluster.Leader.Call(node => node.HandOverToAsync(cluster[1].Node.NodeId));

        Write(cluster, 25);
        own.Run(() => new HoldFile(own.Node.Member.Replica.Files!).Save());
        Earlier.Add(FilesOf(own));
        Write(cluster, 1);
        if (!isKilled)
            own.Stop();

        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Crash();

        _files = [.. cluster.Nodes.Select(FilesOf)];
    }

    public int VictimId => _victim == Victim.LoneNode ? 1 : 2;

    /// <summary>Whether enough nodes have data for a majority to find that the victim's differs.</summary>
    public bool CanDiverge => _victim is not (Victim.LoneNode or Victim.VoterBesideWitness);

    /// <summary>The number of acknowledged writes.</summary>
    public long Writes { get; private set; }

    /// <summary>The victim's files.</summary>
    public Files Intact => _files[VictimId - 1];

    /// <summary>Its files in an earlier term, and just before the last write.</summary>
    public List<Files> Earlier { get; } = [];

    public IEnumerable<Files> OfOthers => _files.Where(files => files != Intact);

    /// <summary>The segment with the last write.</summary>
    public string LastSegment { get; private set; } = "";

    public static string RowOf(string path) => StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path));

    public static long CountAt(SimulatedRaftNode<long> node) => node.Read(() => ((Counter)node.StateMachine).Count);

    /// <summary>New machines with copies of the files. None is started.</summary>
    public SimulatedNodes<long> Copy()
    {
        SimulatedNodes<long> cluster = NewCluster([.. _databases.Select(database => database with { })]);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            foreach ((string path, byte[] content) in _files[node.Id - 1])
                Put(node, path, content);
        }

        cluster[VictimId].MayFail = true;
        return cluster;
    }

    public static void Put(SimulatedMachine machine, string path, byte[]? content)
    {
        machine.Disk.Put(path, content);
        if (path == MarkPath)
        {
            Array.Clear(machine.MarkFile);
            content?.CopyTo(machine.MarkFile, 0);
        }
    }

    private static Files FilesOf(SimulatedMachine machine) =>
        new(machine.Disk.Contents()) { [MarkPath] = [.. machine.MarkFile] };

    private SimulatedNodes<long> NewCluster(StoredCount[] databases)
    {
        SimulatedNodes<long> cluster = new(_victim == Victim.LoneNode ? 1 : 3,
            id => _victim == Victim.DurableVoter ? new DurableCounter(databases[id - 1]) : new Counter());
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            node.SegmentBytes = RaftLogOptions.MinSegmentBytes;
            node.ConfigureNode = options => options with
            {
                Role = RoleOf(node.Id),
                Members = [.. options.Members.Where((_, i) => RoleOf(i + 1) == MemberRole.Voter)],
                ApplicationVersion = 1,
                Raft = options.Raft with { KeptEntries = 0, KeptBytes = 0, LeaseReads = true },
            };
        }

        return cluster;
    }

    private MemberRole RoleOf(int id) => (_victim, id) switch
    {
        (Victim.Learner, 2 or 3) => MemberRole.Learner,
        (Victim.Witness, 2) or (Victim.VoterBesideWitness, 3) => MemberRole.Witness,
        _ => MemberRole.Voter,
    };

    private void WriteAndTakeSnapshots(SimulatedNodes<long> cluster)
    {
        Write(cluster, 20);
        cluster.RunFor(500);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Run(() => node.Node.Member.Replica.Snapshots.TakeUnlessPaused());

        cluster.RunFor(500);
    }

    private void Write(SimulatedNodes<long> cluster, int count)
    {
        for (int i = 0; i < count; i++)
        {
            Guid token = new((int)Writes + 1, 0, 0, new byte[8]);
            Writes = cluster[1].Call(node => node.ProposeAsync(new byte[300], token, default));
        }

        // Only a learner can still lack the entry here.
        cluster.RunUntil(() => LogOf(VictimId).Durable == LogOf(1).Last);
        LastSegment = $"/data/raft.log.{LogOf(VictimId).Syncer.Durable.Segment:D10}";

        RaftLog LogOf(int id) => cluster[id].Node.Member.Replica.Files!.Log!;
    }
}
