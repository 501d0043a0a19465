using System.Globalization;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// What needs attention in a cluster: the alerts for Prometheus, with the limits that they have in
/// docs/deploy/redis-raft.rules.yml. Those about several clusters in one job and about Prometheus itself have no place
/// here.
/// </summary>
internal static class Attention
{
    private const double LongSilence = 10;
    private const long LeastRoom = 1_000_000_000;
    private const double Day = 86400;
    private const double ClockTolerance = 2;
    private const double MaxMemoryPercent = 90;

    /// <param name="leader">Who leads; 0: nobody.</param>
    /// <param name="members">All members; what a node said that does not answer any more does not count.</param>
    public static IReadOnlyList<PageWarning> Of(int leader, IReadOnlyList<MemberReport> members)
    {
        MemberReport[] fresh = [.. members.Where(member => member is { Trouble: "", Latest: not null })];
        List<PageWarning> found = [];
        if (leader == 0 && members.Count > 0)
            found.Add(AlertWords.Of("RedisRaftNoLeader"));

        foreach (MemberReport member in members.Where(member => member.Lag is { Silence: > LongSilence }))
        {
            found.Add(AlertWords.Of("RedisRaftMemberSilent", ("peer", Number(member.Id)),
                ("value", Number((long)member.Lag!.Silence))));
        }

        double[] clocks = [.. fresh.Select(member => member.ClockAhead).Order()];
        foreach (MemberReport member in fresh)
            found.AddRange(Of(member, member.Latest!, member.ClockAhead - clocks[(clocks.Length - 1) / 2]));

        if (fresh.Any(member => member.Latest!.IsRestoring))
            found.Add(AlertWords.Of("RedisRaftRestoreUnfinished"));

        double every = fresh.Select(member => member.Latest!.BackupEvery).DefaultIfEmpty().Max();
        double age = fresh.Select(member => member.Latest!.BackupAge).DefaultIfEmpty().Max();
        if (every > 0 && age > 2 * every)
            found.Add(AlertWords.Of("RedisRaftBackupOld", ("value", Duration(age))));

        return [.. found.OrderBy(warning => warning.Severity != "critical")];
    }

    private static IEnumerable<PageWarning> Of(MemberReport member, NodeReport node, double clockAhead)
    {
        (string, string) instance = ("instance", member.Address);
        if (node.DiskFree >= 0 && node.DiskFree < LeastRoom + (2 * node.Snapshot))
            yield return AlertWords.Of("RedisRaftDiskFull", instance, ("value", InfoText.Human(node.DiskFree)[..^1] + " " + InfoText.Human(node.DiskFree)[^1]));

        if (node.MemoryLimit > 0 && 100.0 * node.Memory / node.MemoryLimit is > MaxMemoryPercent and double percent)
            yield return AlertWords.Of("RedisRaftMemoryFull", instance, ("value", Number((long)percent)));

        if (node.ForeignClusters > 0)
            yield return AlertWords.Of("RedisRaftForeignClusters", instance);

        if (node.AccessDiffers)
            yield return AlertWords.Of("RedisRaftAccessDiffers", instance);

        foreach (CertificateReport certificate in node.Certificates.Where(one => one.SecondsLeft < 14 * Day))
        {
            yield return AlertWords.Of("RedisRaftCertificateExpires", instance, ("option", certificate.Option),
                ("value", Duration(certificate.SecondsLeft)));
        }

        if (node.SnapshotAge > 7 * Day)
            yield return AlertWords.Of("RedisRaftSnapshotOld", instance, ("value", Duration(node.SnapshotAge)));

        if (Math.Abs(clockAhead) > ClockTolerance)
            yield return AlertWords.Of("RedisRaftClockOff", instance, ("value", Number((long)Math.Round(clockAhead))));
    }

    private static string Number(long number) => number.ToString(CultureInfo.InvariantCulture);

    private static string Duration(double seconds) => Math.Abs(seconds) >= Day
        ? $"{Number((long)(seconds / Day))}d {Number((long)(Math.Abs(seconds) % Day / 3600))}h"
        : $"{Number((long)(seconds / 3600))}h {Number((long)(Math.Abs(seconds) % 3600 / 60))}m";
}
