using static Redis.Server.Frontend.Hosting.Conditions;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// Computes the alerts on the monitoring web page. It merges the warnings that the members report about themselves, and
/// adds two that need a view of all members: a clock that differs from the others, and the lack of a leader.
/// </summary>
internal static class AlertEvaluator
{
    // In the advice of a condition, this stands for any node that runs.
    private const string AnyAddress = "HOST:PORT";

    /// <summary>The alerts that are firing, critical ones first and notices last.</summary>
    /// <param name="leader">The leader's id, or 0.</param>
    /// <param name="members">All members. The last report of a member that no longer responds is ignored.</param>
    public static IReadOnlyList<PageWarning> Evaluate(int leader, IReadOnlyList<MemberReport> members)
    {
        // Trouble says why a member has sent no current report, and is empty if it has sent one.
        MemberReport[] fresh = [.. members.Where(member => member is { Trouble: "", Latest: not null })];
        IEnumerable<PageWarning> wrongClocks = ClockComparison
            .WrongClocks([.. fresh.Select(member => (member.Address, member.ClockAhead))])
            .Select(clock => ClockOff.ToPageWarning(clock.Offset, clock.Node));

        // A warning about the whole group is shown once. The leader comes first, so that its wording is kept.
        IEnumerable<PageWarning> firing = fresh.OrderBy(member => member.Id != leader)
            .SelectMany(member => WarningsOf(member.Latest!, member.Address))
            .Concat(wrongClocks)
            .DistinctBy(one => ConcernsWholeGroup(one) ? one.Alert : one.Summary);
        if (leader == 0 && members.Count > 0)
            firing = firing.Prepend(NoLeader.ToPageWarning(new Reading(0), node: ""));

        string address = fresh.FirstOrDefault()?.Address ?? AnyAddress;
        ILookup<bool, PageWarning> byIsNotice = firing
            .Select(one => one with { Action = one.Action.Replace(AnyAddress, address, StringComparison.Ordinal) })
            .ToLookup(one => one.Severity == Notice);
        return
        [
            .. byIsNotice[false].OrderBy(warning => warning.Severity != Critical),
            .. byIsNotice[true].GroupBy(notice => notice.Alert, (_, same) => Merge([.. same])),
        ];
    }

    private static PageWarning Merge(PageWarning[] notices)
    {
        if (notices is [var only])
            return only;

        string others = notices.Length == 2 ? "1 other node" : $"{notices.Length - 1} other nodes";
        return notices[0] with { Summary = $"{notices[0].Summary}. The same holds for {others}" };
    }

    // Warnings is null from a release before 0.8.0, so they are derived from the figures in its report.
    private static IEnumerable<PageWarning> WarningsOf(NodeReport node, string address) => node.Warnings
        ?? ReadingsOf(node).Where(one => one.Row.Holds(one.Reading))
            .Select(one => one.Row.ToPageWarning(one.Reading, address));

    private static bool ConcernsWholeGroup(PageWarning warning) =>
        All.Any(row => row.IsOfGroup && row.Name == warning.Alert);

    /// <summary>
    /// Converts the figures of a release before 0.8.0 to readings; NaN means unknown. Later releases send their own
    /// warnings, so a new condition needs no line here.
    /// </summary>
    private static IEnumerable<(HealthCondition Row, Reading Reading)> ReadingsOf(NodeReport node) =>
    [
        .. node.Followers.Select(one => (MemberSilent, new Reading(one.Silence) { Labels = [("peer", $"{one.Id}")] })),
        (DiskFull, new(node.DiskFree < 0 ? double.NaN : node.DiskFree, Limit: node.DiskWanted)),
        (FileDamaged, new(node.DamagedFiles)), (DiskUnreliable, new(node.DamageFound)),
        (MemoryFull, new(node.MemoryLimit > 0 ? 100.0 * node.Memory / node.MemoryLimit : 0)),
        (MemberTooSmall, new(node.SmallMembers)), (ForeignClusters, new(node.ForeignClusters)),
        (StateDiffers, new(node.StateDiffers ? 1 : 0)), (AccessDiffers, new(node.AccessDiffers ? 1 : 0)),
        (NodeHeld, node.Held is not { } held ? new(0)
            : new(held.Index) { Labels = [("command", held.Command), ("user", held.User)] }),
        .. node.Certificates.Select(one => (CertificateExpires,
            new Reading(one.SecondsLeft, Limit: CertificateExpiry.MaxNotice.TotalSeconds)
            { Labels = [("option", one.Option)] })),
        (BackupOld, new(node.BackupEvery > 0 ? node.BackupAge : 0, Limit: node.BackupEvery)),
        (ArchiveLate, new(node.ArchiveOverdue)), (ArchiveGap, new(node.HasArchiveGap ? 1 : 0)),
        (RestoreUnfinished, new(node.IsRestoring ? 1 : 0)), (ClusterTimeAhead, new(node.ClusterTimeAhead)),
        (SnapshotOld, new(node.IsSnapshotOverdue ? node.SnapshotAge : 0)),
    ];
}
