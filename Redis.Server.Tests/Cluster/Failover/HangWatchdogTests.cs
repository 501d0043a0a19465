using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Runtime;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

internal sealed class HangWatchdogTests
{
    [TestCase(10, 50)]
    [TestCase(100, 190)]
    public void BlocksThatEndInTime_DoNotAddUp(int stopSeconds, int blockedSeconds)
    {
        using HangWatchdog watchdog = new();
        for (int ticks = 1; ticks <= 3; ticks++)
        {
            for (TimeSpan blocked = default; blocked.TotalSeconds < blockedSeconds; blocked += HangWatchdog.Interval)
                Assert.That(watchdog.Check(ticks, blocked, TimeSpan.FromSeconds(stopSeconds)), Is.Null);
        }
    }

    [Test]
    [LongInGate]
    public void AStopOnAHungDisk_IsReported_SoThatClientsCanBeDisconnected()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using HangWatchdog watchdog = new();
        SimulatedNode node = cluster[2];
        using SimulatedClient client = node.Connect();
        ServerOptions options = CommandLine.Parse(ModuleList.All, [], TextReader.Null);
        node.Post(() => watchdog.Start(node.Server, options, _ => node.Server.Disconnect()));
        node.SyncTime = Timeout.InfiniteTimeSpan;
        cluster[1].Call("SET k v");
        watchdog.OnStopping();

        cluster.RunFor(5000);
        Assert.That(client.IsClosed, Is.False);

        cluster.RunUntil(() => client.IsClosed, TimeSpan.FromSeconds(15));
    }
}
