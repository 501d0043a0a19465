using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using static Redis.Server.Tests.Modules.Backups.BadSnapshots;

namespace Redis.Server.Tests.Tools;

/// <summary>A value that cannot be loaded is named, is left out only on request, and costs no other key.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class BadKeyTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly TemporaryDirectory _saved = new();

    private string Snapshot => _directory["dump.rdb"];

    public void Dispose()
    {
        _directory.Dispose();
        _saved.Dispose();
    }

    [Test]
    [LongInGate]
    public void Recover_NamesTheKey_AndLeavesItOutOnlyOnRequest()
    {
        CopySurvivor();
        byte[] original = File.ReadAllBytes(Snapshot);
        Assert.That(Run(ExitCode.DataDamaged, "log", "verify", _directory.Path), Does.Contain(Named));
        Assert.That(Run(ExitCode.DataDamaged, "recover", "--yes", "--dir", _directory.Path),
            Does.Contain(Named).And.Contain("add --skip-bad-keys"));
        Assert.That(File.ReadAllBytes(Snapshot), Is.EqualTo(original));

        string output =
            Run(ExitCode.Success, "recover", "--yes", "--skip-bad-keys", _saved["new"], "--dir", _directory.Path);

        Assert.That(output, Does.Contain(Named).And.Contain(Directory.GetFiles(_saved["new"]).Single()));
        Assert.That(KeysOf(Snapshot), Is.EqualTo("after before logged"));
        Assert.That(File.ReadAllBytes(Path.Combine(Directory.GetDirectories(_directory.Path).Single(), "dump.rdb")),
            Is.EqualTo(original));
        Run(ExitCode.Success, "log", "verify", _directory.Path);
    }

    [Test]
    public void BadKeys_GoWithTheirFieldsAndExpiry_IntoFilesOfTheirOwn()
    {
        Remove(Build(output =>
        {
            RdbFile.WriteSize(output, keys: 5, expiring: 1);
            output.Raw("\0\u0006before\u0001v"u8);
            RdbFile.WriteField(output, RdbFile.OrderField, [4, 0, 0, 0, 3, 0, 0, 0]);
            RdbFile.WriteField(output, RdbFile.SetEncodingFieldName, []);
            RdbFile.WriteKey(output, "set"u8, RdbType.Set, expiry: 1);
            output.Raw("\u0003\u0001m\u0001m\u0001n"u8);
            output.Raw("\0\u0005after\u0001v"u8);
            RdbFile.WriteKey(output, "hash"u8, RdbType.HashListPack, expiry: -1);
            output.String("no listpack"u8);
            output.Raw("\0\u0005after\u0001w"u8);
        }));

        Assert.That(KeysOf(Snapshot), Is.EqualTo("after before"));
        byte[][] saved = [.. Directory.GetFiles(_saved.Path).Select(File.ReadAllBytes)];
        Assert.That(saved, Has.Length.EqualTo(3));

        byte[] set = saved.Single(file => file.AsSpan().IndexOf(RdbFile.SetEncodingFieldName) >= 0);
        set[set.AsSpan().IndexOf("m\u0001m"u8)] = (byte)'l';
        Databases mended = new();
        new RdbReader(new MemoryStream(WithChecksum(set)), new DataOptions()).Load(mended);
        Assert.That((mended.Count, mended[0].ExpiringCount), Is.EqualTo((1, 1)));
    }

    /// <summary>The set declares more members than it has, so its lengths cover a part or all of the next key.</summary>
    [Test]
    public void ABadKeyWithoutAClearEnd_IsNotLeftOut([Values(3, 5, 60)] byte members)
    {
        byte[] file = Build(output =>
        {
            RdbFile.WriteSize(output, keys: 2, expiring: 0);
            RdbFile.WriteKey(output, "set"u8, RdbType.Set, expiry: -1);
            output.Raw([members, .. "\u0001m\u0001m\0\u0001k\u0001v"u8]);
        });

        Assert.That(() => Remove(file),
            Throws.InstanceOf<InvalidDataException>().With.Message.Match("key 'set'.*cannot be parsed"));
        Assert.That(File.ReadAllBytes(Snapshot), Is.EqualTo(file));
        Assert.That(Directory.GetFiles(_saved.Path), Is.Empty);
    }

    [Test]
    public void AFileWithAWrongChecksum_IsNotCleaned()
    {
        byte[] file = Create('a', 1, 1);
        file[^1] ^= 1;
        Remove(file);
        Assert.That(File.ReadAllBytes(Snapshot), Is.EqualTo(file));
    }

    private static string KeysOf(string path)
    {
        Databases loaded = new();
        using FileStream file = File.OpenRead(path);
        new RdbReader(file, new DataOptions()).Load(loaded);
        string[] found = [.. "after before logged".Split(' ')
            .Where(key => !loaded[0].Peek(System.Text.Encoding.ASCII.GetBytes(key)).IsNone)];
        Assert.That(loaded.Count, Is.EqualTo(found.Length));
        return string.Join(' ', found);
    }

    private static string Run(int code, string command, params string[] arguments)
    {
        using StringWriter output = new();
        Assert.That(Tool.Run(command, arguments, output), Is.EqualTo(code), $"{output}");
        return $"{output}";
    }

    private void Remove(byte[] file)
    {
        File.WriteAllBytes(Snapshot, file);
        new BadKeyRemover(_saved.Path, SimulatedTools.Context).RemoveFrom(Snapshot, default);
    }

    private void CopySurvivor()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        SimulatedNode node = cluster[1];
        foreach (string request in (string[])["CONFIG SET change-stream \"\"", "SET before 1", AddSet, "SET after 1"])
            node.Call(request);

        node.Compact();
        node.Call("SET logged 1");
        cluster.RunFor(1000);
        foreach (string path in node.Disk.Paths)
            File.WriteAllBytes(_directory[Path.GetFileName(path)], node.Disk[path].Content());

        File.WriteAllBytes(Snapshot, Spoil(node.ReadSnapshot()));
    }
}
