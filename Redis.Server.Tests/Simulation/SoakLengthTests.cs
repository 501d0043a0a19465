using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

internal sealed class SoakLengthTests
{
    [TestCase("60,100", 600, 99, false)]
    [TestCase("60,100", 59, 1000, false)]
    [TestCase("60,100", 60, 100, true)]
    [TestCase("0", 1, 0, false)]
    [TestCase("0", 1, 1, true)]
    public void ASoak_EndsOnlyWithBothItsTimeAndItsSeeds(string length, int seconds, int seeds, bool isOver) =>
        Assert.That(SoakLength.Parse(length).IsOver(TimeSpan.FromSeconds(seconds), seeds), Is.EqualTo(isOver));
}
