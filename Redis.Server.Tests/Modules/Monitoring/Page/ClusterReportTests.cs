using System.Text;
using System.Text.Json;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Modules.Monitoring;
using Redis.Server.Tests.Modules.Monitoring.Alerts;

namespace Redis.Server.Tests.Modules.Monitoring.Page;

/// <summary>What the page shows, given the nodes' reports.</summary>
[TestFixture]
internal sealed class ClusterReportTests
{
    private const long Gigabyte = 1_000_000_000;

    private static readonly NodeReport Healthy = new()
    {
        Cluster = "c",
        Id = 1,
        Release = "0.2.0",
        Time = 1_000_000,
        Uptime = 100,
        Leads = false,
        Health = "follower ready",
        Term = 5,
        Leader = 1,
        Last = 10,
        Applied = 10,
        Followers = [],
        Keys = 1,
        Clients = 1,
        Memory = 1,
        MemoryLimit = 0,
        ProcessMemory = 1,
        MachineMemory = 1,
        DiskFree = 50 * Gigabyte,
        Log = 1,
        Snapshot = 1,
        SnapshotAge = 1,
        BackupEvery = 0,
        PagePort = 9121,
        Now = default,
        History = [],
        Slow = [],
    };

    [Test]
    public void WithoutACurrentReport_TheRequestRateIsZero() =>
        Assert.That(Report(Member(1, null, "is busy")).Now.Requests, Is.Zero);

    [Test]
    public void TheLeader_IsTheClaimantOfTheLatestTerm_OrAsKnownToOthersWhileItIsBusy()
    {
        MemberReport old = Member(1, Healthy with { Leads = true, Term = 4 });
        Assert.That(Report(old, Member(2, Healthy with { Leads = true, Leader = 2 })).Leader, Is.EqualTo(2));
        MemberReport follower = Member(2, Healthy);
        Assert.That(Report(Member(1, null, "is busy"), follower).Leader, Is.EqualTo(1));
        Assert.That(Report(Member(1, null, MemberReportCache.Unreachable), follower).Leader, Is.Zero);
        Assert.That(Report(Member(1, Healthy with { Leader = 0 }),
            follower with { Latest = null, Trouble = MemberReportCache.Unreachable })
            .Warnings.Select(warning => warning.Summary),
            Is.EqualTo(["Node 1 has no leader, and refuses reads and writes: only 1 of 2 voters can be reached"]));
    }

    [Test]
    public void TheHistory_CoversAllNodes_IncludingOneThatIsGone()
    {
        MemberReport gone = Member(
            1, Healthy with { History = [new(100, 5, 50), new(80, 6, 60)] }, MemberReportCache.Unreachable)
            with
        { Age = 16 };
        MemberReport there = Member(2, Healthy with { History = [new(1, 9, 90), new(2, 9, 90)], Now = new(3, 8, 80) });
        ClusterReport report = Report(gone, there);
        Assert.That(report.History, Is.EqualTo(new Activity[] { new(100, 5, 50), new(81, 6, 60), new(2, 9, 90) }));
        Assert.That(report.Gap.Nodes, Is.EqualTo([1]), "it may have served after its last report");
        Assert.That(report.Now, Is.EqualTo(new Activity(3, 8, 80)));
        Assert.That(report.Members[0].Latest!.History, Is.Empty, "it is sent once");
    }

    [TestCase("RedisRaftDiskFull", "raft_disk_free_bytes", 7 * Gigabyte, 7 * Gigabyte - 1)]
    [TestCase("RedisRaftMemberSilent", "raft_peer_silence{peer=\"1\"}", 10, 10.1)]
    [TestCase("RedisRaftCertificateExpires", "tls_file_left_seconds{option=\"tls-cert-file\"}", 14 * 86400,
        14 * 86400 - 1)]
    [TestCase("RedisRaftSnapshotOld", "raft_snapshot_age_seconds", 7 * 86400, 7 * 86400 + 3600)]
    [TestCase("RedisRaftBackupOld", "raft_backup_age_seconds", 2 * 86400, 2 * 86400 + 3600)]
    [TestCase("RedisRaftMemoryFull", "redis_memory_bytes", 900, 1010)]
    [TestCase("RedisRaftForeignClusters", "raft_foreign_clusters", 0, 1)]
    [TestCase("RedisRaftStateDiffers", "raft_state_differs", 0, 1)]
    [TestCase("RedisRaftNodeHeld", "raft_held_index", 0, 123456789)]
    [TestCase("RedisRaftMemberTooSmall", "raft_small_members", 0, 1)]
    [TestCase("RedisRaftAccessDiffers", "raft_access_differs", 0, 1)]
    [TestCase("RedisRaftFileDamaged", "raft_disk_damaged_files", 0, 1)]
    [TestCase("RedisRaftDiskUnreliable", "raft_disk_damage_found", 0, 2)]
    [TestCase("RedisRaftArchiveLate", "raft_archive_overdue_seconds", 30, 31)]
    [TestCase("RedisRaftArchiveGap", "raft_archive_recent_gap", 0, 1)]
    [TestCase("RedisRaftRestoreUnfinished", "raft_restore_unfinished", 0, 1)]
    [TestCase("RedisRaftClusterTimeAhead", "raft_time_ahead_seconds", 0, 7200)]
    [TestCase("RedisRaftClockOff", "process_clock_seconds", 2, 2.5)]
    public void ARule_FiresBeyondItsThreshold(string alert, string metric, double good, double bad)
    {
        string rule = Conditions.All.Single(one => one.Name == alert).Alert.Expression;
        foreach (double value in (double[])[good, bad])
        {
            Scrape scrape = new();
            double shown = alert == "RedisRaftClockOff" ? scrape.Time + value : value;
            scrape.Take("node1:6379", $"raft_snapshot_overdue 1\nraft_disk_wanted_bytes {7 * Gigabyte}\n"
                + "raft_backup_interval_seconds 86400\nredis_memory_limit_bytes 1000\nredis_memory_cannot_evict 1\n"
                + $"tls_file_notice_seconds{{option=\"tls-cert-file\"}} {14 * 86400}\n"
                + FormattableString.Invariant($"{metric} {shown:R}"));
            Assert.That(Expression.Evaluate(rule, scrape), Has.Count.EqualTo(value == bad ? 1 : 0));
        }
    }

