using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Backups that a program of the operator's keeps, also where it fails.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed class BackupProgramTests() : SharedCluster(1)
{
    private string _directory = "";

    private TestNode One => Cluster.Nodes[0];

    private string[] Kept => [.. Directory.GetFiles(_directory, "*.tar").Select(file => Path.GetFileName(file)!)];

    [SetUp]
    public async Task MakeDataAsync()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("The programs are shell scripts.");

        _directory = Directory.CreateTempSubdirectory("redis-raft-backup").FullName;
        byte[] noise = new byte[1 << 20];
        new Random(1).NextBytes(noise);
        Assert.That(await One.AskAsync("SET", "key", Convert.ToBase64String(noise)), Is.EqualTo("+OK"));
    }

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    /// <summary>The samples, with programs in the place of rclone and aws that keep files in a directory.</summary>
    [TestCase("backup-rclone.sh", "rclone", """
        file=$(printf %s "$2" | sed 's/^store://')
        case $1 in rcat) cat > "$file" ;; cat) cat "$file" ;; lsf) ls "$3" ;; deletefile) rm "$file" ;; esac
        """)]
    [TestCase("backup-s3.sh", "aws", """
        case "$2 $4" in
            "cp -") cat > "$5" ;; cp*) cat "$4" ;; rm*) rm "$4" ;;
            ls*) ls "$3" | while read -r name; do echo "2026-07-31 04:15:00 100 $name"; done ;;
        esac
        """)]
    public async Task TheSamplePrograms_KeepBackupsAndGiveThemBack(string sample, string tool, string does)
    {
        Write(tool, does);
        string program = Write("program",
            $"PATH={_directory}:$PATH BACKUP_PLACE={_directory} exec {SourceTree.PathOf("docs", "deploy", sample)} \"$@\"");
        string digest = await One.DigestAsync();
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", program);
        string first = Kept.Single();
        File.Move(Path.Combine(_directory, first), Path.Combine(_directory, "redis-raft-20260101T000000Z.tar"));
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", program, "--keep", "1");
        Assert.That(Kept, Has.Length.EqualTo(1).And.None.Contains("20260101"));

        Assert.That(await One.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        await Tool.RunAsync(ExitCode.Success, "restore", One.Address, "--from", program);
        Assert.That(await One.DigestAsync(), Is.EqualTo(digest));
    }

    [Test]
    public void TheFileOfAnotherWriter_IsNeitherReplacedNorDeleted([Values("", BackupName.Unfinished)] string suffix)
    {
        const string Name = "redis-raft-20260101T000000Z.tar";
        File.WriteAllText(Path.Combine(_directory, Name + suffix), "other");
        string program = Write("program",
            $"cd {_directory}\ncase $1 in\nput) cat > $2 ;;\nget) cat $2 ;;\nlist) ls ;;\ndelete) rm $2 ;;\nesac");
        BackupProgram store = new(program, TimeSpan.FromSeconds(30), default);

        Assert.Throws<NameTakenException>(() => store.Put(Name, _ => { }, _ => { }));
        Assert.That(Directory.GetFiles(_directory, "redis-raft-*").Select(File.ReadAllText), Is.EqualTo(["other"]));
    }

    [TestCase("cat > /dev/null; echo 'the bucket is gone' >&2; exit 3", "ended with exit code 3: the bucket is gone")]
    [TestCase("exit 0", "ended with exit code 0")]
    [TestCase("exec sleep 60", "made no progress for 1 s, and was killed", "1")]
    [TestCase("cat > /dev/null; exec sleep 60", "made no progress for 1 s, and was killed", "1")]
    [TestCase("head -c 900000 > $file; cat > /dev/null", "the stored backup fails verification")]
    [TestCase("tr a b > $file", "the stored backup fails verification")]
    public async Task AProgramThatFails_LeavesNoBackup(string put, string reason,
        string maxWait = "30")
    {
        string program = Write("program",
            $"file={_directory}/$2\ncase $1 in\nput) {put} ;;\nget) cat $file ;;\ndelete) rm $file ;;\nesac");
        Assert.That(
            await Tool.RunAsync(ExitCode.CommandFailed, "backup", One.Address, "--to", program, "--timeout", maxWait),
            Does.Contain("backup failed: ").And.Contain(reason));
        Assert.That(Kept, Is.Empty);
    }

    [Test]
    public async Task ABadBackupThatCannotBeDeleted_StaysMarked()
    {
        string program = Write("program", $"file={_directory}/$2\ncase $1 in\nput) cat > $file ;;\nget) echo bad ;;\n"
            + $"list) ls {_directory} ;;\ndelete) [ ${{2##*.}} != tar ] && rm $file ;;\nesac");
        await Tool.RunAsync(ExitCode.CommandFailed, "backup", One.Address, "--to", program);

        Assert.That(Path.Combine(_directory, Kept.Single() + BackupName.Unfinished), Does.Exist);
    }

    [TestCase("exit 1", "there is no backup in")]
    [TestCase("echo ExpiredToken >&2; exit 254", "exit code 254: ExpiredToken")]
    [TestCase("echo 'no such bucket' >&2; exit 1", "exit code 1: no such bucket")]
    [TestCase("[ $2 = ls ] && echo d t 1 redis-raft-20260101T000000Z.tar && exit; echo denied >&2; exit 1", "exit code 1: denied")]
    public async Task AFailureOfAws_IsNotTakenForAMissingOrDamagedBackup(string aws, string reason)
    {
        Write("aws", aws);
        string program = Write("program",
            $"PATH={_directory}:$PATH exec {SourceTree.PathOf("docs", "deploy", "backup-s3.sh")} \"$@\"");
        Assert.That(
            await Tool.RunAsync(ExitCode.CommandFailed, "restore", "--from", program, "--dry-run", "--retries", "1"),
            Does.Contain(reason));
    }

    /// <summary>This aws caches credentials as the real one does for a role. Nobody can make that home.</summary>
    [TestCase("/proc/sys/kernel/ostype/home", true)]
    [TestCase(null, false)]
    [Platform("Linux")]
    public async Task WithoutAWritableHome_AwsGetsOne_AndKeepsItsConfiguration(string? home, bool isMoved)
    {
        home ??= _directory;
        Write("aws", "mkdir -p $HOME/.aws/cli/cache && echo $HOME ${AWS_CONFIG_FILE:-$HOME/.aws/config}");
        string program = Write("program", $"unset AWS_CONFIG_FILE; PATH={_directory}:$PATH HOME={home} "
            + $"TMPDIR={_directory} exec {SourceTree.PathOf("docs", "deploy", "backup-s3.sh")} \"$@\"");
        for (int run = 0; run < 2; run++)
        {
            (int code, string output) = await ExternalProcess.RunAsync(program, "get", "file");
            Assert.That(code, Is.Zero, output);
            Assert.That(output.Trim(),
                Does.Match($"^{_directory}{(isMoved ? @"/redis-raft-aws-\d+" : "")} {home}/.aws/config$"));
        }
    }

    /// <summary>Whenever the process is killed, the marker is there for as long as a part may be.</summary>
    [Test]
    public async Task ABackup_IsMarked_UntilItHasBeenChecked()
    {
        string calls = Path.Combine(_directory, "calls");
        string program = Write("program", $"echo $1 ${{2##*.}} >> {calls}\nfile={_directory}/$2\n"
            + "case $1 in\nput) cat > $file ;;\nget) cat $file ;;\ndelete) rm $file ;;\nesac");
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", program);
        // The second listing shows that the name is free.
        Assert.That(File.ReadAllLines(calls),
            Is.EqualTo((string[])["list", "list", "put unfinished", "put tar", "get tar", "delete unfinished"]));
    }

    private string Write(string name, string script)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, $"#!/bin/sh\n{script}\n");
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        return path;
    }
}
