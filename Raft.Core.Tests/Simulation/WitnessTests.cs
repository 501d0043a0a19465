using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// Two data nodes and a witness under steady writes. If any one is lost with its disk at any moment, the others
/// continue. The checkers verify that no acknowledged write is lost.
/// </summary>
public sealed class WitnessTests
{
    private const int Seeds = 150;

    private const int ElectionTimeout = 100;

    [TestCase(1, Description = "the leader")]
    [TestCase(2, Description = "the other one that has the data")]
    [TestCase(3, Description = "the witness")]
    [LongInGate(DefaultCases = 1)]
    public void ClusterSurvivesTheLossOfAnyOneNode(int lost)
    {
        for (int seed = 0; seed < Seeds; seed++)
        {
            SimulatedCluster cluster = Begin(seed, keptEntries: 10);
            cluster.Run(30 + (seed % 40));
            cluster.Find(lost)!.Wipe();
            if (seed % 2 == 0)
            {
                foreach (SimulatedNode node in cluster.Nodes.Where(n => n.Id != lost))
                    node.Disconnect(lost);
            }

            cluster.Run(8 * ElectionTimeout);
            long before = cluster.Checks.Reads.Acknowledged;
            cluster.Run(ElectionTimeout);
            Assert.That(cluster.Checks.Reads.Acknowledged, Is.GreaterThan(before), $"seed {seed}: nothing is written");
        }
    }

    [Test]
    public void NodeThatRestartedAndCaughtUpCanTakeOver()
    {
        for (int seed = 0; seed < Seeds; seed++)
        {
            SimulatedCluster cluster = Begin(seed, keptEntries: 10_000);
            cluster.Find(2)!.Crash(seed % 3);
            cluster.Run(3 * ElectionTimeout);
            cluster.Find(2)!.Start();
            cluster.Run((3 * ElectionTimeout) + (seed % 40));
            cluster.Find(1)!.Wipe();
            cluster.Run(8 * ElectionTimeout);
            Assert.That(cluster.Leader?.Id, Is.EqualTo(2), $"seed {seed}");
            long before = cluster.Checks.Reads.Acknowledged;
            cluster.Run(ElectionTimeout);
            Assert.That(cluster.Checks.Reads.Acknowledged, Is.GreaterThan(before), $"seed {seed}: nothing is written");
        }
    }

    private static SimulatedCluster Begin(int seed, int keptEntries)
    {
        SimulatedCluster cluster = new(new SimulationSettings
        {
            Seed = seed,
            Voters = 3,
            Witnesses = 1,
            ElectionTimeout = ElectionTimeout,
            MaxDelay = 5,
            MaxSync = 5,
            SlowChance = 20,
            SlowDelay = 30,
            Writes = 500,
            SnapshotEvery = seed % 3 == 0 ? 20 : 0,
            KeptEntries = keptEntries,
        });
        cluster.StartAll();
        ScheduleStep.Parse("campaign 1").Execute(cluster);
        cluster.Run(100);
        return cluster;
    }
}
