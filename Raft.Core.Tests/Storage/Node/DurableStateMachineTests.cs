using System.Globalization;
using System.Text;
using Embedding;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// A state machine with a database of its own: the manual's SQLite example. The node simulator adds power cuts at every
/// write of the node (<see cref="DurableListMachine"/>).
/// </summary>
[Category("Threads")]
public sealed class DurableStateMachineTests
{
    private readonly Observed[] _machines = new Observed[3];
    private TemporaryDirectory _directory = null!;

    [SetUp]
    public void CreateDirectory() => _directory = new TemporaryDirectory();

    [TearDown]
    public void DeleteDirectory()
    {
        foreach (Observed? machine in _machines)
            machine?.Dispose();

        _directory.Dispose();
    }

    [Test]
    public async Task TheExample_RefusesANumberThatIsTooLarge()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        Assert.That(() => cluster[0].ProposeAsync(Entry("99999999999999999999")), Throws.InstanceOf<FormatException>());
        Assert.That(await cluster[0].ProposeAsync(Entry("5")), Is.EqualTo(5));
    }

    [Test]
    public async Task ARestart_NeitherRestoresNorAppliesAgain([Values] bool hasSnapshot)
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        await AddAsync(cluster[0], 5);
        if (hasSnapshot)
            await CompactAsync(cluster[0]);

        await AddAsync(cluster[0], 5);
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);

        Assert.That(await ReadAsync(cluster, 0), Is.EqualTo(10));
        Assert.That((_machines[0].Applied, _machines[0].Restores), Is.EqualTo((0, 0)));
    }

    [TestCase(3, 1, 4, TestName = "ADatabaseThatAPowerCutSetBackBeforeTheSnapshot_IsRestored")]
    [TestCase(7, 0, 3, TestName = "ADatabaseThatAPowerCutSetBack_GetsTheEntriesThatItLacks")]
    public async Task State_IsRecoveredAfterAPowerCut(int survived, int restores, int applied)
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        string earlier = Directory.CreateDirectory(Path.Combine(_directory.Path, "earlier")).FullName;
        for (int total = 1; total <= 10; total++)
        {
            await AddAsync(cluster[0], 1);
            if (total == 6)
                await CompactAsync(cluster[0]);

            if (total == survived)
                await cluster[0].ReadAsync(() => _machines[0].CopyTo(earlier));
        }

        await cluster.StopAsync(0);
        _machines[0].Dispose();
        File.Copy(Directory.GetFiles(earlier).Single(), DatabaseOf(0), overwrite: true);
        await cluster.StartAsync(0);

        Assert.That(await ReadAsync(cluster, 0), Is.EqualTo(10));
        Assert.That((_machines[0].Restores, _machines[0].Applied), Is.EqualTo((restores, applied)));
    }

    [Test]
    public async Task ADeletedDatabase_IsRebuilt()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        await AddAsync(cluster[0], 3);
        await CompactAsync(cluster[0]);
        await AddAsync(cluster[0], 2);
        await cluster.StopAsync(0);
        _machines[0].Dispose();
        File.Delete(DatabaseOf(0));
        await cluster.StartAsync(0);

        Assert.That(await ReadAsync(cluster, 0), Is.EqualTo(5));
    }

    [Test]
    public async Task TokensAndRefusals_AreRemembered_AlthoughTheirEntriesAreNotAppliedAgain()
    {
        (Guid first, Guid refused, Guid second) = (Guid.NewGuid(), Guid.NewGuid(), Guid.NewGuid());
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        await cluster[0].ProposeAsync(Entry("1"), first, default);
        await CompactAsync(cluster[0]);
        await Assert.ThatAsync(
            () => cluster[0].ProposeAsync(Entry("x"), refused, default), Throws.InstanceOf<FormatException>());
        await cluster[0].ProposeAsync(Entry("2"), second, default);
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);

        Assert.That(await cluster[0].ProposeAsync(Entry("1"), first, default), Is.EqualTo(1));
        Assert.That(await cluster[0].ProposeAsync(Entry("2"), second, default), Is.EqualTo(3));
        Assert.That(() => cluster[0].ProposeAsync(Entry("x"), refused, default), Throws.InstanceOf<FormatException>());
        foreach (Guid token in (Guid[])[first, refused, second])
        {
            Assert.That(() => cluster[0].ProposeAsync(Entry("4"), token, default),
                Throws.ArgumentException.With.Message.Contains(token == refused ? "was refused" : "has taken effect"));
        }

        Assert.That(_machines[0].Applied, Is.Zero);
    }

    [Test]
    public async Task ANodeThatLags_GetsTheFilesOnce()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        await cluster.StopAsync(2);
        await AddAsync(cluster[0], 5);
        for (int node = 0; node < 2; node++)
        {
            await ReadAsync(cluster, node);
            await CompactAsync(cluster[node]);
        }

        await cluster.StartAsync(2);
        Assert.That((await ReadAsync(cluster, 2), _machines[2].Restores), Is.EqualTo((5, 1)));

        await cluster.StopAsync(2);
        await cluster.StartAsync(2);
        Assert.That((await ReadAsync(cluster, 2), _machines[2].Restores), Is.EqualTo((5, 0)));
    }

    [Test]
    public async Task TheDatabaseOfAnotherNode_IsRefused()
    {
        await using (RaftTestCluster<long> earlier = await StartAsync(1))
            await AddAsync(earlier[0], 3);

        await Assert.ThatAsync(
            () => StartAsync(1),
            Throws.InstanceOf<StorageException>().With.Message.Contains("needs an empty database"));
    }

    [Test]
    public async Task ABackup_ReplacesWhateverTheDatabaseHolds_AndLeavesNoFiles()
    {
        RaftNodeOptions options = new()
        {
            Directory = Path.Combine(_directory.Path, "restored"),
            Address = TestCluster.FreeAddresses(1)[0],
        };
        using MemoryStream backup = new();
        await using (RaftTestCluster<long> cluster = await StartAsync(1))
        {
            await AddAsync(cluster[0], 3);
            await cluster[0].BackupAsync(backup);
            await AddAsync(cluster[0], 1);
        }

        await RaftNode.RestoreAsync(options, backup);
        await using RaftNode<long> node = await RaftNode.StartAsync(options, Open(0));
        Assert.That(await node.ReadAsync(() => _machines[0].Value), Is.EqualTo(3));
        await CompactAsync(node);
        Assert.That(Directory.GetDirectories(Path.Combine(options.Directory, "raft.staging")), Is.Empty);
    }

    [Test]
    public async Task FilesThatCannotBeSaved_FailOnlyTheSnapshot()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        await AddAsync(cluster[0], 1);
        _machines[0].CannotSave = true;

        string? failure = await cluster[0].Member.Replica.Snapshots.TakeAsync(keepsTail: false);
        Assert.That(failure, Does.Contain("disk is full"));
        Assert.That(await cluster[0].ProposeAsync(Entry("1")), Is.EqualTo(2));
    }

    private static byte[] Entry(string text) => Encoding.ASCII.GetBytes(text);

    private static async Task AddAsync(RaftNode<long> node, int times)
    {
        for (int i = 0; i < times; i++)
            await node.ProposeAsync(Entry("1"), Guid.NewGuid(), default);
    }

    private static async Task CompactAsync(RaftNode<long> node) =>
        Assert.That(await node.Member.Replica.Snapshots.TakeAsync(keepsTail: false, waits: true), Is.Null);

    private Task<long> ReadAsync(RaftTestCluster<long> cluster, int node) =>
        cluster[node].ReadAsync(() => _machines[node].Value);

    private Task<RaftTestCluster<long>> StartAsync(int nodes) =>
        RaftTestCluster.StartAsync(nodes, Open, options => options with { Timeout = TimeSpan.FromMinutes(1) });

    private string DatabaseOf(int node) => Path.Combine(_directory.Path, $"{node}.db");

    private Observed Open(int node)
    {
        _machines[node]?.Dispose();
        return _machines[node] = new Observed(new SqliteCounter(DatabaseOf(node)));
    }

    private sealed class Observed(SqliteCounter counter) : IDurableStateMachine<long>, IResultFormat<long>, IDisposable
    {
        public int Applied { get; private set; }

        public int Restores { get; private set; }

        public bool CannotSave { get; set; }

        public long Value => counter.Value;

        public long Apply(in LogEntry entry)
        {
            Applied++;
            return counter.Apply(entry);
        }

        public string? ReadCheckpoint() => counter.ReadCheckpoint();

        public void Commit(string checkpoint) => counter.Commit(checkpoint);

        public void SaveFiles(string directory) =>
            counter.SaveFiles(CannotSave ? throw new InvalidOperationException("The disk is full.") : directory);

        public void RestoreFiles(string directory)
        {
            Restores++;
            counter.RestoreFiles(directory);
        }

        public bool CopyTo(string directory)
        {
            counter.SaveFiles(directory);
            return true;
        }

        public byte[] Write(long result) => Entry(result.ToString(CultureInfo.InvariantCulture));

        public long Read(ReadOnlySpan<byte> bytes) => long.Parse(bytes, CultureInfo.InvariantCulture);

        public void Dispose() => counter.Dispose();
    }
}
