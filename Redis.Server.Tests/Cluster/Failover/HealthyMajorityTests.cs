using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>Two nodes serve their clients, whatever the third does for longer than every timeout.</summary>
public sealed class HealthyMajorityTests
{
    private const string RefusalDuringFault = "slow-disk 3 1\nconfig 2 raft.log-disable-apply yes";
    private const string EndOfRefusal = "config 2 raft.log-disable-apply no\nheal";

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AMinority_CostsTheOthersNoRequest([Values(1, 3)] int node, [Values("shrink # 400000", "pause #",
        "stall-apply #", "isolate #", "slow-disk # 5000", "skew # 8000",
        "misconfigure # --raft.cluster-user nobody --raft.cluster-password wrong")] string fault) =>
        AssertServed(Run(fault.Replace("#", $"{node}", StringComparison.Ordinal), node));

    [Test]
    public void InAGroupOfAnEarlierVersion_AMinorityCostsNoRequest([Values(1, 3)] int node) =>
        AssertServed(Run($"pause {node}", node, Features.Upgrade));

    [Test]
    public void AFollowerWithAFullDisk_CostsTheOthersNoRequest() => AssertServed(Run("fill-disk 3 200000", 3));

    /// <summary>The checkers do not take these steps for faults, so they see a healthy node that refuses.</summary>
    [TestCase("config 2 raft.log-disable-apply yes", "config 2 raft.log-disable-apply no")]
    [TestCase("inspect 2 CONFIG SET maxmemory 1", "heal")]
    public void ARefusalWithoutAFault_BreaksTheRule(string step, string undo) =>
        Assert.That(VerdictOf(Run(step, minority: 3, undo: undo)), Is.EqualTo(("not served", false)));

    [Test]
    public void DuringAFault_ThatRefusalIsOnlyLateness() =>
        Assert.That(VerdictOf(Run(RefusalDuringFault, minority: 3, undo: EndOfRefusal)),
            Is.EqualTo(("not served", true)));

    [Test]
    public void AScheduleWithLateness_IsStillCheckedForSafety()
    {
        RunResult result = Run(RefusalDuringFault, minority: 3,
            undo: $"{EndOfRefusal}\nrun 1000000\ninspect 3 RAFT.DEBUG EXEC SET only here");

        Assert.That(result.IsOnlyLate, Is.False);
        Assert.That(result.Failure?.Rule, Is.AnyOf("replicas differ", "digests"));
    }

    [Test]
    public void OutOfMemory_BreaksTheRule_WithLittleDataAndAfterTheLimitIsRestored([Values] bool wasLowered)
    {
        string before = wasLowered ? "config 1 maxmemory 1\nrun 100000\nconfig 1 maxmemory 0\nrun 1000000\n" : "";
        RunResult result = Run($"{before}inspect 2 CONFIG SET maxmemory 1", minority: 3,
            wasLowered ? Features.None : Features.LittleMemory);

        Assert.That(result.Failure?.Message, Does.Contain("although a majority has the memory"));
    }

    private static (string?, bool) VerdictOf(RunResult result) => (result.Failure?.Rule, result.IsOnlyLate);

    private static void AssertServed(RunResult result) =>
        Assert.That(result, Is.EqualTo(result with { Failure = null, Unserved = 0 }));

    private static RunResult Run(string fault, int minority, Features features = Features.None, string undo = "heal")
    {
        List<string> steps =
            [$"seed 2 {features}", "connect g0 2", $"connect g1 {4 - minority}", "connect s1 2", fault];
        for (int i = 0; i < 6; i++)
        {
            steps.AddRange($"send g{i % 2}\tSETRANGE k{i} 40000 v\tSTRLEN k{i}\tPUBLISH news m{i}\tBLPOP jobs:{i} 0",
                "run 200000", $"send g{1 - (i % 2)}\tRPUSH jobs:{i} job{i}", "run 200000");
        }

        Assert.That(GeneratedRun.SettingsOf(2).Nodes, Is.EqualTo(3));
        return GeneratedRun.Run(ServerSchedule.Parse(string.Join('\n', [.. steps, undo])));
    }
}
