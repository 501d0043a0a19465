using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools.Log;

namespace Redis.Server.Tests.Tools;

/// <summary>"log show" and "log verify", on copies of the directory that one node has left.</summary>
[Category("Long")]
[TestFixture]
internal sealed class LogCommandTests
{
    private TestCluster _cluster = null!;
    private string _directory = "";

    private string Snapshot => Path.Combine(_directory, "dump.rdb");

    private string Metadata => Path.Combine(_directory, "raft.meta");

    [OneTimeSetUp]
    public async Task WriteAsync()
    {
        _cluster = await TestCluster.FormAsync(1, "--dbfilename", "dump.rdb");
        using (TestClient client = await _cluster.Nodes[0].ConnectAsync())
        {
            string[][] commands =
            [
                ["SET", "early", "in the snapshot"], ["RAFT.DEBUG", "COMPACT"], ["SET", "User:7", "a\n\e[2Jb"], ["flushall"],
                ["SET", "note", "flushall"], ["SELECT", "3"], ["MULTI"], ["INCR", "n"], ["FLUSHDB"], ["EXEC"],
                ["RAFT.ONCE", "token", "DEL", "gone"], ["SET", "large", new string('x', 400_000) + "needle"],
                ["ACL", "SETUSER", "ann", ">secret"],
            ];
            foreach (string[] command in commands)
                await client.CallAsync(command);
        }

        Assert.That(await _cluster.Nodes[0].TerminateAsync(), Is.Zero);
    }

    [OneTimeTearDown]
    public void Stop() => _cluster.Dispose();

    [SetUp]
    public void Copy()
    {
        _directory = Directory.CreateDirectory(Path.Combine(_cluster.Root, "copy")).FullName;
        foreach (string file in Directory.GetFiles(_cluster.Nodes[0].Directory))
            File.Copy(file, Path.Combine(_directory, Path.GetFileName(file)));
    }

    [TearDown]
    public void Delete() => Directory.Delete(_directory, recursive: true);

    [Test]
    public void Entries_AreShownWithTimeAndCommands_ButWithoutControlCharactersOrPasswords()
    {
        string shown = Run(ExitCode.Success, "show", _directory);
        Assert.That(shown, Does.Match(@"(?m)Application .* \d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ  FLUSHALL\r?$"));
        Assert.That(shown, Does.Contain("""SET User:7 "a\x0a\x1b[2Jb" """.TrimEnd())
            .And.Contain("[db 3] MULTI; INCR n; FLUSHDB").And.Contain("[db 3] DEL gone").And.Contain("RAFT.SETUSER ann ..."));
    }

    [TestCase("--command", "FlushAll", 1, "FLUSHALL")]
    [TestCase("--command", "flushdb", 1, "MULTI; FLUSHDB")]
    [TestCase("--command", "del", 1, "DEL gone")]
    [TestCase("--grep", "FLUSHALL", 2, "SET note flushall")]
    [TestCase("--grep", "user:7", 1, "SET User:7")]
    [TestCase("--grep", "needle", 1, "SET large xxx")]
    [TestCase("--command", "swapdb", 0, "matching entries: 0")]
    public void ASearch_ShowsOnlyWhatMatches(string option, string value, int matches, string line)
    {
        string shown = Run(matches > 0 ? ExitCode.Success : ExitCode.CommandFailed, "show", _directory, option, value);
        Assert.That(shown, Does.Contain(line));
        Assert.That(shown.Split("Application"), Has.Length.EqualTo(matches + 1));
    }

    [Test]
    public void EntriesOfAnotherProgram_AreShownAsUnknown()
    {
        EntryText text = new("", []);
        Random random = new(49);
        for (int i = 0; i < 5000; i++)
        {
            byte[] payload = new byte[random.Next(40)];
            random.NextBytes(payload);
            Assert.That(text.Describe([(byte)(i % 64), .. payload]), Is.Not.Null);
        }

        Assert.That(text.Describe([]), Is.EqualTo("(unknown)"));
        Assert.That(text.Describe("*2\r\n$3\r\nDEL\r\n"u8), Is.EqualTo("(unknown)"));
        Assert.That(text.Describe("*1\r\n$7\r\nflushdb\r\n"u8), Is.EqualTo("FLUSHDB"));
    }

    [Test]
    public void UnknownOptions_AreRefused() =>
        Assert.That(() => Tool.Run("log", ["show", _directory, "--find", "x"], TextWriter.Null),
            Throws.InstanceOf<ConfigurationException>());

    [Test]
    public void ASoundDirectory_IsVerified_WhateverItsSnapshotIsCalled([Values("dump.rdb", "r.rdb", "data")] string name)
    {
        File.Move(Snapshot, Path.Combine(_directory, name), overwrite: true);
        Assert.That(Run(ExitCode.Success, "verify", _directory), Does.Contain($"{name}: the snapshot up to entry"));
    }

    [TestCase("in the snapshot")]
    [TestCase("REDIS")]
    public void ADamagedSnapshot_IsFound(string place)
    {
        byte[] bytes = File.ReadAllBytes(Snapshot);
        bytes[bytes.AsSpan().IndexOf(Encoding.ASCII.GetBytes(place))] ^= 1;
        File.WriteAllBytes(Snapshot, bytes);
        Assert.That(Run(ExitCode.DataDamaged, "verify", _directory), Does.Contain(Snapshot));
        Assert.That(File.ReadAllBytes(Snapshot), Is.EqualTo(bytes));
    }

    [Test]
    public void AMissingSnapshot_IsFound_AlthoughACopyIsThere()
    {
        File.Move(Snapshot, Snapshot + ".bak");
        Assert.That(Run(ExitCode.DataDamaged, "verify", _directory), Does.Contain("is missing, but the log begins"));
        Run(ExitCode.Success, "verify", _directory, "--dbfilename", "dump.rdb.bak");
    }

    [Test]
    public void Metadata_MayLoseOneCopy_ButNotBoth()
    {
        byte[] bytes = File.ReadAllBytes(Metadata);
        bytes[20] ^= 1;
        File.WriteAllBytes(Metadata, bytes);
        Assert.That(Run(ExitCode.Success, "verify", _directory), Does.Contain("one of its two copies"));
        Assert.That(File.ReadAllBytes(Metadata), Is.EqualTo(bytes));

        bytes[4096 + 20] ^= 1;
        File.WriteAllBytes(Metadata, bytes);
        Assert.That(Run(ExitCode.DataDamaged, "verify", _directory), Does.Contain("neither copy"));
        File.Delete(Metadata);
        Assert.That(Run(ExitCode.DataDamaged, "verify", _directory), Does.Contain("is missing or empty"));
    }

    [Test]
    public void FilesOfAnotherCluster_AreFound()
    {
        using (Raft.Storage.DataDirectory directory = Raft.Storage.DataDirectory.Open(_directory, new Raft.Storage.PosixDisk()))
        using (Raft.Storage.MetadataFile file = Raft.Storage.MetadataFile.Open(directory))
            file.Save(file.Current with { ClusterId = "another" });

        Assert.That(Run(ExitCode.DataDamaged, "verify", _directory),
            Does.Contain("belongs to node").And.Contain($"'{Snapshot}' belongs to cluster"));
    }

    private static string Run(int code, params string[] arguments)
    {
        using StringWriter output = new();
        Assert.That(Tool.Run("log", arguments, output), Is.EqualTo(code), () => $"{output}");
        return $"{output}";
    }
}
