using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Completes a rolling upgrade. New behavior stays disabled until the group version (the feature level that all members
/// of the Raft group support) allows it. Once all members have announced support for a higher version, the leader
/// raises the group version with a log entry. That ends the chance of a rollback, so raft.max-group-version can
/// defer it.
/// </summary>
internal sealed class GroupUpgrade(CommandContext context, Consensus consensus, PeerMesh mesh, ServerOptions options)
{
    // The version that this node has proposed as the leader; 0 if there is none, or the proposal was not confirmed.
    private int _proposed;

    public int Proposed => Volatile.Read(ref _proposed);

    /// <summary>
    /// Whether all members support a higher version than the group has, and this node's limit forbids it. Thread-safe.
    /// </summary>
    public bool IsDeferred => Limit <= context.Version && context.Version < CommonVersion;

    /// <summary>
    /// The value of raft.max-group-version, but at least <see cref="GroupVersion.OldestPeer"/>, which forwarding needs.
    /// </summary>
    private int Limit => Math.Max(options.Raft.MaxGroupVersion ?? GroupVersion.Newest, GroupVersion.OldestPeer);

    /// <summary>The highest version that all members support.</summary>
    private int CommonVersion
    {
        get
        {
            int common = mesh.Links.Aggregate(GroupVersion.Newest, (least, link) => Math.Min(least, link.Version));

            // A member that was never reached has version 0 here, but every accepted peer supports OldestPeer.
            return Math.Max(common, GroupVersion.OldestPeer);
        }
    }

    /// <summary>Proposes an increase if all members support one, and the limit allows it. Thread-safe.</summary>
    public void ProposeIfDue()
    {
        if (context.Version >= GroupVersion.Newest || consensus.State.Role != Raft.Core.RaftRole.Leader)
            return;

        int target = Math.Min(CommonVersion, Limit);
        int before = Volatile.Read(ref _proposed);
        // Unlike context.Version, Group.Version includes Proposed, so a pending version is not proposed again.
        if (target <= consensus.Group.Version)
            return;

        if (Interlocked.CompareExchange(ref _proposed, target, before) != before)
            return; // another thread proposes it

        if (!consensus.ProposeAsLeader(EntryOf(target), OnResolved))
            Volatile.Write(ref _proposed, 0);
    }

    /// <summary>Builds the entry that raises the version. Only release 0.4.0 reads its third byte, the 1.</summary>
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
