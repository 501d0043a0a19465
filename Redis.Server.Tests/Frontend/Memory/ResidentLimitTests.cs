using NUnit.Framework;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Frontend.Memory;

/// <summary>A process in a container of 256 MB, of which the kernel needs a little over 13.</summary>
internal sealed class ResidentLimitTests
{
    [TestCase(200, 25, 5, 0, true)]
    [TestCase(200, 26, 5, 1, true)]
    [TestCase(150, 80, 40, 1, true)]
    [TestCase(150, 90, 0, 1, true)]
    [TestCase(200, 30, 42, 1, true)]
    [TestCase(200, 30, 43, 1, false)]
    public void Garbage_GivesWayOnlyNearTheLimit(int live, int garbage, long wanted, int releases, bool fits)
    {
        Process process = new() { Live = live, Garbage = garbage };
        Assert.That((process.Limit.MakeSpaceFor(wanted << 20), process.Releases), Is.EqualTo((fits, releases)));
    }

    [TestCase(240, 20)]
    [TestCase(600, 2)]
    public void AProcessThatCannotShrink_IsNotStoppedAtEveryCheck(int live, int releases)
    {
        Process process = new() { Live = live };
        for (int megabyte = 0; megabyte < 100; megabyte++, process.Garbage++)
            Assert.That(process.Limit.MakeSpaceFor(0));

        Assert.That(process.Releases, Is.EqualTo(releases));
    }

    [Test]
    public void AProcessThatHasShrunk_IsWatchedAsBefore()
    {
        Process process = new() { Live = 600 };
        process.Limit.MakeSpaceFor(0);
        process.Live = 100;
        process.Limit.MakeSpaceFor(0);

        process.Garbage = 140;
        process.Limit.MakeSpaceFor(0);

        Assert.That(process.Garbage, Is.Zero);
    }

    /// <summary>Its sizes are in megabytes.</summary>
    private sealed class Process
    {
        public Process() => Limit = new ResidentLimit(
            256 << 20, () => (long)(Live + Garbage) << 20, () => (Garbage, Releases) = (0, Releases + 1));

        public ResidentLimit Limit { get; }

        public int Live { get; set; }

        public int Garbage { get; set; }

        public int Releases { get; private set; }
    }
}
