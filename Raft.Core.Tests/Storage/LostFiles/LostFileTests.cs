using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>Each <see cref="FileFault"/> happens to each <see cref="StoredFile"/> of a stopped node.</summary>
[Parallelizable(ParallelScope.All)]
internal sealed class LostFileTests
{
    private const int Block = 4096;

    private static IEnumerable<TestCaseData> Scenes()
    {
        foreach (Victim victim in Enum.GetValues<Victim>())
        {
            yield return new TestCaseData(victim, true);
            yield return new TestCaseData(victim, false).SetCategory("Long");
        }
    }

    [TestCaseSource(nameof(Scenes))]
    [LongInGate]
    public void AnyFaultOfOneFile_CostsNoWrite(Victim victim, bool isKilled)
    {
        LostFileScene scene = new(victim, isKilled);
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (Cell cell in StoredFile.OfNode.SelectMany(row => CellsOf(scene, row)))
            Assert.That(() => Play(scene, cell), Throws.Nothing, cell.ToString());
    }

    [Test]
    [LongInGate]
    public void AMemberWithoutItsLastSegment_JoinsAHealthyClusterAgain()
    {
        LostFileScene scene = new(Victim.Voter, isKilled: true);
        using SimulatedNodes<long> cluster = scene.Copy();
        cluster[2].Disk.Put(scene.LastSegment, null);
        cluster[1].Start();
        cluster[3].Start();
        cluster[2].Start();
        cluster.RunUntil(() => cluster[2].SeesAllMembers);

        Assert.That(cluster[2].Messages, Has.Some.Contains("sets its damaged files aside"));
        Assert.That(LostFileScene.CountAt(cluster[2]), Is.EqualTo(scene.Writes));
    }

    [Test]
    [LongInGate]
    public void ASurvivorWhoseLossIsAccepted_RecoversWhatRemains([Values] bool hasLog)
    {
        LostFileScene scene = new(Victim.Voter, isKilled: true);
        using SimulatedNodes<long> cluster = scene.Copy();
        SimulatedRaftNode<long> survivor = cluster[2];
        foreach (string path in scene.Intact.Keys.Where(path => LostFileScene.RowOf(path) == "log segment"))
            survivor.Disk.Put(path, hasLog ? scene.Earlier[^1].GetValueOrDefault(path) : null);

        string? loss = survivor.CallOffline(options => RaftNode.AcceptLossAsync(options)).Result;
        Assert.That(loss, Does.Contain("is missing"));
        survivor.Start();
        survivor.Call(node => node.RecoverAloneAsync());
        survivor.Restart(CrashKind.Lost);

        const int inSnapshot = 40;
        Assert.That(LostFileScene.CountAt(survivor), Is.EqualTo(hasLog ? scene.Writes - 1 : inSnapshot));
    }

    [Test]
    [LongInGate]
    public void ARestoredBackup_StartsWithoutALog_ButNotWithoutItsSnapshot([Values] bool hasSnapshot)
    {
        LostFileScene scene = new(Victim.LoneNode, isKilled: true);
        using SimulatedNodes<long> cluster = scene.Copy();
        using MemoryStream backup = new(scene.Intact["/data/raft.snapshot"]);
        cluster[1].Restore(backup);
        if (!hasSnapshot)
            cluster[1].Disk.Put("/data/raft.snapshot", null);

        cluster[1].Start();
        cluster.RunUntil(() => cluster[1].IsLeader || cluster[1].Node.Completion.IsFaulted);
        Assert.That(cluster[1].IsLeader, Is.EqualTo(hasSnapshot));
    }

    /// <summary>Starts the victim with the node that is behind, and the old leader only after an election.</summary>
    private static void Play(LostFileScene scene, Cell cell)
    {
        using SimulatedNodes<long> cluster = scene.Copy();
        SimulatedRaftNode<long> victim = cluster[scene.VictimId];
        LostFileScene.Put(victim, cell.Path, cell.Content);
        Dictionary<string, byte[]> before = victim.Disk.Contents();
        victim.Start();
        cluster.RunUntil(() => victim.Node.Member.Replica.IsStarted || victim.Node.Completion.IsCompleted);
        bool hasStarted = victim.Node.Member.Replica.IsStarted;
        cluster.Nodes.ElementAtOrDefault(2)?.Start();
        if (hasStarted)
            cluster.Scheduler.RunUntil(() => cluster.Nodes.Any(node => node.IsLeader), TimeSpan.FromSeconds(4));

        cluster[1].Start();
        if (cluster.Nodes.Count > 1)
            _ = cluster.Leader;

        cluster.RunFor(500);

        Exception? refusal = victim.Node.Completion.Exception?.InnerException;
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            if (node.Node.HasState && (node != victim || refusal is null))
                Assert.That(LostFileScene.CountAt(node), Is.EqualTo(scene.Writes), $"{cell}: n{node.Id}");
        }

