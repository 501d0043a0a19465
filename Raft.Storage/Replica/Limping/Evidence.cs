using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>What this member knows about one member, which may be itself.</summary>
/// <param name="Id">The member's id.</param>
/// <param name="Member">Its entry in the configuration; null if it has none.</param>
/// <param name="Report">Its latest report.</param>
internal readonly record struct MemberEvidence(int Id, Member? Member, EchoReport Report)
{
    public TimeSpan ReportAge { get; init; }

    /// <summary>The round trip to it that is due to distance.</summary>
    public TimeSpan UsualRoundTrip { get; init; }

    /// <inheritdoc cref="EchoPeer.UnansweredWhileRunning"/>
    public long UnansweredWhileRunning { get; init; }

    public bool IsVoter => Member is { IsVoter: true };

    public bool IsWitness => Member is { Role: MemberRole.Witness };

    public bool HasCurrentReport => ReportAge < Thresholds.MaxReportAge;

    /// <summary>Whether its findings count towards a majority.</summary>
    public bool Counts => IsVoter && HasCurrentReport;

    public static MemberEvidence Of(EchoPeer peer, TimeSpan now) => new(peer.Id, peer.Member, peer.Report)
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

    /// <summary>How many voters are a majority.</summary>
    public required int MajoritySize { get; init; }

    /// <summary>The id of the latest known leader, or 0.</summary>
    public required int Leader { get; init; }

    /// <summary>The id of the former leader that was replaced for being slow, or 0.</summary>
    public int DeposedLeader { get; init; }

    /// <summary>Whether the followers have begun to elect a successor without the leader's help.</summary>
    public bool IsElectionForced { get; init; }

    /// <summary>Whether a recent verdict has found that this member limps.</summary>
    public bool IsSelfKnownToLimp { get; init; }

    /// <inheritdoc cref="IRequestQueues.OldestProposalBytes"/>
    public int OldestProposalBytes { get; init; }

    public MemberEvidence Self => Members[0];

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
