using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>The cost of an idle cluster, and how quickly it serves clients again.</summary>
public sealed class QuietTests
{
    /// <summary>500 heartbeat intervals.</summary>
    private const int IdleHeartbeat = 10_000;

    [Test]
    public void AHundredIdleGroupsCostAsMuchAsOne()
    {
        (int messages, int ticks) = CostOfIdling(new SimulationSettings());
        (int quietMessages, int quietTicks) = CostOfIdling(
            new SimulationSettings { IdleHeartbeat = IdleHeartbeat, LazyTicks = 1 });
        Assert.That(100 * quietMessages, Is.InRange(1, messages), "messages");
        Assert.That(100 * quietTicks, Is.InRange(1, ticks), "looks at the clock");
    }

    [Test]
    public void QuietClusterAnswersItsNextClientAtOnce()
    {
        SimulatedCluster cluster = Begin(new SimulationSettings { IdleHeartbeat = IdleHeartbeat, LazyTicks = 1 }, null);
        cluster.Run(IdleHeartbeat / 2);
        long before = cluster.Checks.Reads.Acknowledged;
        cluster.Clients.Propose(cluster.Leader!);
        cluster.Run(10);
        Assert.That(cluster.Checks.Reads.Acknowledged, Is.GreaterThan(before));
    }

    private static (int Messages, int Ticks) CostOfIdling(SimulationSettings settings)
    {
        Counter counter = new();
        SimulatedCluster cluster = Begin(settings, counter);
        int messages = counter.Messages;
        int ticks = cluster.Nodes.Sum(node => node.Ticks);
        cluster.Run(5 * IdleHeartbeat);
        Assert.That(cluster.Leader?.Server!.Term, Is.EqualTo(2), "the first leader stays");
        return (counter.Messages - messages, cluster.Nodes.Sum(node => node.Ticks) - ticks);
    }

    private static SimulatedCluster Begin(SimulationSettings settings, ITrace? trace)
    {
        SimulatedCluster cluster = new(settings, trace);
        cluster.StartAll();
        ScheduleStep.Parse("campaign 1").Execute(cluster);
        cluster.Run(300);
        return cluster;
    }

    private sealed class Counter : ITrace
    {
        public int Messages { get; private set; }

        public void Begin(SimulatedCluster cluster)
        {
        }

        public void Sent(Envelope envelope) => Messages++;

        public void Delivered(Envelope envelope)
        {
        }

        public void Note(int node, string what)
        {
        }
    }
}
