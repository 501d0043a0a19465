using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// On the leader: raises the group version with a log entry, once all members have announced support for it.
/// </summary>
internal sealed class GroupUpgrade(CommandContext context, Consensus consensus, PeerMesh mesh)
{
    private int _proposed;

    /// <summary>
    /// The group version. On the leader it includes an increase that is proposed but not yet applied, because every
    /// member applies the increase before any entry that this leader appends later.
    /// </summary>
    public int Version => Math.Max(context.Version, Volatile.Read(ref _proposed));

    /// <summary>
    /// The version as of the last applied entry. An entry that older members cannot skip must be checked against this
    /// version instead of <see cref="Version"/>: the entry may be proposed again to another leader, whose log lacks the
    /// increase.
    /// </summary>
    public int AppliedVersion => context.Version;

    /// <summary>Whether a member is known not to support the newest version. Thread-safe.</summary>
    public bool IsHeldBack =>
        Version < GroupVersion.Newest
            && mesh.Links.Any(static link => link.Version is >= GroupVersion.Oldest and < GroupVersion.Newest);

    /// <summary>Proposes an increase if all members support one. Thread-safe.</summary>
    public void ProposeIfDue()
    {
        if (context.Version >= GroupVersion.Newest || consensus.State.Role != Raft.Core.RaftRole.Leader)
            return;

        // A member that was never reached counts as the oldest version that would be accepted as a peer.
        int common = mesh.Links.Aggregate(GroupVersion.Newest, (least, link) => Math.Min(least, link.Version));
        common = Math.Max(common, GroupVersion.OldestPeer);
        int before = Volatile.Read(ref _proposed);
        if (common > Version && Interlocked.CompareExchange(ref _proposed, common, before) == before
            && !consensus.ProposeAsLeader([EntryPayload.Version, (byte)common], OnResolved))
        {
            Volatile.Write(ref _proposed, 0);
        }
    }

    private void OnResolved(ProposalFate fate)
    {
        if (fate != ProposalFate.Committed)
            Volatile.Write(ref _proposed, 0);
    }
}
