using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Machine = Raft.Core.Tests.Harness.SimulatedRaftNode<long>;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>Continues <see cref="LostFileTests"/>: the last node of a cluster does what its refusal says.</summary>
[Parallelizable(ParallelScope.All)]
internal sealed class SurvivorTests
{
    private const int Writes = SurvivorScene.Writes, Round = SurvivorScene.Round;

    private static IEnumerable<TestCaseData> Scenes() =>
        from kind in Enum.GetValues<MachineKind>()
        from nodes in (int[])[3, 1]
        select new TestCaseData(kind, nodes, nodes == 1);

    [TestCaseSource(nameof(Scenes))]
    [LongInGate]
    public void AnyRefusedFaultOfOneFile_IsRecovered(MachineKind kind, int nodes, bool isKilled)
    {
        SurvivorScene scene = new(kind, nodes, isKilled);
        HashSet<string> refused = [];
        using IDisposable all = Assert.EnterMultipleScope();
        foreach ((string path, byte[]? content) in CellsOf(scene))
            Assert.That(() => Play(path, content), Throws.Nothing, $"{path}, {content?.Length} bytes");

        Assert.That(refused, Is.SupersetOf((string[])["raft.meta", "raft.lease", "snapshot", "log segment"]));

        void Play(string path, byte[]? content)
        {
            using SimulatedNodes<long> cluster = scene.Copy();
            Machine survivor = cluster[scene.SurvivorId];
            survivor.Disk.Put(path, content);
            if (StartAndRecover(survivor) is not { } refusal)
            {
                Assert.That(Workload.CountAt(survivor), Is.EqualTo(Writes), path);
                return;
            }

            refused.Add(LostFileScene.RowOf(path));
            Assert.That(refusal.Message, Does.Contain("AcceptLossAsync").And.Contain("RecoverAloneAsync"), path);
            AcceptLoss(survivor);
            int inFiles = WritesInFiles(scene, path, content);
            if (inFiles == 0 && kind != MachineKind.Database)
            {
                Assert.That(StartAndRecover(survivor)?.Message, Does.Contain("RestoreAsync"), path);
                return;
            }

            Assert.That(StartAndRecover(survivor), Is.Null, path);
            AssertWorks(cluster, survivor, kind == MachineKind.Database ? Writes : inFiles,
                retried: inFiles > 0 ? inFiles : Writes, $"{path}, {content?.Length} bytes");
        }
    }

    [Test]
    [LongInGate]
    public void WithoutItsWholeLog_ASurvivorHasItsSnapshotOrItsDatabase([Values] MachineKind kind)
    {
        SurvivorScene scene = new(kind, nodes: 3);
        using SimulatedNodes<long> cluster = scene.Copy();
        Array.ForEach(scene.Segments, path => cluster[2].Disk.Put(path, null));

        Assert.That(AcceptLoss(cluster[2]), Does.Contain("is missing"));

        Assert.That(StartAndRecover(cluster[2]), Is.Null);
        AssertWorks(cluster, cluster[2], kind == MachineKind.Database ? Writes : 2 * Round, retried: 2 * Round);
    }

    [Test]
    [LongInGate]
    public void WithNeitherLogNorSnapshot_ASurvivorHasItsDatabase([Values] bool hasFoundersFirstState)
    {
        SurvivorScene scene = new(MachineKind.Database, nodes: 3, hasSnapshots: false);
        using SimulatedNodes<long> cluster = scene.Copy();
        Array.ForEach(scene.Segments, path => cluster[2].Disk.Put(path, null));
        if (!hasFoundersFirstState)
            cluster[2].Disk.Put(SurvivorScene.Snapshot, null);

        AcceptLoss(cluster[2]);

        Assert.That(StartAndRecover(cluster[2]), Is.Null);
        AssertWorks(cluster, cluster[2], Writes, retried: null);
    }

