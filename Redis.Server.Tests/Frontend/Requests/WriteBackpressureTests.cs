using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

internal sealed class WriteBackpressureTests
{
    private const long Megabyte = 1L << 20;

    [Test]
    public void Backpressure_StartsAtTheLimit_AndEndsAtHalfOfIt()
    {
        WriteBackpressure bound = new(() => TimeSpan.FromSeconds(10), new SteppedTime());
        bound.Update(256 * Megabyte);
        Assert.That((bound.WaitForCapacityAsync().IsCompleted, bound.HoldCount), Is.EqualTo((true, 0)));
        bound.Update(256 * Megabyte + 1);
        Task room = bound.WaitForCapacityAsync();
        Assert.That((room.IsCompleted, bound.HoldCount), Is.EqualTo((false, 1)));
        bound.Update(128 * Megabyte + 1);
        Assert.That(room.IsCompleted, Is.False, "or they would come and go all the time");
        bound.Update(128 * Megabyte);
        Assert.That((room.IsCompleted, bound.WaitForCapacityAsync().IsCompleted), Is.EqualTo((true, true)));
        bound.Update(300 * Megabyte);
        Assert.That((bound.WaitForCapacityAsync().IsCompleted, bound.HoldCount), Is.EqualTo((false, 2)));
        bound.Update(0);
        Assert.That(bound.WaitForCapacityAsync().IsCompleted, "also when the server is taken out of service");
    }

    [Test]
    public void ABacklogThatDoesNotShrink_HoldsClientsBackOnlyUntilTheTimeout()
    {
        SteppedTime time = new();
        WriteBackpressure bound = new(() => TimeSpan.FromSeconds(10), time);
        bound.Update(300 * Megabyte);
        Task room = bound.WaitForCapacityAsync();

        time.Seconds = 9;
        bound.Update(290 * Megabyte);
        time.Seconds = 18;
        bound.Update(290 * Megabyte);
        Assert.That((room.IsCompleted, bound.IsOverdue), Is.EqualTo((false, false)), "it shrank nine seconds ago");

        time.Seconds = 20;
        bound.Update(290 * Megabyte);
        Assert.That((room.IsCompleted, bound.WaitForCapacityAsync().IsCompleted, bound.IsOverdue),
            Is.EqualTo((true, true, true)));

        bound.Update(100 * Megabyte);
        Assert.That(bound.IsOverdue, Is.False);
    }

    private sealed class SteppedTime : TimeProvider
    {
        public long Seconds { get; set; }

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Seconds;
    }
}