    [Test]
    public void AnOldSnapshot_IsNoWarningUnlessANewOneIsOverdue() => Assert.That(
        Report(Member(1, Healthy with { SnapshotAge = 30 * 86400 })).Warnings.Select(warning => warning.Alert),
        Does.Not.Contain("RedisRaftSnapshotOld"));

    [Test]
    public void TheLastBackup_IsTheLatestThatAnyMemberKnowsOf()
    {
        MemberReport waiting = Member(1, Healthy with { Uptime = 5, BackupEvery = 60 });
        Assert.That(Report(waiting).LastBackupAge, Is.Null, "the time since the start is no backup");
        Assert.That(
            Report(waiting, Member(2, Healthy with { LastBackupAge = 90 }),
                Member(3, Healthy with { LastBackupAge = 30 })).LastBackupAge,
            Is.EqualTo(30));
    }

    [Test]
    public void TheWarningsOfAllMembers_AreShown_AndThoseOfTheGroupOnce()
    {
        PageWarning[] WarningsOf(int id) =>
        [
            Conditions.ArchiveLate.ToPageWarning(new Reading(40 + id), ""),
            new("OfALaterRelease", Conditions.Critical, $"Node {id} is unwell", "Wait."),
        ];
        ClusterReport report = Report(
            Member(1, Healthy with { Warnings = WarningsOf(1) }), Member(2, Healthy with { Warnings = WarningsOf(2) }));
        Assert.That(report.Warnings.Select(warning => warning.Summary),
            Is.EqualTo(["Node 1 is unwell", "Node 2 is unwell", "The log archive of the cluster is 41 s overdue"]));
    }

    [Test]
    public void ANoticeOfSeveralMembers_IsShownOnceAndLast_WithAnAddressInItsAdvice()
    {
        PageWarning[] WarningsOf(int id) =>
        [
            Conditions.OptionsDiffer.ToPageWarning(new Reading(1), $"node {id}"),
            Conditions.ArchiveLate.ToPageWarning(new Reading(40), ""),
        ];
        ClusterReport report = Report(
            Member(1, Healthy with { Warnings = WarningsOf(1) }), Member(2, Healthy with { Warnings = WarningsOf(2) }));

        Assert.That(report.Warnings, Has.Count.EqualTo(2));
        Assert.That(report.Warnings[1].Summary, Does.Contain("node 1").And.Contain("1 other node"));
        Assert.That(report.Warnings[1].Action, Does.Contain($"status {report.Members[0].Address} "));
    }

    [Test]
    public void AFullMaxmemory_IsOneAlert_ButEachFullDiskHasItsOwn()
    {
        MemberReport Full(int id) => Member(id, Healthy with
        {
            Warnings =
            [
                Conditions.MemoryFull.ToPageWarning(new Reading(90 + id), $"node{id}:6379"),
                Conditions.DiskFull.ToPageWarning(new Reading(id), $"node{id}:6379"),
            ],
        });

        ILookup<string, string> alerts =
            Report(Full(1), Full(2), Full(3)).Warnings.ToLookup(alert => alert.Alert, alert => alert.Summary);

        Assert.That(alerts[Conditions.MemoryFull.Name].Single(), Does.EndWith("The same holds for 2 other nodes"));
        Assert.That(alerts[Conditions.DiskFull.Name].Count(), Is.EqualTo(3));
    }

