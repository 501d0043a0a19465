using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Keys that move between groups whose cluster times differ.</summary>
[TestFixture]
internal sealed class TimeShiftTests
{
    private const long Day = 86_400_000;

    [TestCase(1000, 1001, 1002, ExpectedResult = 0)]
    [TestCase(1000, 8000, 9000, ExpectedResult = 0, Description = "a slow reply")]
    [TestCase(1000, 1200, 1002, ExpectedResult = 0)]
    [TestCase(1000, 5001, 1002, ExpectedResult = 4001)]
    [TestCase(5000, 1001, 5002, ExpectedResult = -3999)]
    public long OnlyADifferenceThatLatencyCannotExplain_Counts(long sent, long theirs, long received) =>
        TimeShift.Measure(sent, theirs, received).Milliseconds;

    [TestCase(-1, Day, ExpectedResult = -1)]
    [TestCase(long.MaxValue - 1, Day, ExpectedResult = long.MaxValue)]
    [TestCase(5, -Day, ExpectedResult = 1)]
    public long ShiftedTimes_StayInRange(long time, long shift) => new TimeShift(shift).Apply(time);

    /// <summary>ASKING before that header would also make an entry that the other group cannot read.</summary>
    [Test]
    public void AResumedWait_IsRedirectedWithoutItsDeadline()
    {
        byte[] command = TestClient.Encode(new Request("BLPOP", "list", "5"));
        byte[] resumed = [EntryPayload.Resumed, .. BitConverter.GetBytes(Day), .. command];
        Envelope redirected = new(new RequestHeaders { IsAsking = true }.Wrap(Envelope.WithoutLogHeaders(resumed)));
        Assert.That((redirected.IsAsking, redirected.ResumedDeadline), Is.EqualTo((true, 0L)));
        Assert.That(redirected.Request.ToArray(), Is.EqualTo(command));
    }

    [Test]
    public void KeysAndFields_KeepTheirTimeToLive([Values(Day, -Day)] long ahead)
    {
        SlotRange all = new(0, KeySlot.Count - 1, SlotRole.Stable, 0);
        using SimulatedGroup source = new(new string('a', 32), all) { Clock = 2 * Day };
        using SimulatedGroup target = new(new string('b', 32), all with { Role = SlotRole.Importing })
        {
            Clock = (2 * Day) + ahead,
        };
        source.Run(isAsking: false, "SET", "{a}lock", "mine", "EX", "3600");
        source.Run(isAsking: false, "HSET", "{a}hash", "brief", "1", "lasting", "2");
        source.Run(isAsking: false, "HEXPIRE", "{a}hash", "60", "FIELDS", "1", "brief");

        Assert.That(target.Import(ImportRequest.Build(source.State, source.Keyspace, source.Last,
            ["{a}lock"u8.ToArray(), "{a}hash"u8.ToArray()], new TimeShift(ahead))), Is.Empty);
        foreach (SimulatedGroup group in new[] { source, target })
        {
            Assert.That(group.Run(isAsking: true, "TTL", "{a}lock"), Is.EqualTo(":3600"));
            Assert.That(group.Run(isAsking: true, "TTL", "{a}hash"), Is.EqualTo(":-1"));
            Assert.That(group.Run(isAsking: true, "HTTL", "{a}hash", "FIELDS", "2", "brief", "lasting"),
                Is.EqualTo("[:60, :-1]"));
        }
    }
}
