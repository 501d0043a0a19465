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
        foreach (string path in StoredFile.OfNode.SelectMany(row => files.Keys.Where(path => RowOf(path) == row.Name)))
        {
            byte[] intact = files[path];
            int at = intact.AsSpan().TrimEnd((byte)0).Length * 3 / 4;
            foreach (FileFault fault in Enum.GetValues<FileFault>())
            {
                byte[]? left = fault.Apply(
                    intact, at, scene.Older.GetValueOrDefault(path), scene.Disks[^1].GetValueOrDefault(path));
                if (left is null || !left.SequenceEqual(intact))
                    Play(scene, $"{fault} {Path.GetFileName(path)}", disk => disk.Put(path, left));
            }
        }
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
