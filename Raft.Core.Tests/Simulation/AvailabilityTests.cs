using System.Globalization;
using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// An operator issues a command while clients write continuously and all voters are up. Writes must continue, or pause
/// for less than an election timeout. Node 1 leads three voters; node 4 is not yet a member.
/// </summary>
public sealed class AvailabilityTests
{
    private const int Seeds = 40;

    private const int ElectionTimeout = 100;

    /// <summary>A little more than two round trips and two syncs.</summary>
    private const int Bound = ElectionTimeout / 2;

    [TestCase("transfer 1 2")]
    [TestCase("transfer 1 0", "run 3", "transfer leader 0")]
    [TestCase("transfer 1 2", "run 1", "transfer 1 3")]
    [TestCase("crash 3 0", "run 150", "transfer 1 3")]
    [TestCase("crash 3 0", "run 5", "disconnect 1 3", "transfer 1 3")]
    [TestCase("transfer 1 3", "run 1", "crash 3 0", "run 1", "disconnect 1 3", "disconnect 2 3")]
    [TestCase("remove 1 1")]
    [TestCase("remove 1 2")]
    [TestCase("crash 3 0", "run 30", "remove 1 3")]
    [TestCase("demote 1 1")]
    [TestCase("demote 1 2", "run 20", "promote 1 2")]
    [TestCase("demote 1 3", "run 20", "crash 3 0", "run 20", "remove 1 2", "run 20", "promote 1 3")]
    [TestCase("add 1 4")]
    [TestCase("remove 1 2", "run 20", "remove 1 3", "run 20", "crash 4 0", "add 1 4")]
    [TestCase("snapshot all", "run 10", "send 1 2", "send 1 3")]
    [TestCase("stalled 1")]
    [TestCase("stall 1 500", "run 5", "stalled 1")]
    [TestCase("disconnect 2 1", "disconnect 3 1")]
    [Category("Long")]
    public void WritesContinueDuringAnOperatorCommand(params string[] steps) =>
        Assert.That(LongestPause(steps), Is.LessThanOrEqualTo(Bound), "milliseconds without a write");

    /// <summary>The node that the operator chose may lack entries and lose the election.</summary>
    [Test]
    public void ForcedCampaignPausesWritesForLessThanAnElectionTimeout() =>
        Assert.That(LongestPause(["campaign 2"]), Is.LessThan(ElectionTimeout), "milliseconds without a write");

    private static int LongestPause(string[] steps) =>
        Enumerable.Range(0, Seeds).Max(seed => LongestPause(seed, steps));

    private static int LongestPause(int seed, string[] steps)
    {
        SimulatedCluster cluster = new(new SimulationSettings
        {
            Seed = seed,
            Voters = 3,
            Spares = 1,
            ElectionTimeout = ElectionTimeout,
            MaxDelay = 3,
            MaxSync = 3,
            Writes = 1000,
        });
        cluster.StartAll();
        ScheduleStep.Parse("campaign 1").Execute(cluster);
        cluster.Run(60);
        Assert.That(cluster.Leader?.Id, Is.EqualTo(1));
        int longest = 0;
        int pause = 0;
        foreach (string step in steps.Append($"run {4 * ElectionTimeout}"))
        {
            ScheduleStep parsed = ScheduleStep.Parse(step);
            if (parsed.Verb != "run")
            {
                parsed.Execute(cluster);
                continue;
            }

            for (int i = int.Parse(parsed.Words[0], CultureInfo.InvariantCulture); i > 0; i--)
            {
                long before = cluster.Checks.Reads.Acknowledged;
                cluster.Run(1);
                pause = cluster.Checks.Reads.Acknowledged > before ? 0 : pause + 1;
                longest = Math.Max(longest, pause);
            }
        }

        return longest;
    }
}
