using Raft.Storage;

namespace Redis.Server.Data;

/// <summary>Saves and restores the deduplication state: the latest applied proposal of each node.</summary>
internal sealed class AppliedProposalsPart(AppliedProposals proposals) : ISnapshotPart
{
    private const string Field = "raft-proposals";

    public void Save(RdbExtras extras)
    {
        if (proposals.IsAny)
            extras.Add(Field, proposals.Encode());
    }

    public void Restore(RdbExtras extras) => proposals.Restore(extras.Find(Field));
}
