using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// The part of a snapshot that keeps a resent proposal from being applied twice. It holds the latest applied proposal
/// of each session.
/// </summary>
internal sealed class AppliedProposalsPart(AppliedProposals proposals) : ISnapshotPart, IMemberRecords
{
    private const string Field = "raft-proposals";

    public static AppliedProposals Of(CommandContext context) =>
        context.State.Parts.Get(static _ => new AppliedProposals());

    public void ForgetRemoved(ClusterConfiguration members) => proposals.ForgetRemoved(members);

    public void Save(RdbExtras extras)
    {
        if (proposals.HasRecords)
            extras.Add(Field, proposals.Encode());
    }

    /// <summary>
    /// Adds nothing to the digest. Release 0.2.0 saved fewer sessions in its snapshots, so after an upgrade this state
    /// may legitimately differ between members.
    /// </summary>
    public void SaveForDigest(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras) => proposals.Restore(extras.Find(Field));
}
