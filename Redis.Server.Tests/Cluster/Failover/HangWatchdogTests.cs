using NUnit.Framework;
using Redis.Server.Runtime;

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
}
