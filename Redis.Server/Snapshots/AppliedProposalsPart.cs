using Raft.Storage;

namespace Redis.Server;

/// <summary>Saves and restores the deduplication state: the latest applied proposal of each node.</summary>
internal sealed class AppliedProposalsPart(AppliedProposals proposals) : ISnapshotPart
{
    private const string Field = "raft-proposals";

    public void Save(RdbExtras extras)
    {
        if (proposals.HasRecords)
            extras.Add(Field, proposals.Encode());
    }

    /// <summary>
    /// Adds nothing to the digest that members compare. Snapshots of release 0.2.0 hold fewer sessions, so this state
    /// may legitimately differ between upgraded members.
    /// </summary>
    public void SaveForDigest(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras) => proposals.Restore(extras.Find(Field));
}

internal static class AppliedProposalsExtensions
{
    extension(CommandContext context)
    {
        public AppliedProposals Proposals => context.Parts.Get(static _ => new AppliedProposals());
    }
}