    [Test]
    public void WithNeitherLogNorSnapshot_TheRecoveryFails_ButNotTheNode()
    {
        SurvivorScene scene = new(MachineKind.Bytes, nodes: 1, hasSnapshots: false);
        using SimulatedNodes<long> cluster = scene.Copy();
        Array.ForEach(scene.Segments, path => cluster[1].Disk.Put(path, null));
        AcceptLoss(cluster[1]);

        Assert.That(StartAndRecover(cluster[1]),
            Is.TypeOf<RaftUnavailableException>().And.Message.Contains("neither a log nor a snapshot"));
        Assert.That(cluster[1].Node.Completion.IsCompleted, Is.False);
    }

    /// <summary>The cut precedes the entry that added the survivor.</summary>
    [Test]
    [LongInGate]
    public void WithOnlyTheFirstEntry_ASurvivorGoesOn(
        [Values(MachineKind.Bytes, MachineKind.Database)] MachineKind kind)
    {
        SurvivorScene scene = new(kind, nodes: 3, hasSnapshots: false);
        using SimulatedNodes<long> cluster = scene.Copy();
        cluster[2].Disk.Put(scene.Segments[0], scene.Intact[scene.Segments[0]][..4330]);
        AcceptLoss(cluster[2]);

        Assert.That(StartAndRecover(cluster[2]), Is.Null);
        AssertWorks(cluster, cluster[2], kind == MachineKind.Database ? Writes : 0, retried: null);
    }

    [Test]
    [LongInGate]
    public void WithoutItsSnapshot_AWholeLogHasAllWrites([Values] MachineKind kind, [Values] bool isDamaged)
    {
        SurvivorScene scene = new(kind, nodes: 1, kept: 1000);
        using SimulatedNodes<long> cluster = scene.Copy();
        cluster[1].Disk.Put(SurvivorScene.Snapshot, isDamaged ? [] : null);
        AcceptLoss(cluster[1]);

        Assert.That(StartAndRecover(cluster[1]), Is.Null);
        AssertWorks(cluster, cluster[1], Writes, retried: Writes);
    }

    /// <summary>Only the database shows that the directory is an older copy.</summary>
    [Test]
    [LongInGate]
    public void ADatabaseAheadOfAnUnnoticedLoss_IsKept([Values(1, 3)] int nodes)
    {
        SurvivorScene scene = new(MachineKind.Database, nodes);
        using SimulatedNodes<long> cluster = scene.Copy(scene.Older);
        Machine survivor = cluster[scene.SurvivorId];

        Assert.That(StartAndRecover(survivor)?.Message, Does.Contain("database ends").And.Contain("AcceptLossAsync"));

        AcceptLoss(survivor);
        Assert.That(StartAndRecover(survivor), Is.Null);
        AssertWorks(cluster, survivor, Writes, retried: Round);
    }

    /// <summary>A node with a slow disk applies entries that a power cut then takes from its log.</summary>
    [Test]
    [LongInGate]
    public void RefusalsAheadOfTheLog_DoNotBindTheRecoveredNode()
    {
        SurvivorScene scene = new(MachineKind.Bytes, nodes: 3);
        using SimulatedNodes<long> cluster = scene.Copy(scene.Older);
        cluster[2].Disk.Put("/data/raft.refusals", scene.Intact["/data/raft.refusals"]);

        Assert.That(StartAndRecover(cluster[2]), Is.Null);
        AssertWorks(cluster, cluster[2], Round, retried: Round);
    }

