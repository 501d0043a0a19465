using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Completes a rolling upgrade. New behavior stays disabled until the group version (the feature level that all members
/// of the Raft group support) allows it. Once all members have announced support for a higher version, the leader
/// raises the group version with a log entry.
/// </summary>
internal sealed class GroupUpgrade(CommandContext context, Consensus consensus, PeerMesh mesh, ServerOptions options)
{
    // The version that this node has proposed as the leader; 0 if there is none, or the proposal was not confirmed.
    private int _proposed;

    public int Proposed => Volatile.Read(ref _proposed);

    /// <summary>The highest version to propose. The simulator lowers it, as an older member would.</summary>
    public int Limit { get; set; } = GroupVersion.Newest;

    /// <summary>Proposes an increase if all members support one. Thread-safe.</summary>
    public void ProposeIfDue()
    {
        if (context.Version >= GroupVersion.Newest || consensus.State.Role != Raft.Core.RaftRole.Leader)
            return;

        // Find the highest version that all members support. A member that was never reached has version 0 here. Such a
        // member is assumed to support the oldest version that a peer may have.
        int common = mesh.Links.Aggregate(GroupVersion.Newest, (least, link) => Math.Min(least, link.Version));
        common = Math.Max(common, GroupVersion.OldestPeer);
        common = Math.Min(common, Limit);
        int before = Volatile.Read(ref _proposed);
        if (common > consensus.Group.Version && Interlocked.CompareExchange(ref _proposed, common, before) == before
            && !consensus.ProposeAsLeader(EntryOf(common), OnResolved))
        {
            Volatile.Write(ref _proposed, 0);
        }
    }

    private byte[] EntryOf(int version) =>
    [
        EntryPayload.Version, (byte)version,
        .. version >= GroupVersion.ScriptShortcuts ? [1] : (byte[])[],
        .. version >= GroupVersion.MemoryBudget
            ? GroupMemory.Encode(consensus.Self.NodeId, options.Heap.Bytes, options.Heap.EarlierBytes) : [],
    ];

    private void OnResolved(ProposalFate fate)
    {
        if (fate != ProposalFate.Committed)
            Volatile.Write(ref _proposed, 0);
    }
}
