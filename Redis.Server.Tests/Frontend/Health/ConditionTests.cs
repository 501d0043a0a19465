using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Health;

/// <summary>Causes each row of <see cref="Conditions"/>, sees it wherever it is reported, and cures it.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ConditionTests : FreshSimulation, IDisposable
{
    private const string Archive = "--backup-to store --backup-archive-every 1";

    private readonly TemporaryDirectory _directory = new();

    // The warning of status, and the action of the alert.
    private string _advice = "";

    private static IEnumerable<string> Names => Conditions.All.Select(row => row.Name);

    public void Dispose() => _directory.Dispose();

    [TestCaseSource(nameof(Names))]
    public void ACondition_IsReportedEverywhere_UntilItIsCured(string name)
    {
        HealthCondition row = Conditions.All.Single(one => one.Name == name);
        Case fault = CaseOf(name["RedisRaft".Length..]);
        List<string> log = [];
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = fault.Options, Trace = log.Add });
        using HealthViews views = new(Cluster);
        Assert.That(views.Rules(), Is.Empty, "a healthy cluster");
        Assert.That(views.Status(Cluster[1]).Text, Does.Not.Contain("WARNING"));

        fault.Cause();
        Await("the rule to hold", () => views.Rules().Contains(name));
        SimulatedNode asked = Cluster[1];
        if (row.Field is { } field)
        {
            Assert.That(fault.Logs is not null, Is.EqualTo(row.IsLoggedElsewhere));
            string pattern = fault.Logs ?? $" {name}: .*{Regex.Escape(fault.Says)}";
            Await("the log", () => log.Exists(line => Regex.IsMatch(line, pattern)),
                fault.Logs is null ? (int)row.LogAfter.TotalSeconds + 70 : 10);
            asked = Cluster.Nodes.First(node => node.IsUp && node.Info().Field(field).Length > 0);
            Assert.That(asked.Info().Field(field), Does.Not.Match("=.*,|,.*="), "redis-py would expect pairs");
        }

        (int code, string status) = views.Status(asked);
        TestContext.Out.WriteLine(status);
        Assert.That(status, Does.Contain(fault.Says));
        Assert.That(code, Is.EqualTo(status.Contains("leader none", StringComparison.Ordinal) ? 6 : 0));
        if (row.Field is not null || row == Conditions.ClockOff || row == Conditions.NoLeader)
            Assert.That(status, Does.Match($"WARNING.*{Regex.Escape(fault.Says)}.*See docs/{row.Runbook}"));

        // The page shows a node that is down among the members, and knows nothing of Prometheus's jobs.
        if (row != Conditions.NodeDown && row != Conditions.SeveralLeaders)
        {
            PageWarning shown = views.Page(asked).First(warning => warning.Alert == name);
            Assert.That(shown.Summary, Does.Not.Contain("{{").And.Not.Contain("  "));
        }

        _advice = $"{status} {row.Action}";
        fault.Cure();
        Await("the rule to end", () => !views.Rules().Contains(name));
        Await("a leader", () => Cluster[1].KnowsLeader);
        Assert.That(Cluster.Members.Select(node => node.Info().Field(row.Field ?? "")), Is.All.Empty);
        Assert.That(views.Page(Cluster[1]).Select(warning => warning.Alert), Does.Not.Contain(name));
        Assert.That(views.Status(Cluster[1]).Text, Does.Not.Contain(fault.Says));
    }

    [Test]
    public void WithTheDefaultUserOff_EveryNodeNamesTheOption_WhichFormsTheCluster()
    {
        Cluster = new SimulatedCluster(
            new ClusterSettings { Options = "--user default off --user app on >secret ~* +@all" });
        using HealthViews views = new(Cluster);
        Cluster.Nodes.ToList().ForEach(node => node.Start());
        Cluster.RunFor(16_000);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Warnings, Has.One.Contains("set raft.cluster-password"));
            Assert.That(views.Status(node, "--user", "app", "--password", "secret").Text,
                Does.Match("WARNING.*answers: NOAUTH.*set raft.cluster-password").And.Not.Contain("does not answer"));
        }

        Cluster.Nodes.ToList().ForEach(node => node.Configure("raft.cluster-password", "ours"));
        Cluster.RunUntil(() => Cluster.Nodes.All(node => node.Voters == 3));
    }

    [Test]
    public void AMemberInProtectedMode_IsNamedByTheOthers()
    {
        Restart(Cluster[3], "--protected-mode yes");
        Await("the warning", () => Cluster[1].Info().Field("raft_link_warning")
            .Contains("node 3, which is in protected mode", StringComparison.Ordinal), seconds: 15);
    }

    [Test]
    public void AMemberThatAcceptsOnlyTls_ButConnectsWithout_NamesTheOption_WhileALinkIsDown()
    {
        ModuleContext parts = Cluster[1].Server.Parts;
        ServerOptions options =
            CommandLine.Parse(ModuleList.All, ["--port", "0", "--tls-port", "6380"], TextReader.Null);
        using NodeHealth health = new(parts with { NodeClient = new NodeClient(options, parts.NodeClient.Dial) });
        Cluster.RunFor(1000);
        Assert.That(health.Measure(Conditions.LinkRefused).Single().Value, Is.Zero);

        Cluster[3].Crash();
        Cluster.RunFor(5000);
        Assert.That(health.Measure(Conditions.LinkRefused).Single().Text, Does.Contain("tls-cluster yes"));
    }

    [Test]
    public void AConditionThatComesAndGoes_IsLoggedOnce_AndAgainAfterAQuietMinute()
    {
        foreach (int pause in (int[])[6000, 6000, 70_000, 0])
        {
            Send(1, "CONFIG SET maxmemory 100gb");
            Cluster.RunFor(6000);
            Assert.That(Cluster[1].Warnings, Has.Exactly(pause > 0 ? 1 : 2).StartsWith("RedisRaftMaxMemoryLowered"));
            Send(1, "CONFIG SET maxmemory 1gb");
            Cluster.RunFor(pause);
        }
    }

    [TestCase("node 2 is slow", 86_400)]
    [TestCase("node 1 is silent", 60)]
    public void ALastingCondition_IsLoggedAgainDaily_OrSoonIfItsWordsChange(string text, int seconds)
    {
        List<string> lines = [];
        ConditionLog log = new(new ListLogger(lines));
        log.OnPresent(Conditions.ArchiveLate, "node 1 is slow", TimeSpan.Zero);

        log.OnPresent(Conditions.ArchiveLate, text, TimeSpan.FromSeconds(seconds - 1));
        Assert.That(lines, Has.Count.EqualTo(1));

        log.OnPresent(Conditions.ArchiveLate, text, TimeSpan.FromSeconds(seconds));
        Assert.That(lines, Has.Count.EqualTo(2));
    }

    [Test]
    [LongInGate]
    public void TwoConditionsOfOneField_AreBothReported()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = Archive });
        CaseOf("ArchiveGap").Cause();
        Await("the gap", () => Reports("has a gap"));

        CaseOf("ArchiveLate").Cause();

        Await("both warnings", () => Reports("overdue.*; .*has a gap"));

        bool Reports(string pattern) => Regex.IsMatch(Cluster[1].Info().Field("raft_archive_warning"), pattern);
    }

    [Test]
    public void IfNoMemberAnswers_NoClockIsWrong() => Assert.That(ClockComparison.WrongClocks([]), Is.Empty);

    [TestCase(59, "59 B", "59s")]
    [TestCase(5120, "5.00 KB", "1h 25m")]
    [TestCase(102_400, "100.00 KB", "1d 4h")]
    public void AReading_IsShownInAFittingUnit(int value, string bytes, string duration)
    {
        ReadingTerms terms = new(new Reading(value), "node 1");

        Assert.That((terms.Bytes, terms.Duration), Is.EqualTo((bytes, duration)));
    }

    [TestCase(-30, "-30s")]
    [TestCase(-1800, "-0h 30m")]
    [TestCase(-102_400, "-1d 4h")]
    public void ATimeInThePast_KeepsItsSign(int seconds, string expected) =>
        Assert.That(new ReadingTerms(new Reading(seconds), "node 1").Duration, Is.EqualTo(expected));

    [Test]
    public void ASilentMember_IsLoggedOnce()
    {
        Cluster[3].Crash();
        Cluster.RunFor(30_000);
        Assert.That(Cluster[1].Warnings, Has.One.Contains("does not answer; it lacks"));
        Assert.That(Cluster[1].Warnings, Has.None.StartsWith(Conditions.MemberSilent.Name));
    }

    [Test]
    public void AMemberWhoseDiskHangs_IsLoggedAsHealthy_OnlyOnceTheDiskReturns([Values(1, 3)] int hung)
    {
        List<string> log = [];
        Cluster = SimulatedCluster.Start(new ClusterSettings { Trace = log.Add });
        Cluster[hung].SyncTime = Timeout.InfiniteTimeSpan;
        Cluster[1].Call("RAFT.TRANSFER_LEADER 2");
        for (int i = 0; i < 4; i++)
        {
            Cluster[hung].Connect().Send("INCR count");
            Cluster.RunFor(7000);
        }

        Assert.That(log.Where(IsRecovery), Is.Empty);

        Cluster[hung].SyncTime = TimeSpan.Zero;
        Cluster.RunFor(3000);
        Assert.That(log.Where(IsRecovery), Has.One.Items);

        static bool IsRecovery(string line) => line.Contains("is healthy again", StringComparison.Ordinal);
    }

    [Test]
    public void StatusWithoutALeader_KeepsItsColumns()
    {
        using HealthViews views = new(Cluster);
        Each([2, 3], node => node.Crash());
        Cluster.RunFor(6000);

        string[] lines = views.Status(Cluster[1]).Text.Split('\n');
        Assert.That(lines[2], Does.Contain("pre-candidate"));
        Assert.That(lines[2][lines[1].IndexOf("vote", StringComparison.Ordinal)..], Does.StartWith("yes"));
    }

    [TestCase("allkeys-lru", "0", "allkeys-lru evicts keys only once maxmemory is set")]
    [TestCase("volatile-lru", "0", "volatile-lru evicts keys only once maxmemory is set")]
    [TestCase("volatile-lru", "2mb", "volatile-lru evicts only keys that have an expiry")]
    [TestCase("noeviction", "0", "or add a group. See docs")]
    public void AFullCacheThatDoesNotEvict_IsToldWhy(string policy, string maxMemory, string expected)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Nodes = 1,
            Memory = 32 << 20,
            Options = $"--maxmemory {maxMemory} --maxmemory-policy {policy}",
        });
        for (int key = 0; Cluster[1].Call($"SETRANGE {key} 50000 x") == "50001"; key++)
            Assert.That(key, Is.LessThan(1000), "a write is refused");

        Assert.That(Cluster[1].Info().Field("raft_memory_full_warning"), Does.Contain(expected));
    }

    [Test]
    public void TheKeyOfAStalledStream_IsNamedByStatus_ButNotOnThePage()
    {
        using HealthViews views = new(Cluster);
        Send(1, "CONFIG SET change-stream hidden");
        Cluster.RunFor(1000);
        Send(1, "SET hidden mine");
        Cluster.RunFor(1000);

        Assert.That(views.Status(Cluster[2]).Text, Does.Contain("the key 'hidden' of database 0"));
        Assert.That(string.Concat(views.Page(Cluster[2])), Does.Contain("no changes").And.Not.Contain("hidden"));
    }

    [Test]
    public void Warnings_ComeLast_InStatusAndInInfo()
    {
        using HealthViews views = new(Cluster);
        Cluster[2].FillDisk(1_000_000);
        Send(1, "CONFIG SET maxmemory 100gb");
        Cluster[1].Call("RAFT.RESTORE BEGIN REPLACE");
        Cluster.RunFor(1000);

        Assert.That(views.Status(Cluster[1]).Text, Does.Match("^((?!WARNING).*\n)+(WARNING.*\n)+$")
            .And.Contain("WARNING: a restore").And.Contain("node 3: its configuration")
            .And.Contain("WARNING: maxmemory is").And.Contain("WARNING of node 2: The disk"));
        Assert.That(Cluster[2].Call("INFO raft"), Does.Match("^((?!.*_warning:).*\n)+(.*_warning:.*\n)+$")
            .And.Contain("raft_maxmemory_warning").And.Contain("raft_restore_warning")
            .And.Contain("raft_disk_full_warning"));
    }

    [Test]
    public void AFollowerThatIsCutOff_DoesNotMakeStatusCallTheBackupsLate()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = $"{Archive} --backup-every 10" });
        using HealthViews views = new(Cluster);
        foreach ((int from, int to) in ((int, int)[])[(1, 3), (3, 1), (2, 3), (3, 2)])
            Cluster.Network.Cut(from, to);

        Write(times: 8, pause: 5000);
        Assert.That(Cluster[3].Info().Fields.Keys,
            Does.Contain("raft_archive_warning").And.Contain("raft_backup_age_warning"), "its outdated view");
        Assert.That(views.Status(Cluster[1]).Text,
            Does.Contain("WARNING of node 1: Node 3").And.Not.Contain("overdue").And.Not.Contain("no backup"));
    }

    [Test]
    public void Status_PrintsEachDifferentWarningOfTheGroupOnce()
    {
        string[] texts = ["node 1 is small", "node 1 is small", "node 3 is small"];
        List<MemberStatus> members = [.. texts.Select((text, i) => new MemberStatus(i + 1, "host:1", true,
            new RaftInfo($"raft_state:up\nraft_fsync_recent_microseconds:77\nraft_memory_warning:{text}"), ""))];
        using StringWriter output = new() { NewLine = "\n" };

        ClusterStatus.ShowTable(output, members[0].Info!, members, leader: 1, lastIndex: 0);
        ClusterStatus.ShowWarnings(output, members[0].Info!, members, leader: 1);

        Assert.That(output.ToString(), Does.Match("77 µs.*\nWARNING: node 1 is small\nWARNING: node 3 is small\n$"));
    }

    [Test]
    public void AFullCache_IsHealthy_UntilItCannotEvict()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Nodes = 1,
            Memory = 300 << 20,
            Options = "--maxmemory 195mb --maxmemory-policy allkeys-lru", // the most that this heap holds
        });
        using HealthViews views = new(Cluster);
        NodeCapacity capacity = Cluster[1].Server.Parts.Capacity;
        for (int key = 0; capacity.UsedMemory <= 0.9 * capacity.WriteLimit; key++)
        {
            Assert.That(key, Is.LessThan(300), "the cache passes 90 % of its hard limit before it evicts");
            Cluster[1].Call($"SETRANGE {key} 1000000 x");
        }

        Assert.That(views.Rules(), Is.Empty);
        Assert.That(views.Status(Cluster[1]).Text, Does.Not.Contain("WARNING"));

        Send(1, "CONFIG SET maxmemory-policy noeviction");
        Assert.That(views.Rules(), Does.Contain(Conditions.MemoryFull.Name));
        Assert.That(views.Status(Cluster[1]).Text, Does.Contain("% of maxmemory"));
    }

    [Test]
    public void FsyncAvg_ShowsRecentSyncs_AndOneSlowSyncIsNoWarning()
    {
        Write(times: 100, pause: 0);
        Cluster.RunFor(11_000);
        Cluster[2].SyncTime = TimeSpan.FromMilliseconds(400);
        Write(times: 1, pause: 2000);
        Assert.That(Cluster[2].Info().SyncMicroseconds, Is.InRange(400_000, 410_000));
        Assert.That(Cluster[2].Info().Number("raft_fsync_avg_microseconds"), Is.LessThan(50_000));
        Assert.That(Cluster[2].Info().Field("raft_slow_disk_warning"), Is.Empty);

        Cluster[2].SyncTime = TimeSpan.FromMinutes(1);
        Write(times: 1, pause: 3000);
        Assert.That(Cluster[2].Info().Field("raft_slow_disk_warning"), Does.Contain("is slow"), "a sync that hangs");
    }

    private Case CaseOf(string name) => name switch
    {
        "NoLeader" => new("has no leader", () => Each([2, 3], node => node.Crash()), StartAll),
        "MemberSilent" => new("Node 3 of the cluster has not answered", () => Cluster[3].Crash(), StartAll,
            Logs: "Node 3 at .* does not answer"),
        "ChangeStreamStalled" => new("records no changes", () => Cluster[1].Call("SET changes mine"),
            () => Cluster[1].Call("RENAME changes mine"), "--change-stream changes"),
        "UpgradeDeferred" => new("holds its group at a version", () =>
        {
            Cluster.VersionLimit--;
            Each([1, 2, 3], node => node.Crash());
            Each([1, 2, 3], node => Replace(node, ""));
        }, () => Cluster.VersionLimit++),
        "NodeDown" => new("no answer", () => Cluster[3].Crash(), StartAll),
        "SeveralLeaders" or "ForeignClusters" => new("another cluster", () =>
        {
            // While its former members call it, only an operator's command makes it form a cluster.
            Replace(Cluster[3], $"--raft.bootstrap {Cluster[3].Address}");
            Assert.That(Cluster[3].Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
        }, () => Replace(Cluster[3], "--raft.id 0")),
        "DiskFull" => new("The disk of node 2 has", () => Cluster[2].FillDisk(1_000_000), () => Cluster[2].FreeDisk()),
        "FileDamaged" => new("node 2 has damaged files", () => DamageSnapshot(canReplace: false),
            () => Send(2, "CONFIG SET raft.snapshot-fail no")),
        "DiskUnreliable" => new("has damaged 1 files", () => DamageSnapshot(canReplace: true),
            () => Cluster[2].Restart()),
        "MemoryFull" => new("% of maxmemory", () => Cluster[1].Call("SETRANGE a 235000 x"),
            () => Send(1, "CONFIG SET maxmemory 1mb"), "--maxmemory 250000"),
        "MemberTooSmall" => new("node 3 has memory for 1 MB", () => Resize(Cluster[3], 8 << 20),
            () => Resize(Cluster[3], Cluster.Settings.Memory), Logs: "A member is too small: node 3"),
        "StateDiffers" => new("its data differed", () =>
        {
            Cluster[2].Call("RAFT.DEBUG EXEC SET stray 1");
            Cluster[1].Call("RAFT.COMPARE");
        }, () => Skip(TimeSpan.FromHours(1))),
        "NodeHeld" => new("it is held at entry", Hold, () => Send(3, "RAFT.HELD RELOAD")),
        "AccessDiffers" => new("other users or passwords", () => Restart(Cluster[2], "--user ann on >secret +get"),
            () => Restart(Cluster[2], ""), Logs: "Node 2 at .* has other users or passwords"),
        "PasswordIgnored" => new("user 'ann' has no effect", () => Send(1, "ACL SETUSER ann nopass"),
            () => Send(1, "ACL SETUSER ann resetpass >pw"), "--user ann on >pw", Logs: "user 'ann' has no effect"),
        "RestartLocksOut" => new("A restart would lock", () => Send(2, "CONFIG SET raft.cluster-password new"),
            () => Send(2, "CONFIG SET raft.cluster-password old"),
            "--raft.cluster-user nodes --raft.cluster-password old"),
        "CertificateExpires" => AuthorityExpires(),
        "BackupOld" => new("backup-to hangs", () => Cluster.Store.Latency = TimeSpan.FromSeconds(60),
            () => Cluster.Store.Heal(), "--backup-to store --backup-archive-every 0 --backup-every 10"),
        "ArchiveLate" => new("backup-to hangs", () => Cluster.Store.Latency = TimeSpan.FromSeconds(60),
            () => Cluster.Store.Heal(), Archive),
        "ArchiveGap" => new("the log archive has a gap", () =>
        {
            ArchiveElsewhere();
            Cluster[1].Compact();
            Send(2, "RAFT.TRANSFER_LEADER 1");
        }, () => Skip(TimeSpan.FromHours(25)), Archive),
        "BackupsMissing" => new("backup-to lacked entries", ArchiveElsewhere, () =>
        {
            Cluster[2].Store = Cluster.Store;
            Restart(Cluster[2], "");
            Cluster.RunFor(15_000);
            Skip(TimeSpan.FromHours(25));
        }, Archive),
        "RestoreUnfinished" => new("a restore is unfinished", () => Cluster[1].Call("RAFT.RESTORE BEGIN REPLACE"),
            () => Follow(1, "RAFT.RESTORE ABORT")),
        "SnapshotOld" => new("The newest snapshot of node 2", () =>
        {
            Send(2, "CONFIG SET raft.snapshot-fail yes");
            Cluster[2].Call("RAFT.DEBUG COMPACT");
            Skip(TimeSpan.FromDays(8));
        }, () =>
        {
            Send(2, "CONFIG SET raft.snapshot-fail no");
            Follow(2, "RAFT.DEBUG COMPACT");
        }),
        "ClockOff" => new("The clock of node 2 is 3 s off", () => Cluster[2].ClockSkew = TimeSpan.FromSeconds(3),
            () => Cluster[2].ClockSkew = TimeSpan.Zero),
        "ClusterTimeAhead" => new("s ahead of the clocks", () =>
        {
            Skip(TimeSpan.FromSeconds(30));
            Skip(TimeSpan.FromSeconds(-30));
        }, () => Cluster.RunFor(30_000)),
        "MaxMemoryLowered" => new("maxmemory is lowered", () => Send(1, "CONFIG SET maxmemory 100gb"),
            () => Send(1, "CONFIG SET maxmemory 1gb")),
        "OptionsDiffer" => new("timeout '0' (the group has '60')", () =>
        {
            Each([1, 2, 3], node =>
            {
                File.WriteAllText(node.ConfigFile = _directory[$"{node.Id}.conf"], "");
                Restart(node, "");
            });
            Send(1, "CONFIG SET timeout 60");
        }, () => Each([1, 2, 3], node => Follow(node.Id, "CONFIG REWRITE"))),
        "SourceLost" => new("10.0.0.99:6379 is not followed", () => Send(1, "REPLICAOF 10.0.0.99 6379"),
            () => Follow(1, "REPLICAOF NO ONE")),
        "DiskSlow" => new("The disk of node 2 is slow: a sync takes 0.3", () =>
        {
            Cluster[2].SyncTime = TimeSpan.FromMilliseconds(300);
            Write(times: 60, pause: 300);
        }, () => Cluster[2].SyncTime = TimeSpan.Zero, Logs: "Slow disk: "),
        "NoCluster" => new("raft.cluster-name is", () => Restart(Cluster.AddNode(), "--raft.cluster-name other"),
            () => Restart(Cluster[4], "")),
        "LinkRefused" => new("set raft.cluster-password", () => Restart(Cluster[3], "--raft.cluster-password wrong"),
            () => Send(3, "CONFIG SET raft.cluster-password ours"),
            "--raft.cluster-user nodes --raft.cluster-password ours"),
        "NodeLimps" => new("node 3 answers later than the others: its network is slow",
            () => UnderLoad(() => Cluster.Limp(Cluster[3], "delay 100")), () => Cluster.EndLimps()),
        "LinkBroken" => new("node 3 runs but does not answer node 2",
            () => UnderLoad(() => Cluster.Network.Cut(3, 2)), () => Cluster.EndLimps()),
        "RequestsWait" => new("its requests wait much longer",
            () => UnderLoad(() => Cluster.Limp(Cluster[3], "delay 500")), () => Cluster.EndLimps()),
        "InternalError" => new("has had 1 internal errors", () => Cluster[2].InjectInternalError("set"),
            () => Follow(2, "CONFIG RESETSTAT")),
        "ScriptRunsLong" => new("a script that has written has run for", () => Cluster[1].Connect().Send(
            "EVAL \"redis.call('incr', 'n') while true do redis.call('info', 'cluster') end\" 0"), () =>
        {
            Follow(1, @"RAFT.HELD SKIP \d+");
            Cluster.RunFor(2000);
        }, "--busy-reply-threshold 100"),
        "ClientsPaused" => new("CLIENT PAUSE holds back all commands", () => Send(2, "CLIENT PAUSE 3600000"),
            () => Follow(3, "CLIENT UNPAUSE"), Logs: "CLIENT PAUSE holds back all commands for 3600 s"),
        "FoundsAgain" => new("would found a second cluster",
            () => Restart(Cluster[2], $"--raft.bootstrap {Cluster[2].Address}"), () => Restart(Cluster[2], "")),
        _ => throw new AssertionException($"Add the cause and the cure of {name} here."),
    };

    /// <summary>The authority is extended with the same key, and all files are renewed, as cert-manager does.</summary>
    private Case AuthorityExpires()
    {
        using ECDsa authorityKey = TestCertificates.NewKey(), key = TestCertificates.NewKey();
        CertificateRequest request = new("CN=authority", authorityKey, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        DateTimeOffset start = SimulatedTime.Start.AddDays(-900);
        using X509Certificate2 old = request.CreateSelfSigned(start, SimulatedTime.Start.AddDays(20));
        using X509Certificate2 extended = request.CreateSelfSigned(start, SimulatedTime.Start.AddDays(3650));
        using X509Certificate2 own =
            TestCertificates.Certify(key, "node", extended, start, SimulatedTime.Start.AddDays(90), []);
        new PemPair(own.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem()).Write(_directory["node"]);
        File.WriteAllText(_directory["ca.crt"], old.ExportCertificatePem());
        string renewed = extended.ExportCertificatePem();
        return new Case("tls-ca-cert-file: the certificate 'CN=authority' expires on", () =>
        {
            Cluster[2].Arguments =
            [
                "--tls-replication", "yes", "--tls-ca-cert-file", _directory["ca.crt"],
                "--tls-cert-file", _directory["node.crt"], "--tls-key-file", _directory["node.key"],
            ];
            Restart(Cluster[2], "");
            Skip(TimeSpan.FromDays(7));
        }, () =>
        {
            File.WriteAllText(_directory["ca.crt"], renewed);
            Follow(2, @"CONFIG SET tls-ca-cert-file '(\\'|[^'])+'");
        });
    }

    /// <summary>Nodes compare each other only while the cluster is in use.</summary>
    private void UnderLoad(Action fault)
    {
        SimulatedClient[] clients = [.. Cluster.Nodes.Select(node => node.Connect())];
        _ = new OpenLoad(Cluster, perSecond: 4, (machine, _, _) => clients[machine.Id - 1].Send("GET key"));
        fault();
    }

    private void Hold()
    {
        SimulatedNode node = Cluster[3];
        Restart(node, FatalEntries.Options);
        Send(1, "SET fatal:throw x");
        Await("the node to be held", () =>
        {
            if (node.HasDiedInEntry)
                node.Restart();

            return node.Held is not null;
        });
    }

    private void DamageSnapshot(bool canReplace)
    {
        Write(times: 1, pause: 100);
        Cluster[2].Compact();
        Send(2, $"CONFIG SET raft.snapshot-fail {(canReplace ? "no" : "yes")}");
        Cluster[2].Damage.Flip(DamagedFile.Snapshot, place: 74);
    }

    /// <summary>Node 2 leads, and has a destination of its own.</summary>
    private void ArchiveElsewhere()
    {
        Write(times: 1, pause: 1500, bytes: 40_000);
        Cluster[2].Store = new SimulatedStore();
        Restart(Cluster[2], "");
        Cluster.Converge();
        Send(1, "RAFT.TRANSFER_LEADER 2");
        Write(times: 2, pause: 1500, bytes: 40_000);
    }

    /// <summary>Sends the command that the advice names.</summary>
    private void Follow(int node, string pattern)
    {
        Assert.That(_advice, Does.Match(pattern));
        Send(node, Request.Utf8(Regex.Match(_advice, pattern).Value));
    }

    private void Send(int node, string command) => Assert.That(Cluster[node].Call(command), Is.EqualTo("OK"), command);

    private void Write(int times, int pause, int bytes = 100)
    {
        for (int i = 0; i < times; i++, Cluster.RunFor(pause))
            Send(Cluster.Leader.Id, $"SET key {new string('x', bytes)}");
    }

    /// <summary>Sets all clocks, and writes the new time to the log.</summary>
    private void Skip(TimeSpan time)
    {
        Each([1, 2, 3], node => node.ClockSkew += time);
        Cluster.RunFor(1000);
        Write(times: 1, pause: 1000);
    }

    private void Resize(SimulatedNode node, long memory)
    {
        node.Memory = memory;
        Restart(node, "");
    }

    private void Replace(SimulatedNode node, string options)
    {
        node.ReplaceDisk();
        Restart(node, options);
    }

    private void Restart(SimulatedNode node, string options)
    {
        node.Options = options;
        node.Restart();
        Cluster.RunFor(1000);
    }

    private void StartAll() => Each([1, 2, 3], node => node.Start());

    private void Each(int[] ids, Action<SimulatedNode> act) => Array.ForEach(ids, id => act(Cluster[id]));

    private void Await(string what, Func<bool> condition, int seconds = 120)
    {
        TimeSpan end = Cluster.Now + TimeSpan.FromSeconds(seconds);
        do
        {
            Assert.That(Cluster.Now, Is.LessThan(end), () =>
                $"waiting for {what}\n{string.Join('\n', Cluster.Nodes.SelectMany(node => node.Warnings))}");
            Cluster.RunFor(3000);
        }
        while (!condition());
    }

    /// <param name="Says">What status and the log say.</param>
    /// <param name="Cause">Makes the condition hold in a healthy cluster of three, which node 1 leads.</param>
    /// <param name="Cure">What the advice says, or the time that passes.</param>
    /// <param name="Options">Those of all nodes.</param>
    /// <param name="Logs">The pattern of its line in the log, if the row leaves that to other code.</param>
    private sealed record Case(string Says, Action Cause, Action Cure, string Options = "", string? Logs = null);
}
