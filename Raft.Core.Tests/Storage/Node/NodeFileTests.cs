using System.Formats.Tar;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>What a node accepts as its checkpoint and its snapshot, and how it records refusals.</summary>
internal sealed class NodeFileTests
{
    [Test]
    public void AMalformedCheckpoint_IsRefused(
        [Values("", ":2", ":2:5:x", ":2:5:-1", ":2:5:1:1", ":x:5", ":2:x")] string afterStoreId)
    {
        LoneMember node = new();
        node.Lead();
        Assert.That(() => OpenDatabase(node, afterStoreId),
            Throws.TypeOf<StorageException>().With.Message.Contains("needs an empty database"));
    }

    [TestCase(0, ExpectedResult = false)]
    [TestCase(1, ExpectedResult = true)]
    public bool ADatabaseThatIsAheadOfTheReplay_BlocksSnapshots(int distance)
    {
        LoneMember node = new();
        node.Lead();
        using DurableState<long> state = OpenDatabase(node, $":1:{node.Applied + distance}");
        return new StateMachineSnapshots<long>(new TestCounters(), state, VersionOf(node), new(null), new(),
            new(TimeSpan.Zero, NullLogger.Instance), () => node.Replica, node.Options).BlockedReason is not null;
    }

    [Test]
    public void ADatabaseWithoutFiles_IsRestored()
    {
        using TemporaryDirectory directory = new();
        using StagingDirectory saved = new(directory.Path), restored = new(directory.Path);
        using MemoryStream archive = new();
        saved.Pack(archive);
        archive.Position = 0;
        restored.Unpack(archive);
        Assert.That(Directory.GetFileSystemEntries(restored.Path), Is.Empty);
    }

    [Test]
    public void HardLinkedFiles_AreStoredAsSeparateFiles()
    {
        using TemporaryDirectory directory = new();
        using StagingDirectory saved = new(directory.Path);
        File.WriteAllText(Path.Combine(saved.Path, "a"), "content");
        File.CreateHardLink(Path.Combine(saved.Path, "b"), pathToTarget: Path.Combine(saved.Path, "a"));
        using MemoryStream archive = new();

        saved.Pack(archive);

        archive.Position = 0;
        using TarReader reader = new(archive);
        List<(string, TarEntryType, long)> entries = [];
        while (reader.GetNextEntry() is { } entry)
            entries.Add((entry.Name, entry.EntryType, entry.Length));

        Assert.That(entries,
            Is.EquivalentTo([("a", TarEntryType.RegularFile, 7L), ("b", TarEntryType.RegularFile, 7L)]));
    }

    [Test]
    public void ASnapshotOfAnotherFormat_IsNotReportedAsCorrupt([Values(0, 6, 7)] int byteOfMagic)
    {
        using MemoryStream file = new();
        NodeSnapshot.Write(file, "cluster", new(new(1, 1), 0, ClusterConfiguration.Empty, default, static _ => { }));
        file.GetBuffer()[byteOfMagic] += 8;
        Assert.That(() => NodeSnapshot.Read(file, "snapshot", "cluster", out _, out _),
            Throws.TypeOf<SnapshotDamagedException>().With.Message.Contains("newer version"));
    }

    /// <summary>A node with a damaged snapshot would archive its files.</summary>
    [Test]
    public void WholeSnapshotOfANewerFormat_IsRefusedAsUndamaged()
    {
        using MemoryStream file = new();
        StateCopy newer = new(new(1, 1), 0, ClusterConfiguration.Empty, (NodeSnapshotContent)8, static _ => { });
        NodeSnapshot.Write(file, "cluster", newer);
        Assert.That(() => NodeSnapshot.Read(file, "snapshot", "cluster", out _, out _),
            Throws.TypeOf<FilesRefusedException>().With.Message.Contains("newer version"));
    }

    [Test]
    public void RefusalsThatCannotBeWritten_WarnOnce_AndAreWrittenWithTheNext()
    {
        LoneMember node = new();
        node.Lead();
        using LogLines log = new();
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        RefusalRecord record = new(node.Replica.Files!, log);
        for (int index = 1; index <= 3; index++)
        {
            node.Disk.FailAt = index < 3 ? node.Disk.Steps + 1 : 0;
            record.OnRefused(index, new FormatException(), mayWrite: true);
        }

        Assert.That(log.Lines.Single(), Does.StartWith("Cannot write"));
        record = new(node.Replica.Files!, log);
        Assert.Throws<InvalidOperationException>(() => record.OnAccepted(1));
    }

    private static VersionState VersionOf(LoneMember node) => new(node.Options, _ => { }, NullLogger.Instance);

    private static DurableState<long> OpenDatabase(LoneMember node, string afterStoreId)
    {
        ReplicaFiles files = node.Replica.Files!;
        DurableState<long> state = new(
            new DurableListMachine(1, new EntryLedger(), [($"{files.Identity.StoreId:x}{afterStoreId}", [])]),
            VersionOf(node), node.Options with { Disk = node.Disk });
        state.Open(files);
        return state;
    }
}
