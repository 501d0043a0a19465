namespace Raft.Storage.Holds;

/// <summary>
/// An operator's request to skip an entry that crashes or hangs the process, while the leader decides on it. From the
/// members' reports, it finds what to skip and whether that is safe.
/// </summary>
/// <remarks>
/// A "position" packs an entry's index and a command's ordinal into one number that compares in log order. A member is
/// stuck at a command if it is still applying it, or is held before it.
/// </remarks>
internal sealed class SkipAttempt(int requester, SkipRequest request, long deadline)
{
    public int Requester => requester;

    public SkipRequest Request => request;

    /// <summary>The time after which a member that has not reported counts as unreachable.</summary>
    public long Deadline => deadline;

    /// <summary>The reports of the members that have promised not to apply the entry, by member id.</summary>
    public SortedDictionary<int, HoldReport> Reports { get; } = [];

    /// <summary>The index of the entry that records the skip.</summary>
    public long ProposedAt { get; set; }

    public bool IsProposed => ProposedAt != 0;

    /// <summary>
    /// The part to skip, since a request names only the entry; null if no member is stuck there. If the reports differ,
    /// a single command beats the whole entry. Next, the requester and the held members beat the others. Finally, the
    /// latest command wins, because the earlier ones can be applied.
    /// </summary>
    public EntryPart? FindStuckPart() => Reports
        .Select(report => (IsPreferred: report.Key == requester || report.Value.IsHeld,
            Part: EntryPart.At(report.Value.CurrentPosition)))
        .Where(stuck => stuck.Part?.Index == request.Index)
        .OrderByDescending(stuck => stuck.Part!.Ordinal != EntryPart.Whole)
        .ThenByDescending(stuck => stuck.IsPreferred)
        .ThenByDescending(stuck => stuck.Part!.Ordinal)
        .FirstOrDefault().Part;

    /// <summary>Why the part must not be skipped; null if it may be.</summary>
    /// <remarks>
    /// A member whose state includes the part would diverge from those that skip it.
    /// <code>
    /// a member's present state includes it    always refused
    /// a member applied it before a restart    refused unless the operator forces the skip
    /// a member is unreachable                 refused unless the operator forces the skip
    /// </code>
    /// </remarks>
    public SkipAnswer? FindRefusal(EntryPart part, int? unreachableMember)
    {
        if (FindMember(report => report.AppliedPosition >= part.Start) is { } appliedBy)
            return AnswerWith(SkipOutcome.Applied, appliedBy);
        if (request.IsForced)
            return null;
        if (FindMember(report => report.EverAppliedPosition >= part.Start) is { } onceAppliedBy)
            return AnswerWith(SkipOutcome.AppliedBeforeRestart, onceAppliedBy);
        return unreachableMember is { } member ? AnswerWith(SkipOutcome.MemberUnreachable, member) : null;
    }

    public SkipAnswer RefusalWithoutStuckPart()
    {
        long entryStart = EntryPart.PositionOf(request.Index, ordinal: 0);
        return FindMember(report => report.AppliedPosition >= entryStart) is { } appliedBy
            ? AnswerWith(SkipOutcome.Applied, appliedBy) : AnswerWith(SkipOutcome.NotStuck);
    }

    /// <summary>The member is the one that causes a refusal, if there is one.</summary>
    public SkipAnswer AnswerWith(SkipOutcome outcome, int member = 0) => new(request.Id, outcome, member);

    private int? FindMember(Func<HoldReport, bool> condition) =>
        Reports.Where(report => condition(report.Value)).Select(report => (int?)report.Key).FirstOrDefault();
}
