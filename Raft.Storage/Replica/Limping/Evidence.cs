using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>What this member knows about one member, which may be itself.</summary>
/// <param name="Id">The member's id.</param>
/// <param name="Report">Its latest report.</param>
internal readonly record struct MemberEvidence(int Id, EchoReport Report)
{
    public TimeSpan ReportAge { get; init; }

    /// <summary>The round trip to it that is due to distance.</summary>
    public TimeSpan UsualRoundTrip { get; init; }

    /// <inheritdoc cref="EchoPeer.UnansweredWhileRunning"/>
    public long UnansweredWhileRunning { get; init; }

    public static MemberEvidence Of(EchoPeer peer, TimeSpan now) => new(peer.Id, peer.Report)
    {
        ReportAge = now - peer.ReportedAt,
        UsualRoundTrip = peer.Distance.UsualRoundTrip,
        UnansweredWhileRunning = peer.UnansweredWhileRunning,
    };
}

/// <summary>Everything on which a <see cref="LimpVerdict"/> depends.</summary>
internal readonly record struct Evidence
{
    /// <summary>This member, followed by its peers.</summary>
    public required List<MemberEvidence> Members { get; init; }

    public required ClusterConfiguration Configuration { get; init; }

    /// <summary>The id of the latest known leader, or 0.</summary>
    public required int Leader { get; init; }

    /// <summary>Whether the followers have begun to elect a successor without the leader's help.</summary>
    public bool IsForcedElectionPending { get; init; }

    /// <summary>Whether a recent verdict has found that this member limps.</summary>
    public bool IsSelfKnownToLimp { get; init; }

    /// <inheritdoc cref="IRequestQueues.OldestProposalBytes"/>
    public int OldestProposalBytes { get; init; }

    public MemberEvidence Self => Members[0];

    /// <summary>A member's report; null if it is too old to count.</summary>
    public EchoReport? CurrentReportOf(int id) =>
        Find(id) is { } member && member.ReportAge < Thresholds.MaxReportAge ? member.Report : null;

    public MemberEvidence? Find(int id)
    {
        foreach (MemberEvidence member in Members)
        {
            if (member.Id == id)
                return member;
        }

        return null;
    }
}
