using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Enables new behavior at the end of a rolling upgrade. Old and new releases must apply the log identically, so new
/// behavior depends on the group version. The leader raises it with a log entry once all members support a higher one.
/// </summary>
/// <remarks>
/// The version never decreases, and a release refuses a log with a version that it does not support. To keep a rollback
/// possible, an operator can defer the increase with raft.max-group-version.
/// </remarks>
internal sealed class GroupUpgrade(CommandContext context, Consensus consensus, PeerMesh mesh, ServerOptions options)
{
    // The version that this node last proposed as the leader, or 0. It is kept after the entry commits. Any other
    // outcome resets it to 0, so that ProposeIfDue tries again.
    private int _proposed;

    public int Proposed => Volatile.Read(ref _proposed);

    /// <summary>
    /// Whether all members support a higher version than the group has, and this node's limit forbids it. Thread-safe.
    /// </summary>
    public bool IsDeferred => Limit <= context.Version && context.Version < CommonVersion;

    /// <summary>
    /// The highest version that this node may propose: raft.max-group-version, if set. It is at least
    /// <see cref="GroupVersion.OldestPeer"/>, because below that followers cannot forward requests to the leader.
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
        // context.Version is the applied version. Group.Version also includes Proposed, so an increase that is still
        // pending is not proposed again.
        if (target <= consensus.Group.Version)
            return;

        if (Interlocked.CompareExchange(ref _proposed, target, before) != before)
            return; // another thread proposes it

        if (!consensus.ProposeAsLeader(EntryOf(target), OnResolved))
            Volatile.Write(ref _proposed, 0);
    }

    /// <summary>
    /// Builds the entry that raises the version: the entry's kind, the version, and for newer versions a constant 1
    /// (which only release 0.4.0 reads) and this node's id and heap size (for the group's memory budget).
    /// </summary>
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
