using System.Globalization;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The log archive of running clusters, and restore --until and --before.</summary>
[Category("Long")]
[TestFixture]
internal sealed class PointInTimeTests
{
    private TestCluster _target = null!;
    private TestCluster? _cluster;
    private string _archive = "";

    private string[] Archiving => ["--backup-to", _archive, "--backup-archive-every", "1"];

    [SetUp]
    public void CreateArchive()
    {
        (_target, _cluster) = (new TestCluster(TestCluster.ProductTiming), null);
        _archive = Directory.CreateDirectory(Path.Combine(_target.Root, "archive")).FullName;
    }

    [TearDown]
    public void Stop()
    {
        _cluster?.ReportIfFailed();
        _cluster?.Dispose();
        _target.Dispose();
    }

    [Test]
    public async Task AcrossAChangeOfLeader_EveryWriteIsRestoredOnce_AndTheRestoreCanBeUndone()
    {
        _cluster = await TestCluster.FormAsync(3, [.. TestCluster.ProductTiming, .. Archiving]);
        TestNode leader = await _cluster.LeaderAsync();
        await leader.AskAsync("ACL", "SETUSER", "app", "on", ">secret", "+@all", "~*");
        await IncrementAsync(leader, 50);
        await _cluster.SettledAsync();

        // Compaction on the followers must keep what the leader has not archived yet.
        foreach (TestNode node in _cluster.Nodes)
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));

        leader.Process.Kill();
        leader = await _cluster.LeaderAsync();
        await IncrementAsync(leader, 50);
        await leader.AskAsync("FLUSHALL");
        await leader.AskAsync("ACL", "DELUSER", "app");
        await leader.AskAsync("SET", "later", "1");
        string later = await ArchivedAsync(leader);
        Assert.That((await leader.InfoAsync()).Field("raft_archive_gaps"), Is.EqualTo("0"));

        await RestoreAsync(leader, "--from", _archive, "--before", $"{await IndexOfAsync("flushall")}", "--replace");
        Assert.That(await leader.AskAsync("MGET", "counter", "later"), Is.EqualTo("[$100, (nil)]"));
        Assert.That(await leader.AskAsync("ACL", "USERS"), Does.Not.Contain("app"));

        await IncrementAsync(leader, 1);
        string restored = await ArchivedAsync(leader);
        await RestoreAsync(leader, "--from", _archive, "--until", later, "--replace");
        Assert.That(await leader.AskAsync("MGET", "counter", "later"), Is.EqualTo("[(nil), $1]"));

        // This replays the entries of the first restore.
        TestNode fresh = await _target.AddAsync(Archiving);
        await fresh.AskAsync("RAFT.CLUSTER", "INIT");
        await ArchivedAsync(fresh);
        await RestoreAsync(fresh, "--from", _archive, "--until", restored);
        Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo("$101"));
    }

    [Test]
    public async Task FromANodesDirectory_AScriptGetsTheAnswersThatItGotThen()
    {
        _cluster = await TestCluster.FormAsync(1, TestCluster.ProductTiming);
        TestNode node = _cluster.Nodes[0];
        await IncrementAsync(node, 3);
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        long script = (await node.InfoAsync()).Number("raft_current_index") + 1;
        await node.AskAsync(
            "EVAL", "redis.call('set', 'pid', redis.call('info', 'server'):match('process_id:%d+'))", "0");
        string pid = await node.AskAsync("GET", "pid");
        await node.AskAsync("FLUSHALL");
        await node.TerminateAsync();

        TestNode fresh = await _target.AddAsync();
        Assert.That(
            await RefusedAsync("--from", node.Directory, "--before", "3"), Does.Contain("no backup or snapshot"));
        await RestoreAsync(fresh, "--from", node.Directory, "--before", $"{script + 1}");
        Assert.That(
            await fresh.AskAsync("MGET", "counter", "pid"), Is.EqualTo($"[$3, {pid}]").And.Contain("process_id"));
        await RestoreAsync(fresh, "--from", node.Directory, "--until", "2999-01-01 00:00", "--replace");
        Assert.That(await fresh.AskAsync("DBSIZE"), Is.EqualTo(":0"));
    }

    [Test]
    [Platform(Exclude = "Win")]
    [UnsupportedOSPlatform("windows")]
    [Category("Nightly")]
    public async Task AFailingStore_LeavesTheLogBounded_AndAReportedGap()
    {
        const int limit = 1_000_000;
        string program = Path.Combine(_target.Root, "store.sh");
        await File.WriteAllTextAsync(program, $"""
            #!/bin/sh
            [ -e "$0.down" ] && exit 1
            cd '{_archive}'
            case $1 in put) cat > "$2" ;; get) cat "$2" ;; list) ls ;; delete) rm "$2" ;; esac
            """);
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        _cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming,
            "--backup-to", program, "--backup-archive-every", "1", "--raft.log-max-file-size", $"{limit}"]);
        TestNode node = _cluster.Nodes[0];
        await IncrementAsync(node, 1);
        string before = await ArchivedAsync(node);

        // A short outage is bridged by the log.
        await File.WriteAllTextAsync(program + ".down", "");
        await node.PrintedAsync("The log cannot be archived");
        await FillAsync(node, 2 * limit);
        File.Delete(program + ".down");
        await ArchivedAsync(node);
        Assert.That((await node.InfoAsync()).Field("raft_archive_gaps"), Is.EqualTo("0"));

        // A long one is not. The archiver buffers one segment.
        await File.WriteAllTextAsync(program + ".down", "");
        await FillAsync(node, 40 * limit);
        await Eventually.TrueAsync("a short log", async () =>
            (await node.InfoAsync()).Number("raft_file_size") <= 4 * limit);
        await IncrementAsync(node, 1);
        File.Delete(program + ".down");
        string after = await ArchivedAsync(node);
        await node.PrintedAsync("The log archive has a gap between");
        Assert.That(await Tool.RunAsync(ExitCode.Success, "status", node.Address),
            Does.Contain("WARNING: the log archive has a gap"));
        string gap =
            Regex.Match(await Tool.RunAsync(ExitCode.Success, "backup", "list", "--from", program), @"GAP from (\S+)")
            .Groups[1].Value;
        Assert.That(
            await RefusedAsync("--from", program, "--until", LogPoint.Format(RecoveryTarget.ParseTime(gap) + 1)),
            Does.Contain("has a gap between").And.Contain($"--until {gap}"));

        TestNode fresh = await _target.AddAsync();
        await RestoreAsync(fresh, "--from", program, "--until", before);
        Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo("$1"));
        await RestoreAsync(fresh, "--from", program, "--until", after, "--replace");
        Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo("$2"));
    }

    [Test]
    [Category("Nightly")]
    public async Task Keep_DeletesTheArchiveBeforeTheOldestBackup_AndDamageIsRefused()
    {
        _cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, .. Archiving]);
        TestNode node = _cluster.Nodes[0];
        List<string> times = [];
        for (int round = 0; round < 3; round++)
        {
            await IncrementAsync(node, 1);
            await FillAsync(node, 12_000_000);
            times.Add(await ArchivedAsync(node));
            await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", _archive, "--keep", "2");
        }

        Assert.That(
            await RefusedAsync("--from", _archive, "--until", "2999-01-01 00:00"), Does.Contain("ends with entry"));
        Assert.That(await RefusedAsync("--from", _archive, "--until", times[0]), Does.Contain("no backup or snapshot"));
        await node.TerminateAsync();
        TestNode fresh = await _target.AddAsync();
        Assert.That(
            await RestoreAsync(fresh, "--from", _archive, "--until", times[2]), Does.Match(@"entries on \S+\.tar"));
        Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo("$3"));

        FileInfo largest = new DirectoryInfo(_archive).GetFiles("*.log").MaxBy(file => file.Length)!;
        byte[] bytes = await File.ReadAllBytesAsync(largest.FullName);
        bytes[bytes.Length / 2] ^= 1;
        await File.WriteAllBytesAsync(largest.FullName, bytes);
        Assert.That(await RefusedAsync("--from", _archive, "--until", times[2]),
            Does.Contain($"{largest.Name}: it is damaged"));
    }

    [Test]
    public async Task ALogThatWasCompactedBeforeArchivingBegan_StartsWithASnapshot()
    {
        _cluster = await TestCluster.FormAsync(1,
            [.. TestCluster.ProductTiming, "--backup-to", _archive, "--backup-archive-every", "0"]);
        TestNode node = _cluster.Nodes[0];
        await IncrementAsync(node, 1);
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        await IncrementAsync(node, 1);
        Assert.That(Directory.GetFiles(_archive), Is.Empty);
        await node.AskAsync("CONFIG", "SET", "backup-archive-every", "1");
        string time = await ArchivedAsync(node);
        Assert.That((await node.InfoAsync()).Field("raft_archive_gaps"), Is.EqualTo("0"));
        await node.AskAsync("FLUSHALL");
        Assert.That(
            await RestoreAsync(node, "--from", _archive, "--until", time), Does.Match(@"entries on archive-\S+\.rdb"));
        Assert.That(await node.AskAsync("GET", "counter"), Is.EqualTo("$2"));
    }

    [Test]
    public async Task SeveralGroups_GoToTheSameTime_WithTheSlotsThatTheyHadThen()
    {
        using TestGroups groups = await TestGroups.FormAsync(2, 1, [.. TestCluster.ProductTiming, .. Archiving]);
        await groups.AssignAsync("8192 16383 1 0", "0 8191 1 0");
        Assert.That(await groups[0].AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await groups[1].AskAsync("SET", "b", "1"), Is.EqualTo("+OK"));
        await ArchivedAsync(groups[1]);
        await groups[0].AskAsync("FLUSHALL");
        await ArchivedAsync(groups[0]);
        await groups[1].AskAsync("SET", "b", "2");
        await groups.AssignAsync("8192 16382 1 0, 16383 16383 3 1", "0 8191 1 0, 16383 16383 2 1");
        string migrating = await ArchivedAsync(groups[0]);
        await ArchivedAsync(groups[1]);
        Assert.That(await RefusedAsync("--from", _archive, "--until", migrating), Does.Contain("slots were migrating"));

        string index = $"{await IndexOfAsync("flushall")}";
        Assert.That(await RefusedAsync("--from", _archive, "--before", index), Does.Contain("--cluster"));
        await RestoreAsync(groups[0], "--from", _archive, "--before", index, "--replace",
            "--cluster", (await groups[0].InfoAsync()).Field("raft_dbid"));
        Assert.That(await groups[0].AskAsync("GET", "a"), Is.EqualTo("$1"));
        Assert.That(await groups[1].AskAsync("GET", "b"), Is.EqualTo("$1"));
        Assert.That(await groups[0].AskAsync("CLUSTER", "NODES"), Does.Contain("8192-16383").And.Not.Contain("->-"));
    }

    [Test]
    [Category("Nightly")]
    public async Task AMoment_BelongsToTheClusterThatHadTheDataThen()
    {
        TestNode lost = await BeginAsync('1');
        await IncrementAsync(lost, 1);
        await Tool.RunAsync(ExitCode.Success, "backup", lost.Address, "--to", _archive);
        string first = await ArchivedAsync(lost);
        await lost.TerminateAsync();

        TestNode successor = await BeginAsync('9');
        string outage = await ArchivedAsync(successor);
        Assert.That(await RefusedAsync("--from", _archive, "--until", outage),
            Does.Contain("use --until latest --cluster 11111111"), "the empty replacement is not restored");
        await RestoreAsync(successor, "--from", _archive, "--until", "latest");
        await IncrementAsync(successor, 1);
        string second = await ArchivedAsync(successor);
        Assert.That(await RefusedAsync("--from", _archive, "--until", "2999-01-01 00:00"),
            Does.Contain("use --until latest --cluster 99999999"));

        TestNode fresh = await _target.AddAsync();
        Assert.That(await RestoreAsync(fresh, "--from", _archive), Does.Contain("group 99999999 began later"));
        foreach ((string time, string value) in new[] { (second, "$2"), (first, "$1"), ("latest", "$2") })
        {
            await RestoreAsync(fresh, "--from", _archive, "--until", time, "--replace");
            Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo(value));
        }

        // An application has written to the next replacement before the restore.
        await successor.TerminateAsync();
        TestNode third = await BeginAsync('5');
        await IncrementAsync(third, 1);
        await ArchivedAsync(third);
        Assert.That(await RefusedAsync(third.Address, "--from", _archive, "--until", "latest", "--replace"),
            Does.Match("several clusters: 55555555 [^,]*, 99999999 [^,]*Choose with --cluster"));

        async Task<TestNode> BeginAsync(char id)
        {
            TestNode node = await _target.AddAsync(Archiving);
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT", new string(id, 32)), Does.StartWith("+OK"));
            return node;
        }
    }

    [Test]
    public async Task AGroupThatWasRetired_DoesNotBlockLaterMoments()
    {
        using TestGroups groups = await TestGroups.FormAsync(2, 1, [.. TestCluster.ProductTiming, .. Archiving]);
        await groups.AssignAsync("", "0 16383 1 0");
        await ArchivedAsync(groups[0]);
        await groups[0].TerminateAsync();
        await IncrementAsync(groups[1], 1);
        string time = await ArchivedAsync(groups[1]);

        TestNode fresh = await _target.AddAsync();
        await RestoreAsync(fresh, "--from", _archive, "--until", time);
        Assert.That(await fresh.AskAsync("GET", "counter"), Is.EqualTo("$1"));
    }

    private static async Task IncrementAsync(TestNode node, int count)
    {
        for (int i = 0; i < count; i++)
            Assert.That(await node.AskAsync("INCR", "counter"), Does.StartWith(":"));
    }

    private static async Task FillAsync(TestNode node, int bytes)
    {
        string value = new('x', 100_000);
        using TestClient client = await node.ConnectAsync();
        for (int written = 0; written < bytes; written += value.Length)
            Assert.That(await client.AskAsync("SET", "filler", value), Is.EqualTo("+OK"));
    }

    /// <summary>
    /// Waits until the archive reaches beyond all entries so far, and returns a time after the last of them.
    /// </summary>
    private static async Task<string> ArchivedAsync(TestNode node)
    {
        long now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() + 20;
        await Eventually.TrueAsync("the archive", async () =>
            (await node.InfoAsync()).Number("raft_archived_time") > now);
        return LogPoint.Format(now);
    }

    private static Task<string> RestoreAsync(TestNode node, params string[] options) =>
        Tool.RunAsync(ExitCode.Success, "restore", [node.Address, .. options]);

    private static Task<string> RefusedAsync(params string[] options) =>
        Tool.RunAsync(ExitCode.CommandFailed, "restore", ["--dry-run", .. options]);

    private async Task<long> IndexOfAsync(string command) => long.Parse(
        Regex.Match(await Tool.RunAsync(
            ExitCode.Success, "backup", "log", "--from", _archive, "--command", command, "--limit", "1"),
            @"\n\S+ +(\d+) ").Groups[1].Value, CultureInfo.InvariantCulture);
}
