using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>
/// Each fault of each file of a server, in the worst schedule: only this node and the absent leader have a write. The
/// node either refuses to start or has the write.
/// </summary>
internal sealed class FileFaultTests : FreshSimulation
{
    private const string Value = "paid-in-full";

    public enum Victim
    {
        Voter,
        Learner,
        Alone,
    }

    [Test]
    [LongInGate]
    public void AnyFaultOfOneFile_CostsNoWrite([Values] Victim victim, [Values] bool isKilled)
    {
        Scene scene = Prepare(victim, isKilled);
        Dictionary<string, byte[]> files = scene.Disks[scene.VictimId - 1];
        Assert.That(files.Keys.Select(RowOf),
            Is.SupersetOf((string[])["raft.meta", "raft.lease", "snapshot", "log segment"]));
        foreach ((string cell, string path, byte[]? left) in CellsOf(scene))
            Play(scene, cell, disk => disk.Put(path, left));
    }

    [Test]
    [LongInGate]
    [Category("Threads")]
    public void AnyRefusedFault_IsRecoveredUpToTheFirstGap([Values] Victim victim)
    {
        Scene scene = Prepare(victim, isKilled: true);
        HashSet<string> refused = [];
        foreach ((string cell, string path, byte[]? left) in CellsOf(scene))
        {
            if (Play(scene, cell, disk => disk.Put(path, left)) is null)
                continue;

            refused.Add(RowOf(path));
            using TemporaryDirectory directory = new();
            foreach ((string other, byte[] content) in scene.Disks[scene.VictimId - 1])
            {
                if ((other == path ? left : content) is { } bytes)
                    File.WriteAllBytes(directory[Path.GetFileName(other)], bytes);
            }

            using StringWriter output = new();
            int code = Tool.Run(
                "recover", ["--yes", "--force", "--dir", directory.Path, "--raft.addr", "10.0.0.1:6379"], output);
            if (code != ExitCode.Success && RowOf(path) == "snapshot")
            {
                Assert.That($"{output}", Does.Contain("restore a backup"), cell);
                continue;
            }

            Assert.That(code, Is.EqualTo(ExitCode.Success), $"{cell}: {output}");
            StartRecovered(directory.Path, Path.GetDirectoryName(path)!);
            if (RowOf(path) != "snapshot")
                Assert.That(Cluster[1].Call("GET early"), Is.EqualTo("1"), cell);

            if (RowOf(path) is not ("snapshot" or "log segment"))
                Assert.That(Cluster[1].Call("GET order"), Is.EqualTo(Value), cell);

            AssertServesAndGrows(cell);
        }

        Assert.That(refused, Is.SupersetOf((string[])["raft.meta", "raft.lease", "snapshot", "log segment"]));
    }

    [Test]
    public void LossOfTheWholeLog_IsRefused([Values(Victim.Voter, Victim.Alone)] Victim victim)
    {
        string? refusal = Play(Prepare(victim, isKilled: true), "no log", static disk =>
            disk.Paths.Where(path => RowOf(path) == "log segment").ToList().ForEach(path => disk.Put(path, null)));

        Assert.That(refusal, Does.Contain("is missing").And.Contain("Keep the files").And.Contain("recover"));
    }

    [Test]
    [Category("Long")]
    public void LossInAGeneratedSchedule_BreaksNoRule([Values] FileFault fault, [Range(0, 2)] int part)
    {
        ServerSchedule schedule = ServerScheduleGenerator.Generate(ScheduleShape.Of((3 * (int)fault) + part) with
        {
            Features = Features.None,
            Episodes = [Episode.Restart],
            TrafficPercent = 30,
            DamagesDisks = true,
        });
        IEnumerable<ServerStep> steps = schedule.Steps.Select(
            step => step.Verb == "lose-file" ? ServerStep.Parse($"lose-file f1 {fault} {step.Words[2]}") : step);

        Assert.That(GeneratedRun.Run(schedule with { Steps = [.. steps] }).Failure, Is.Null);
    }

