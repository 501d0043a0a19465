using NUnit.Framework;
using Redis.Server.Protocol;
using Redis.Server.Tools;
using TemporaryDirectory = Raft.Core.Tests.Harness.TemporaryDirectory;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>
/// Real processes stay level as they age, also in what the simulator cannot see: native memory, handles and threads.
/// The Endurance benchmark runs the same load for an hour.
/// </summary>
[Category("Long")]
[NonParallelizable]
internal sealed class AgeingTests
{
    [Test]
    [Category("Nightly")]
    public void AfterWarmingUp_HeapResidentMemoryHandlesAndThreadsStayLevel()
    {
        const int warmUpRounds = 4, rounds = 10;
        using TemporaryDirectory backups = new();
        WithCluster(3, AgeingLoad.Options(backups.Path), nodes =>
        {
            using AgeingLoad load = new(nodes);
            List<ProcessVitals> warm = Age(warmUpRounds), old = Age(rounds);
            Assert.That(old.Zip(warm).SelectMany(node => node.First.FindGrowthSince(node.Second)), Is.Empty);
            Assert.That(Directory.GetFiles(backups.Path).Select(Path.GetExtension),
                Does.Contain(".tar").And.Contain(".log"));

            List<ProcessVitals> Age(int count)
            {
                for (int round = 0; round < count; round++)
                    load.RunRound();

                List<ProcessVitals> vitals = [.. nodes.Select(ProcessVitals.Of)];
                TestContext.Out.WriteLine(string.Join("; ", vitals));
                return vitals;
            }
        });
    }

    /// <summary>No collection is forced here, because its finalizers would hide what a connection has left.</summary>
    [Test]
    [Platform("Linux")]
    [Category("Nightly")]
    public void FinishedTlsConnections_LeaveNoNativeMemory() => WithCluster(1, [], nodes =>
    {
        long before = MeasureNativeAfter(300), after = MeasureNativeAfter(3000);
        TestContext.Out.WriteLine($"{before} to {after}");
        Assert.That(after - before, Is.LessThan(16 << 20));

        long MeasureNativeAfter(int connections)
        {
            for (int i = 0; i < connections; i++)
            {
                using RespClient visitor = nodes[0].Connect(AgeingLoad.Timeout);
                Assert.That(visitor.Call("PING").Text, Is.EqualTo("PONG"));
            }

            return ResidentPeak.Measure(nodes[0].ProcessId);
        }
    });

    private static void WithCluster(int count, string[] options, Action<IReadOnlyList<LocalNode>> test)
    {
        using TemporaryDirectory directory = new();
        using TestAuthority authority = new("ageing");
        LocalClusterPlan plan = new LocalClusterPlan(count, FreePorts.Next(count), directory.Path,
            [.. options, .. authority.ServerOptions("node"), .. TestCluster.Steady], "").Resolve(ModuleList.All);
        plan = plan with { Program = [ServerProcess.Program] };
        plan.Prepare();
        using NodeGroup group = new(plan, TextWriter.Null, CancellationToken.None);
        try
        {
            group.Start();
            group.Form();
            test(group.Nodes);
        }
        finally
        {
            group.Stop();
        }
    }
}