    [Test]
    [LongInGate]
    public void APowerCutAtAnyStepOfTheRepair_CostsNoFurtherWrite([Values] bool losesMetadata)
    {
        SurvivorScene scene = new(MachineKind.Bytes, nodes: 1);
        string damaged = scene.Segments[^2];
        byte[] cut = scene.Intact[damaged][..6000];
        for (int step = 1, steps = 1; step <= steps; step++)
        {
            using SimulatedNodes<long> cluster = scene.Copy();
            FaultyDisk disk = cluster[1].Disk;
            disk.Put(damaged, cut);
            if (losesMetadata)
                disk.Put("/data/raft.meta", null);

            disk.CutAt = step;
            try
            {
                // Outside the simulator, so that the power cut is an exception. A sole member has nobody to ask.
                RaftNodeOptions options = new() { Directory = "/data", Address = cluster[1].Address, Disk = disk };
                RaftNode.AcceptLossAsync(options).GetAwaiter().GetResult();
                disk.CutAt = 0;
            }
            catch (Exception exception) when (exception is PowerCutException or StorageException)
            {
                steps++;
            }

            disk.Crash(step % 2 == 0 ? CrashKind.Lost : CrashKind.Torn, new Random(step));
            AcceptLoss(cluster[1]);
            Assert.That(StartAndRecover(cluster[1]), Is.Null, $"step {step}");
            Assert.That(Workload.CountAt(cluster[1]), Is.EqualTo(scene.WritesBeforeGap(damaged, cut)), $"step {step}");
        }
    }

    /// <summary>Terms are fencing tokens, so two recoveries of the same files must not reach the same one.</summary>
    [Test]
    public void WithoutItsMetadata_ASurvivorTakesItsTermFromTheClock()
    {
        SurvivorScene scene = new(MachineKind.Bytes, nodes: 3);
        using SimulatedNodes<long> cluster = scene.Copy();
        cluster[2].Disk.Put("/data/raft.meta", null);
        Assert.That(AcceptLoss(cluster[2]), Does.Contain("raft.meta"));

        Assert.That(StartAndRecover(cluster[2]), Is.Null);

        Assert.That(RestoredTerms.IsFromWallClock(cluster[2].Node.Member.State.Term));
    }

    [Test]
    public void AcceptingNoLoss_ExcusesNoLaterOne()
    {
        SurvivorScene scene = new(MachineKind.Bytes, nodes: 1);
        using SimulatedNodes<long> cluster = scene.Copy();
        Assert.That(AcceptLoss(cluster[1]), Is.Null);
        Array.ForEach(scene.Segments, path => cluster[1].Disk.Put(path, null));

        Assert.That(StartAndRecover(cluster[1]), Is.TypeOf<LogDamagedException>());
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ARecovery_ExcusesNoLaterDamage([Values] MachineKind kind)
    {
        SurvivorScene scene = new(kind, nodes: 1, kept: 1000);
        using SimulatedNodes<long> cluster = scene.Copy();
        Machine survivor = cluster[1];
        AcceptLoss(survivor);
        Assert.That(StartAndRecover(survivor), Is.Null);
        Workload.Write(survivor, Writes + 1);
        survivor.Crash();

        survivor.Disk.Put(SurvivorScene.Snapshot, survivor.Disk[SurvivorScene.Snapshot].Content()[..^9]);

        Assert.That(StartAndRecover(survivor), Is.TypeOf<SnapshotDamagedException>());
    }

    [Test]
    public void AMistypedDirectory_IsNamed_AndNotCreated()
    {
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new() { Directory = directory["mistyped"], Address = "127.0.0.1:1" };
        Assert.That(() => RaftNode.AcceptLossAsync(options),
            Throws.TypeOf<StorageException>().With.Message.Contains("mistyped").And.Message.Contains("create it"));
        Assert.That(Directory.Exists(options.Directory), Is.False);
    }

    [Test]
    public void ARecoveryDuringASnapshotInstall_WaitsForIt()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new SlowLoader(),
            options => options with { Raft = options.Raft with { KeptEntries = 0, KeptBytes = 0 } });
        cluster[3].Crash();
        for (int i = 0; i < 5; i++)
            cluster[1].Propose(1);

        cluster[1].Call(node => node.TakeSnapshotAsync());
        cluster[3].Start();
        cluster.RunUntil(() => cluster[3].Node.Member.Replica.Loop.IsInstallingSnapshot);
        cluster[1].Destroy();
        cluster[2].Destroy();

        cluster[3].Call(node => node.RecoverAloneAsync());

