using System.Globalization;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// Evaluates the <see cref="AlertRules"/> on the members' status reports, for the cluster's monitoring web page. It
/// omits the two rules that only Prometheus can observe: several clusters in one Prometheus job, and a failed scrape.
/// </summary>
internal static class AlertEvaluator
{
    private const double Day = 86400;

    /// <summary>The alerts that are firing, critical ones first.</summary>
    /// <param name="leader">The leader's id, or 0.</param>
    /// <param name="members">All members. The last report of a member that no longer responds is ignored.</param>
    public static IReadOnlyList<PageWarning> Evaluate(int leader, IReadOnlyList<MemberReport> members)
    {
        // Trouble is empty if the member's latest report is current.
        MemberReport[] fresh = [.. members.Where(member => member is { Trouble: "", Latest: not null })];
        List<PageWarning> firing = [];
        if (leader == 0 && members.Count > 0)
            firing.Add(AlertRules.NoLeader.Fire());

        foreach (MemberReport member in members.Where(member => member.Lag?.Silence > AlertRules.MaxSilenceSeconds))
        {
            firing.Add(AlertRules.MemberSilent.Fire(("peer", Number(member.Id)),
                ("value", Number((long)member.Lag!.Silence))));
        }

        // Each member's clock offset is measured against the median offset.
        double[] clocks = [.. fresh.Select(member => member.ClockAhead).Order()];
        foreach (MemberReport member in fresh)
            firing.AddRange(Evaluate(member, member.Latest!, member.ClockAhead - clocks[(clocks.Length - 1) / 2]));

        if (fresh.Any(member => member.Latest!.IsRestoring))
            firing.Add(AlertRules.RestoreUnfinished.Fire());

        if (fresh.Select(member => member.Latest!.SmallMembers).DefaultIfEmpty().Max() is > 0 and int small)
            firing.Add(AlertRules.MemberTooSmall.Fire(("value", Number(small))));

        if (fresh.Select(member => member.Latest!.ClusterTimeAhead).DefaultIfEmpty().Max() is > 0 and double ahead)
            firing.Add(AlertRules.ClusterTimeAhead.Fire(("value", Number((long)ahead))));

        double overdue = fresh.Select(member => member.Latest!.ArchiveOverdue).DefaultIfEmpty().Max();
        if (overdue > AlertRules.MaxArchiveOverdueSeconds)
            firing.Add(AlertRules.ArchiveLate.Fire(("value", Number((long)overdue))));

        if (fresh.Any(member => member.Latest!.HasArchiveGap))
            firing.Add(AlertRules.ArchiveGap.Fire());

        double every = fresh.Select(member => member.Latest!.BackupEvery).DefaultIfEmpty().Max();
        double age = fresh.Select(member => member.Latest!.BackupAge).DefaultIfEmpty().Max();
        if (every > 0 && age > 2 * every)
            firing.Add(AlertRules.BackupOld.Fire(("value", Duration(age))));

        return [.. firing.OrderBy(warning => warning.Severity != AlertRules.Critical)];
    }

    private static IEnumerable<PageWarning> Evaluate(MemberReport member, NodeReport node, double clockAhead)
    {
        (string, string) instance = ("instance", member.Address);

        // DiskFree is negative if unknown.
        if (node.DiskFree >= 0 && node.DiskFree < node.DiskWanted)
            yield return AlertRules.DiskFull.Fire(instance, ("value", Size(node.DiskFree)));

        if (node.DamagedFiles > 0)
            yield return AlertRules.FileDamaged.Fire(instance);

        if (node.DamageFound > 0)
            yield return AlertRules.DiskUnreliable.Fire(instance, ("value", Number(node.DamageFound)));

        double percent = node.MemoryLimit > 0 ? 100.0 * node.Memory / node.MemoryLimit : 0;
        if (percent > AlertRules.MaxMemoryPercent)
            yield return AlertRules.MemoryFull.Fire(instance, ("value", Number((long)percent)));

        if (node.ForeignClusters > 0)
            yield return AlertRules.ForeignClusters.Fire(instance);

        if (node.StateDiffers)
            yield return AlertRules.StateDiffers.Fire(instance);

        if (node.Held is { } held)
        {
            yield return AlertRules.NodeHeld.Fire(
                instance, ("value", Number(held.Index)), ("command", held.Command), ("user", held.User));
        }

        if (node.AccessDiffers)
            yield return AlertRules.AccessDiffers.Fire(instance);

        foreach (CertificateReport certificate in node.Certificates.Where(
            one => one.SecondsLeft < AlertRules.MinCertificateDays * Day))
        {
            yield return AlertRules.CertificateExpires.Fire(instance, ("option", certificate.Option),
                ("value", Duration(certificate.SecondsLeft)));
        }

        if (node.IsSnapshotOverdue && node.SnapshotAge > AlertRules.MaxSnapshotDays * Day)
            yield return AlertRules.SnapshotOld.Fire(instance, ("value", Duration(node.SnapshotAge)));

        if (Math.Abs(clockAhead) > AlertRules.MaxClockSkewSeconds)
            yield return AlertRules.ClockOff.Fire(instance, ("value", Number((long)Math.Round(clockAhead))));
    }

    private static string Number(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>Formats a size as "6.52 G". The alert's summary template appends the "B".</summary>
    private static string Size(long bytes) =>
        bytes < 1024 ? $"{Number(bytes)} " : InfoText.HumanBytes(bytes).Insert(InfoText.HumanBytes(bytes).Length - 1, " ");

    private static string Duration(double seconds) => Math.Abs(seconds) >= Day
        ? $"{Number((long)(seconds / Day))}d {Number((long)(Math.Abs(seconds) % Day / 3600))}h"
        : $"{Number((long)(seconds / 3600))}h {Number((long)(Math.Abs(seconds) % 3600 / 60))}m";
}
