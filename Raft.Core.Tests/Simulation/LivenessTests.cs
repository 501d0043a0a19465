using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// Schedules on which the liveness checker was too strict, and whose traces are too long for a scenario.
/// </summary>
public sealed class LivenessTests
{
    [Test]
    public void LivenessBoundAllowsANewMemberToCatchUpOneEntryAtATime()
    {
        Schedule schedule = Schedule.Parse("""
            cluster seed=1 voters=1 spares=1 maxappendentries=1 maxappendsinflight=1
            start
            run 300
            propose 1 2500
            run 100
            settle
            """);
        Assert.That(schedule.Run().Failure, Is.Null);
    }
}
