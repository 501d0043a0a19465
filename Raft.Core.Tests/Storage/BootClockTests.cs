using System.Globalization;
using NUnit.Framework;

namespace Raft.Core.Tests.Storage;

internal sealed class BootClockTests
{
    /// <summary>
    /// The kernel's uptime counts sleep. Where the machine never slept, <c>unshare --time --boottime 1000000</c> shows
    /// the difference.
    /// </summary>
    [Test]
    [Platform("Linux")]
    public void TheClock_CountsTheTimeThatTheMachineSlept()
    {
        double uptime = double.Parse(File.ReadAllText("/proc/uptime").Split(' ')[0], CultureInfo.InvariantCulture);
        Assert.That(BootClock.Now.TotalSeconds, Is.EqualTo(uptime).Within(1));
    }
}