        Assert.That(cluster[3].Propose(1), Is.EqualTo(6));
    }

    [Test]
    public void ARecovery_WarnsOfASkipThatWouldHitANewCommand()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(
            1, _ => new SlowLoader(), options => options with { SkippedEntries = [1, 500] });

        cluster[1].Call(node => node.RecoverAloneAsync());

        Assert.That(cluster[1].Messages.Where(line => line.Contains("SkippedEntries", StringComparison.Ordinal)),
            Has.One.Items.And.All.StartWith("Remove 500"));
    }

    private static IEnumerable<(string Path, byte[]? Content)> CellsOf(SurvivorScene scene)
    {
        IEnumerable<(string Path, byte[]? Content)> cells =
            from path in scene.Intact.Keys
            where !StoredFile.NamesIn(StoredFile.OfNode, Durability.Scratch).Contains(LostFileScene.RowOf(path))
            let intact = scene.Intact[path]
            let used = intact.AsSpan().TrimEnd((byte)0).Length
            from fault in Enum.GetValues<FileFault>()
            from at in (int[])[0, used * 3 / 4]
            select (path,
                fault.Apply(intact, at, scene.Older.GetValueOrDefault(path), scene.Foreign.GetValueOrDefault(path)));
        (string, byte[]?) strayMarker = ("/data/raft.witness", []);
        cells = cells.Append(strayMarker);
        return cells.DistinctBy(cell => cell.Path + (cell.Content is null ? "?" : Convert.ToHexString(cell.Content)));
    }

    private static int WritesInFiles(SurvivorScene scene, string path, byte[]? content) =>
        LostFileScene.RowOf(path) switch
        {
            "log segment" => scene.WritesBeforeGap(path, content),
            "snapshot" => content == scene.Older[path] ? Round : 0,
            _ => Writes,
        };

    private static string? AcceptLoss(Machine survivor) =>
        survivor.CallOffline(options => RaftNode.AcceptLossAsync(options)).Result;

    /// <summary>Returns why the start or the recovery has failed, or null.</summary>
    private static Exception? StartAndRecover(Machine survivor)
    {
        survivor.Start();
        try
        {
            survivor.Call(node => node.RecoverAloneAsync());
            Assert.That(RestoredTerms.IsFromWallClock(survivor.Node.Member.State.Term), "terms must never repeat");
            return null;
        }
        catch (Exception exception) when (exception is RaftUnavailableException or RaftOutcomeUnknownException)
        {
            return survivor.Node.Completion.Exception?.InnerException ?? exception;
        }
    }

    /// <summary>Uses the lost indexes again, restarts, and grows to three nodes.</summary>
    private static void AssertWorks(
        SimulatedNodes<long> cluster, Machine survivor, long count, int? retried, string cell = "")
    {
        survivor.MayFail = false;
        Assert.That(Workload.CountAt(survivor), Is.EqualTo(count), cell);
        for (int i = 1; i <= 2 * Round; i++)
        {
            Workload.Write(survivor, Writes + i);
            count++;
            if (i % 3 == 0)
                Assert.That(Workload.IsInvalidCommandRefused(survivor), cell);
        }

        if (Workload.TrySetTimer(survivor))
            count++;

        survivor.Restart(CrashKind.Lost);
        cluster.Form();
        cluster.RunFor(500);
        foreach (Machine node in cluster.Nodes)
        {
            Workload.Write(node, retried ?? Writes + 1);
            Workload.Write(node, Writes + 2);
            Assert.That(Workload.CountAt(node), Is.EqualTo(count), $"{cell}: n{node.Id}");
        }
    }

    private sealed class SlowLoader : IStateMachine<long>
    {
        private long _count;

        public long Apply(in LogEntry entry) => ++_count;

        public void Save(Stream snapshot) => snapshot.Write(new byte[_count]);

        public void Restore(Stream snapshot)
        {
            Platform.Sleep(TimeSpan.FromSeconds(2));
            _count = snapshot.Length;
        }
    }
}