    private static string RowOf(string path) => StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path));

    private static bool IsScratch(string path) =>
        StoredFile.NamesIn(StoredFile.OfNode, Durability.Scratch).Contains(RowOf(path));

    private static IEnumerable<(string Cell, string Path, byte[]? Left)> CellsOf(Scene scene) =>
        from row in StoredFile.OfNode
        from file in scene.Disks[scene.VictimId - 1]
        where RowOf(file.Key) == row.Name
        from fault in Enum.GetValues<FileFault>()
        let at = file.Value.AsSpan().TrimEnd((byte)0).Length * 3 / 4
        let left = fault.Apply(
            file.Value, at, scene.Older.GetValueOrDefault(file.Key), scene.Disks[^1].GetValueOrDefault(file.Key))
        where left is null || !left.SequenceEqual(file.Value)
        select ($"{fault} {Path.GetFileName(file.Key)}", file.Key, left);

    private void StartRecovered(string from, string to)
    {
        Stop();
        Cluster = new SimulatedCluster(new ClusterSettings());
        foreach (string file in Directory.GetFiles(from))
            Cluster[1].Disk.Put(Path.Combine(to, Path.GetFileName(file)), File.ReadAllBytes(file));

        Cluster[1].Start();
        Cluster.RunUntil(() => Cluster[1].IsLeader);
    }

    private void AssertServesAndGrows(string cell)
    {
        string before = Cluster[1].Call("MGET early order");
        Assert.That(Cluster[1].Call("RAFT.ONCE token INCR new"), Is.EqualTo("1"), cell);
        Assert.That(Cluster[1].Call("LPUSH new x"), Does.StartWith("-WRONGTYPE"), cell);
        Assert.That(Cluster[1].Call("SET timer 1 PX 100"), Is.EqualTo("OK"), cell);
        Cluster[1].Restart(CrashKind.Lost);
        Cluster.Form();
        Cluster.RunFor(200);
        Assert.That(Cluster[3].Call("RAFT.ONCE token INCR new"), Is.EqualTo("1"), cell);
        Assert.That(Cluster[2].Call("EXISTS new timer"), Is.EqualTo("1"), cell);
        Assert.That(Cluster[3].Call("MGET early order"), Is.EqualTo(before), cell);
    }

    private Scene Prepare(Victim victim, bool isKilled)
    {
        bool isAlone = victim == Victim.Alone;
        Cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = isAlone ? 1 : 3, Options = "--raft.quorum-reads lease" });
        SimulatedNode node = Cluster[isAlone ? 1 : 2];
        if (victim == Victim.Learner)
            Assert.That(Cluster[1].Call("RAFT.NODE ROLE 2 LEARNER"), Is.EqualTo("OK"));

        node.Compact();
        Dictionary<string, byte[]> older = node.Disk.Contents();
        node.Call("SET early 1");
        node.Compact();
        if (victim == Victim.Voter)
            Cluster[3].Crash();

        string padding = new('x', 10_000); // half a segment and more
        node.Call($"SET padding {padding}");
        Assert.That(node.Call($"MSET padding {padding} order {Value}"), Is.EqualTo("OK"));
        foreach (SimulatedNode other in Cluster.Nodes.Except([node]))
            other.Crash();

        if (isKilled)
            node.Crash();
        else
            node.Stop();

        Cluster.RunUntil(() => node.Process is null);
        return new Scene(Cluster.Settings, node.Id, [.. Cluster.Nodes.Select(one => one.Disk.Contents())], older);
    }

    /// <summary>Returns the node's refusal, if any.</summary>
    private string? Play(Scene scene, string cell, Action<FaultyDisk> damage)
    {
        Stop();
        Cluster = new SimulatedCluster(scene.Settings);
        foreach (SimulatedNode one in Cluster.Nodes)
        {
            foreach ((string path, byte[] content) in scene.Disks[one.Id - 1])
                one.Disk.Put(path, content);
        }

        SimulatedNode node = Cluster[scene.VictimId];
        damage(node.Disk);
        Dictionary<string, byte[]> before = node.Disk.Contents();
        node.MayFailOnDisk = true;
        node.Start();
        Cluster.Nodes[^1].Start();
        Cluster.RunFor(5 * scene.Settings.ElectionTimeout);
        if (node.StorageFailure is { } refusal)
        {
            Assert.That(Runtime.NodeProcess.ExitCodeOf(refusal), Is.EqualTo(ExitCode.DataDamaged), cell);
            Assert.That(node.Disk.ChangedSince(before).Where(path => !IsScratch(path)), Is.Empty, cell);
            if (Cluster.Nodes.Count == 1)
                return refusal.Message;
        }

        Cluster[1].Start();
        Cluster.Converge();
        foreach (SimulatedNode running in Cluster.Nodes.Where(one => one.IsUp))
            Assert.That(running.Call("MGET early order"), Does.Contain("1").And.Contain(Value), cell);

        return node.StorageFailure?.Message;
    }

    private sealed record Scene(
        ClusterSettings Settings, int VictimId, Dictionary<string, byte[]>[] Disks, Dictionary<string, byte[]> Older);
}
