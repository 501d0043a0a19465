using Raft.Core;
using Raft.Storage.Disk;

namespace Raft.Storage.Node;

/// <summary>What the snapshot file of a stopped node is good for. Both values are null if there is none.</summary>
internal sealed record SurvivorSnapshot(RaftSnapshot? Intact, string? Damage)
{
    public EntryId Last => Intact?.Id.Last ?? EntryId.None;

    public ClusterConfiguration Members => Intact?.Configuration ?? ClusterConfiguration.Empty;

    public bool Exists => Intact is not null || Damage is not null;

    /// <summary>Null unless the snapshot is intact, and names its cluster.</summary>
    public string? ClusterId { get; private init; }

    public static SurvivorSnapshot Read(DataDirectory directory, string? clusterId) =>
        Read(directory, clusterId, new TokenResults<NoState>(format: null));

    public static SurvivorSnapshot Read<TResult>(
        DataDirectory directory, string? clusterId, TokenResults<TResult> results)
    {
        string path = directory.PathOf(RaftNodeOptions.SnapshotName);
        if (!directory.Disk.Exists(path))
            return new SurvivorSnapshot(Intact: null, Damage: null);

        try
        {
            using DiskFileStream file = new(directory.Disk.Open(path, DiskOpen.Read));
            RaftSnapshot snapshot =
                NodeSnapshot.Read(file, path, clusterId, out Stream state, out NodeSnapshotContent content);
            NodeSnapshot.ReadVersion(state, content);
            using Stream machineState =
                StateMachineSnapshots<TResult>.ReadTables(state, content, new AppliedProposals(), results);
            return WitnessStateMachine<TResult>.HasSaved(machineState)
                ? new SurvivorSnapshot(Intact: null, $"The snapshot '{path}' is that of a witness.")
                : new SurvivorSnapshot(snapshot, Damage: null) { ClusterId = NodeSnapshot.ReadClusterId(file) };
        }
        catch (SnapshotDamagedException damage)
        {
            return new SurvivorSnapshot(Intact: null, damage.Finding);
        }
    }
}