        if (refusal is null)
        {
            Assert.That(HasForgottenItsTerm(scene, cell), Is.False, $"{cell}: it starts");
            return;
        }

        Assert.That(cell.Row.Durability, Is.EqualTo(Durability.Durable), $"{cell}: {refusal.Message}");
        Assert.That(refusal.Message, Does.Contain(NameInMessages(cell)), cell.ToString());

        // Only the replay can tell which results the journal must have. The log and the vote are intact then.
        if (cell.Row.Name == "raft.results")
            return;

        Assert.That(hasStarted, Is.False, cell.ToString());
        Assert.That(refusal, Is.InstanceOf<StorageException>(), cell.ToString());
        Assert.That(victim.Disk.ChangedSince(before).Where(path => !MayBeCleanedUp(path, cell)), Is.Empty,
            cell.ToString());
    }

    private static bool HasForgottenItsTerm(LostFileScene scene, Cell cell) =>
        cell.Row.Name == "raft.meta" && cell.Content == scene.Earlier[0][cell.Path];

    /// <summary>The other files are read after the log has been accepted, and has dropped its scratch files.</summary>
    private static bool MayBeCleanedUp(string path, Cell cell) => LostFileScene.RowOf(path) == "next or spare segment"
        && cell is { Row.Name: not ("log segment" or "raft.meta"), Content: not null };

    private static string NameInMessages(Cell cell) => cell switch
    {
        { Row.Name: "log segment" } => "raft.log.",
        { Row.Name: "raft.meta", Fault: FileFault.Foreign } => "belongs to node",
        _ => Path.GetFileName(cell.Path),
    };

    /// <summary>The distinct results of all faults, for each file of a row.</summary>
    private static IEnumerable<Cell> CellsOf(LostFileScene scene, StoredFile row)
    {
        IEnumerable<string> paths = scene.Intact.Keys.Where(path => LostFileScene.RowOf(path) == row.Name);
        IEnumerable<Cell> cells =
            from path in paths.DefaultIfEmpty($"/data/{ExampleOf(row)}")
            let content = scene.Intact.GetValueOrDefault(path, [])
            from fault in Enum.GetValues<FileFault>()
            from at in OffsetsIn(content, scene.Earlier[^1].GetValueOrDefault(path, []))
            from older in scene.Earlier.Select(files => files.GetValueOrDefault(path))
            from foreign in scene.OfOthers.Select(files => files.GetValueOrDefault(path)).DefaultIfEmpty()
            where row.Name != "raft.diverged" || scene.CanDiverge
            select new Cell(row, path, fault, at, fault.Apply(content, at, older, foreign));
        return cells.DistinctBy(cell => (cell.Path, cell.Content is null ? null : Convert.ToHexString(cell.Content)));
    }

    /// <summary>The middle, the blocks, and the start and the inside of what the last write has added.</summary>
    private static IEnumerable<int> OffsetsIn(byte[] content, byte[] beforeLastWrite)
    {
        int added = content.AsSpan().CommonPrefixLength(beforeLastWrite);
        int[] offsets = [content.Length / 2, Block, Block + 512, 2 * Block, added, added + 20];
        return offsets.Where(offset => offset < content.Length).Append(0);
    }

    /// <summary>A name for a kind of file that the victim may not have. It then gets an empty one.</summary>
    private static string ExampleOf(StoredFile row) => row.Name switch
    {
        "snapshot" => "raft.snapshot",
        "log segment" => "raft.log.0000000001",
        "snapshot from before a join" => "raft.snapshot.before-join",
        "damaged file from before a recovery" => "raft.meta.before-recovery",
        "marker of the runtime" => ReplicaFiles.RuntimeMarkerName,
        "next small file" => "raft.meta.tmp",
        "next or spare segment" => "raft.log.0000000002.tmp",
        "next or former snapshot" => "raft.snapshot.taken.tmp",
        _ when row.Pattern is null => row.Name,
        _ => throw new ArgumentException($"Name a file of the kind '{row.Name}' here.", nameof(row)),
    };

    private sealed record Cell(StoredFile Row, string Path, FileFault Fault, int At, byte[]? Content)
    {
        public override string ToString() => $"{Path} {Fault} (offset {At}, {Content?.Length} bytes)";
    }
}
