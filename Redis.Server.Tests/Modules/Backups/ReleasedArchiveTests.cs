using System.Formats.Tar;
using System.IO.Compression;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The tools on the backup and the log archive that release 0.3.0 wrote, whole and damaged.</summary>
internal sealed class ReleasedArchiveTests
{
    private TestCluster _target = null!;

    private string Store => Path.Combine(_target.Root, "backups");

    /// <summary>Entries 46 to 367, and 368 to 539.</summary>
    private string[] Segments => [.. Directory.GetFiles(Store, "*.log").Order(StringComparer.Ordinal)];

    [SetUp]
    public void Unpack()
    {
        _target = new TestCluster();
        using GZipStream files = new(File.OpenRead(Path.Combine(AppContext.BaseDirectory, "Releases",
            "b567e63b-backups.tar.gz")), CompressionMode.Decompress);
        TarFile.ExtractToDirectory(files, _target.Root, overwriteFiles: false);
    }

    [TearDown]
    public void Stop() => _target.Dispose();

    [Test]
    [Category("Long")]
    public async Task TheBackup_IsRestored_AndItsAdviceBringsBackTheRest()
    {
        TestNode node = await _target.AddAsync();
        string advice = (await RestoreAsync()).Split(", use ")[1].Trim();
        Assert.That(await node.AskAsync("EXISTS", "v4:last"), Is.EqualTo(":0"));

        Assert.That(await RestoreAsync(advice.Split(' ')), Does.Contain(": 38 keys"));
        Assert.That(await node.AskAsync("MGET", "v4:random", "v4:visits"),
            Is.EqualTo("[$627990m595namedatam559bigz842, $2]"));
        Assert.That(await node.AskAsync("AUTH", "v4", "four"), Is.EqualTo("+OK"));

        Assert.That(await RestoreAsync("--before", "470", "--replace"), Does.Contain(": 37 keys"));
        Assert.That(await node.AskAsync("EXISTS", "v4:last"), Is.EqualTo(":0"));

        Task<string> RestoreAsync(params string[] options) =>
            Tool.RunAsync(ExitCode.Success, "restore", [node.Address, "--from", Store, .. options]);
    }

    [Test]
    public async Task ATruncatedLastFile_EndsTheLatestMoment_WithAWarning()
    {
        Truncate(Segments[1]);
        Assert.That(await LatestAsync(ExitCode.Success), Does.Contain("up to entry 367 ").And.Contain("damaged"));
    }

    [Test]
    public async Task AHoleBeforeNewerEntries_IsNotTheLatestMoment([Values] bool isMissing)
    {
        if (isMissing)
            File.Delete(Segments[0]);
        else
            Truncate(Segments[0]);

        Assert.That(await LatestAsync(ExitCode.CommandFailed), Does.Contain("use --until 2026-12-27T"));
    }

    [Test]
    public async Task ADamagedBackup_IsNamed_AndTheOlderSnapshotServes()
    {
        string backup = Directory.GetFiles(Store, "*.tar").Single();
        Truncate(backup);
        Assert.That(await LatestAsync(ExitCode.Success),
            Does.Contain($"skipping {Path.GetFileName(backup)}").And.Contain(".rdb, up to entry 539 "));
    }

    [Test]
    public async Task WithoutAnArchive_TheLatestMomentIsTheBackup()
    {
        Array.ForEach(Directory.GetFiles(Store, "archive-*"), File.Delete);
        Assert.That(await LatestAsync(ExitCode.Success), Does.Contain("replayed 0 entries on redis-raft-"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", "--from", Store, "--dry-run"),
            Does.Not.Contain("WARNING"));
    }

    [Test]
    public async Task TheLog_IsPrintedNewestFirst_WithoutTheArchiversEntries()
    {
        Assert.That(await LogAsync(), Is.Ordered.Descending.Using<string>(StringComparer.Ordinal.Compare)
            .And.None.Contains("RAFT.BACKUP").And.Some.Contains("v4:last"));
        Assert.That(await LogAsync("--all"), Has.Some.Contains("RAFT.BACKUP ARCHIVED"));
        Assert.That(await LogAsync("--command", "raft.backup"), Has.All.Contains("RAFT.BACKUP"));

        // The older file is not read, or its damage would fail these.
        Truncate(Segments[0]);
        Assert.That(await LogAsync("--limit", "2"), Has.Length.EqualTo(2));
        Assert.That(await LogAsync("--all", "--since", "20261227T045100Z", "--until", "2026-12-27 04:51:09"),
            Has.All.Contains("T04:51:0"));

        async Task<string[]> LogAsync(params string[] options) =>
            (await Tool.RunAsync(ExitCode.Success, "backup", ["log", "--from", Store, .. options]))
            .Trim().Split('\n')[1..];
    }

    private static void Truncate(string file) => File.WriteAllBytes(file, File.ReadAllBytes(file)[..5000]);

    private Task<string> LatestAsync(int code) =>
        Tool.RunAsync(code, "restore", "--from", Store, "--until", "latest", "--dry-run");
}
