using System.IO.Compression;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>backup and restore of one group, and what may be in their way.</summary>
[TestFixture]
[Category("Long")]
internal sealed class BackupTests() : SharedCluster(1, TestCluster.ProductTiming)
{
    private string _directory = "";

    private TestNode One => Cluster.Nodes[0];

    [SetUp]
    public async Task MakeDirectoryAsync()
    {
        _directory = Directory.CreateTempSubdirectory("redis-raft-backup").FullName;
        Assert.That(await One.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
    }

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    [Category("Smoke")]
    public async Task Data_AreLost_OnlyIfThatWasSaidAndThenAllDatabasesAreAsTheyWere()
    {
        using TestClient client = await One.ConnectAsync();
        await client.CallAsync("SET", "key", "before");
        await client.CallAsync("SELECT", "3");
        await client.CallAsync("HSET", "hash", "field", "1");
        await client.CallAsync("HPEXPIREAT", "hash", "9999999999999", "FIELDS", "1", "field");
        string digest = await One.DigestAsync();
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", _directory);
        Assert.That(await One.AskAsync("SET", "key", "after"), Is.EqualTo("+OK"));

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "restore", One.Address, "--from", _directory),
            Does.Contain("the cluster has 2 keys").And.Contain("--replace"));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("$after"));
        Assert.That(await One.AskAsync("SET", "key", "still"), Is.EqualTo("+OK"), "clients may write as before");

        Assert.That(
            await Tool.RunAsync(ExitCode.Success, "restore", One.Address, "--from", _directory, "--replace"),
            Does.Contain(": 2 keys"));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("$before"));
        Assert.That(await One.DigestAsync(), Is.EqualTo(digest));
        Assert.That(await One.AskAsync("SET", "key", "new"), Is.EqualTo("+OK"));
    }

    [Test]
    public async Task OnlyTheNewest_AreKeptAndOtherFilesStay()
    {
        File.WriteAllText(Path.Combine(_directory, "redis-raft-notes.txt"), "");
        for (int i = 0; i < 3; i++)
        {
            File.WriteAllText(Path.Combine(_directory, $"redis-raft-2026010{i + 1}T000000Z.tar"), "");
        }

        string said = await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", _directory, "--keep", "2");
        string written = said.TrimEnd().Split(' ')[^1];
        Assert.That(Directory.GetFiles(_directory).Select(Path.GetFileName),
            Is.EquivalentTo((string[])["redis-raft-notes.txt", "redis-raft-20260103T000000Z.tar", written]));
    }

    [Test]
    [Category("Smoke")]
    public async Task ADamagedBackup_ChangesNothing()
    {
        Assert.That(await One.AskAsync("SET", "key", new string('x', 5000)), Is.EqualTo("+OK"));
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", _directory);
        string file = Directory.GetFiles(_directory).Single();
        File.Copy(file, Path.Combine(_directory, "redis-raft-20260101T000000Z.tar"));
        byte[] bytes = File.ReadAllBytes(file);
        bytes[bytes.AsSpan().IndexOf("REDIS"u8) + 300] ^= 1;
        File.WriteAllBytes(file, bytes);

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "restore", "--from", _directory, "--dry-run"),
            Does.Contain("is damaged"));
        Assert.That(
            await Tool.RunAsync(ExitCode.CommandFailed, "restore", One.Address, "--from", file, "--replace"),
            Does.Contain("is damaged. The backup before it is redis-raft-20260101T000000Z.tar"));
        Assert.That(await One.AskAsync("STRLEN", "key"), Is.EqualTo(":5000"));
        Assert.That(await One.AskAsync("SET", "key", "new"), Is.EqualTo("+OK"));
        await Tool.RunAsync(ExitCode.Success, "restore", One.Address, "--from", _directory, "--name",
            "redis-raft-20260101T000000Z.tar", "--replace");
        Assert.That(await One.AskAsync("STRLEN", "key"), Is.EqualTo(":5000"));
    }

    [Test]
    public async Task ABackupOfRelease020_IsListedRestoredAndNeverDeletedByAnotherCluster()
    {
        const string name = "redis-raft-20260101T000000Z.tar";
        using (GZipStream sample = new(File.OpenRead(Path.Combine(AppContext.BaseDirectory, "Releases",
            $"{Released.V020}-backup.tar.gz")), CompressionMode.Decompress))
        using (FileStream file = File.Create(Path.Combine(_directory, name)))
            sample.CopyTo(file);

        using TestCluster fresh = await TestCluster.FormAsync(1);
        string address = fresh.Nodes[0].Address;
        await Tool.RunAsync(ExitCode.Success, "backup", address, "--to", _directory, "--keep", "1");
        Assert.That(await Tool.RunAsync(ExitCode.Success, "backup", "list", "--from", _directory),
            Does.Contain(name).And.Contain("no keys").And.Not.Contain("unreadable"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", address, "--from", _directory),
            Does.Contain($"restoring {name}").And.Contain(": 27 keys"));

        // The restored cluster is the successor, so its backups are chosen from now on.
        string written = (await Tool.RunAsync(ExitCode.Success, "backup", address, "--to", _directory, "--keep", "1"))
            .TrimEnd().Split(' ')[^1];
        Assert.That(Directory.GetFiles(_directory).Select(Path.GetFileName), Is.EquivalentTo((string[])[name, written]));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", "--from", _directory, "--dry-run"),
            Does.Contain($"{written} is whole"));
    }

    [Test]
    public async Task AFullDisk_LeavesNoHalfBackup()
    {
        using SmallDisk disk = SmallDisk.Mount(2);
        byte[] noise = new byte[3 << 20];
        new Random(1).NextBytes(noise);
        Assert.That(await One.AskAsync("SET", "key", Convert.ToBase64String(noise)), Is.EqualTo("+OK"));
        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "backup", One.Address, "--to", disk.Path),
            Does.Contain("backup failed: ").And.Contain("No space left"));
        Assert.That(Directory.GetFiles(disk.Path), Is.Empty);
    }

    /// <summary>Whoever ended it, clients may not write into data that are about to go; the next one goes on.</summary>
    [Test]
    public async Task AnInterruptedRestore_HoldsWritesBack_UntilItIsRepeatedOrGivenUp()
    {
        Assert.That(await One.AskAsync("SET", "key", "mine"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("RAFT.RESTORE", "BEGIN"), Is.EqualTo("-ERR the cluster has 1 keys"));
        Assert.That(await One.AskAsync("RAFT.RESTORE", "BEGIN", "REPLACE"), Does.StartWith(":"));
        Assert.That(await One.AskAsync("SET", "key", "lost"), Does.StartWith("-READONLY "));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("$mine"));

        One.Process.Kill();
        One.Start();
        await One.ReadyAsync();
        await Cluster.LeaderAsync();
        Assert.That(await One.AskAsync("SET", "key", "lost"), Does.StartWith("-READONLY "));
        Assert.That(Status(), Does.Contain("a restore is unfinished").And.Contain("RAFT.RESTORE ABORT"));
        await One.PrintedAsync("Replaying the log: a restore from a backup began");
        Assert.That(await One.AskAsync("RAFT.RESTORE", "ABORT"), Is.EqualTo("+OK"));
        Assert.That(Status(), Does.Not.Contain("restore"));
        await One.PrintedAsync("The restore has ended: it was aborted");
        Assert.That(await One.AskAsync("SET", "key", "kept"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("RAFT.RESTORE", "END", "5"), Does.StartWith("-ERR this restore is not under way"));
    }

    private string Status()
    {
        using StringWriter output = new();
        Tool.Run("status", [One.Address], output);
        return $"{output}";
    }
}