    [TestCase(118, 0)]
    [TestCase(40, 5)]
    [TestCase(1, 8)]
    public void TheHistory_IsIncomplete_UntilTheStartOfARestartedNode(int uptime, int steps)
    {
        MemberReport steady = Member(1, Healthy with { Uptime = 121, History = new Activity[8] });
        MemberReport restarted = Member(2, Healthy with { Uptime = uptime, History = new Activity[uptime / 15] });

        HistoryGap gap = Report(steady, restarted).Gap;

        Assert.That(gap.Steps, Is.EqualTo(steps));
        Assert.That(gap.Nodes, Is.EqualTo(steps > 0 ? [2] : Array.Empty<int>()));
    }

    [TestCase("follower ready", 0.1, "The cluster is healthy")]
    [TestCase("follower ready", 5, "Node 2 is catching up")]
    [TestCase("follower starting behind", 0.1, "Node 2 is catching up")]
    [TestCase("follower starting joining", 0.1, "Node 2 is joining the cluster")]
    public void TheHeadline_AgreesWithTheCards(string health, double lagSeconds, string expected)
    {
        NodeReport leader = Healthy with { Leads = true, Followers = [new(2, 7, lagSeconds, 0)] };

        ClusterReport report = Report(Member(1, leader), Member(2, Healthy with { Health = health }));

        Assert.That(report.Headline.Text, Is.EqualTo(expected));
        Assert.That(report.Members[1].State.Tone, Is.EqualTo(report.Headline.Tone));
    }

    [Test]
    public void AnAlert_IsNotHiddenByMembersThatSendNoReport()
    {
        PageWarning script = new("OfAScript", Conditions.Critical, "A script runs", "Skip it.");

        ClusterReport report = Report(
            Member(1, Healthy with { Warnings = [script] }), Member(2, null, "is busy"), Member(3, null, "is busy"));

        Assert.That(report.Headline, Is.EqualTo(new Headline("One problem needs attention", Tone.Bad)));
        Assert.That(report.Warnings, Is.EqualTo([script]));
    }

    [TestCase(MemberReportCache.Unreachable, ExpectedResult = true)]
    [TestCase("is busy", ExpectedResult = false)]
    public bool OnlyAMemberThatDoesNotAnswer_LosesItsBadge(string trouble) =>
        Encoding.UTF8.GetString(Report(Member(1, Healthy), Member(2, Healthy) with { Trouble = trouble }).ToJson())
            .Contains("\"isUnreachable\":true", StringComparison.Ordinal);

    [Test]
    public void SlowCommands_AreShownWithoutKeysAndValues()
    {
        CommandTable table = new(Node.Commands);
        string[][] commands =
        [
            ["SET", "user:7", "secret"], ["EVAL", "return 'secret'", "1", "user:8"], ["CONFIG", "SET", "x", "secret"],
            ["XADD", "a\u0007\u202Eb", "*", "f", "secret"], ["RAFT.NODE", "REPORT"], ["GONE", "secret"],
            ["AUTH", "nodes", "secret"], ["INFO", "raft"], ["INFO", "all"],
        ];
        SlowLogEntry[] entries = [.. commands.Select(words => new SlowLogEntry(
            1, 990, 5000, [.. words.Select(Encoding.UTF8.GetBytes)], "10.0.0.1:5", "")),
            new(2, 990, 5000, ["get"u8.ToArray(), "by-a-script"u8.ToArray()], "?:0", ""),
            new(3, 990, 5000, ["set"u8.ToArray(), "from-the-log"u8.ToArray()], "", "")];
        IReadOnlyList<SlowCommand> slow = SlowCommand.LatestOf(entries, table);
        Assert.That(slow.Select(command => command.Name),
            Is.EqualTo(["set", "eval", "config|set", "xadd", "?", "info"]));
        Assert.That(Encoding.UTF8.GetString(Report(Member(1, Healthy with { Slow = slow })).ToJson()),
            Does.Not.Contain("user:").And.Not.Contain("secret"));
        Assert.That(Report(Member(1, Healthy with { Slow = slow }) with { Age = 2 }).Slow[0].Ago, Is.EqualTo(12));
    }

    [Test]
    public void TheJson_HasNoMarkup_AndRoundTripsBetweenNodes()
    {
        const string hostile = "<img src=x onerror=alert(1)>\"'&";
        NodeReport report = Healthy with { Slow = [new SlowCommand(1, 1, hostile)] };
        string json = Encoding.UTF8.GetString(Report(Member(1, report)).ToJson());
        Assert.That(json, Does.Contain("onerror").And.Not.Contain("<").And.Not.Contain("'").And.Not.Contain("&"));
        string sent = JsonSerializer.Serialize(report, ReportJson.Default.NodeReport);
        NodeReport received = JsonSerializer.Deserialize(sent, ReportJson.Default.NodeReport)!;
        Assert.That(received.Slow[0].Name, Is.EqualTo(hostile));
        Assert.That(JsonSerializer.Serialize(received, ReportJson.Default.NodeReport), Is.EqualTo(sent));
    }

    private static ClusterReport Report(params MemberReport[] members) => ClusterReport.Of(1, "c", members, []);

    private static MemberReport Member(int id, NodeReport? latest, string trouble = "") =>
        new(id, $"node{id}:6379", "voter", trouble, 0, 0, latest, null);
}
