using System.Formats.Tar;
using System.IO.Compression;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The tools on the backup and the log archive that release 0.3.0 wrote, whole and damaged.</summary>
[Category("Threads")]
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
            $"{Released.V030}-backups.tar.gz")), CompressionMode.Decompress);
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
    public async Task TheLog_IsPrintedOldestFirst_WithoutTheArchiversEntries()
    {
        Assert.That(await LogAsync(), Is.Ordered.Using<string>(StringComparer.Ordinal.Compare)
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

    /// <summary>The program sends the file's beginning, and then fails, at each second call for a file.</summary>
    [Test]
    [Category("Long")]
    [Platform(Exclude = "Win")]
    public async Task DownloadsThatBreakOff_AreRepeated([Values] bool replays, [Values(0, 1)] int exitCode)
    {
        TestNode node = await _target.AddAsync();
        string program = StorageProgram($$"""
            if mkdir "../failed-$2" 2>/dev/null; then head -c $(($(wc -c <"$2") - 1100)) "$2"; exit {{exitCode}}; fi
            rmdir "../failed-$2"
            """);
        string output = await Tool.RunAsync(ExitCode.Success, "restore",
            [node.Address, "--from", program, .. replays ? (string[])["--until", "latest"] : []]);

        Assert.That(output, Does.Not.Contain("skipping"));
        Assert.That(await node.AskAsync("EXISTS", "v4:last"), Is.EqualTo(replays ? ":1" : ":0"));
        Assert.That(await node.AskAsync("DBSIZE"), Is.Not.EqualTo(":0"));
    }

    /// <param name="failing">The files that cannot be fetched.</param>
    /// <param name="deleted">Other files, without which the failing ones are needed.</param>
    [TestCase("*046-*.log", "none")]
    [TestCase("*368-*.log", "none")]
    [TestCase("*.tar", "*046-*.log")]
    [TestCase("*.tar", "*.log")]
    [TestCase("*.rdb", "*.tar")]
    [Platform(Exclude = "Win")]
    [LongInGate(DefaultCases = 1)]
    public void AFileThatCannotBeFetched_IsNoReasonToRestoreLess(string failing, string deleted)
    {
        string program = StorageProgram($"case $2 in {failing}) echo 'no route' >&2; exit 1;; esac");
        Array.ForEach(Directory.GetFiles(Store, deleted), File.Delete);
        using StringWriter output = new(), error = new();
        ToolContext tools =
            Redis.Server.Program.Tools(TextReader.Null, output) with { Error = TextWriter.Synchronized(error) };

        int code = tools.Run("restore", ["--from", program, "--until", "latest", "--dry-run", "--retries", "1"]);

        Assert.That(code, Is.EqualTo(ExitCode.CommandFailed));
        Assert.That($"{output}", Does.Contain("no route. The store lists it").And.Not.Contain("--until"));
        Assert.That($"{error}", Does.Contain("no route. Trying again"));
    }

    private string StorageProgram(string beforeGet)
    {
        string path = Path.Combine(_target.Root, "program");
        File.WriteAllText(path, $"""
            #!/bin/sh
            PATH=$PATH:/usr/bin:/bin
            cd '{Store.Replace("'", @"'\''", StringComparison.Ordinal)}'
            [ $1 = get ] || exec ls
            {beforeGet}
            exec cat "$2"

            """.ReplaceLineEndings("\n"));
        if (!OperatingSystem.IsWindows())
            File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserExecute);

        return path;
    }

    private static void Truncate(string file) => File.WriteAllBytes(file, File.ReadAllBytes(file)[..5000]);

    private Task<string> LatestAsync(int code) =>
        Tool.RunAsync(code, "restore", "--from", Store, "--until", "latest", "--dry-run");
}
