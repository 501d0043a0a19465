using NUnit.Framework;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Modules.Monitoring;

namespace Redis.Server.Tests.Modules.Monitoring.Page;

/// <summary>The one-hour activity history that each node keeps.</summary>
[TestFixture]
internal sealed class ActivityHistoryTests
{
    private const long Step = ActivityHistory.StepLength;

    [Test]
    public void EachInterval_HasItsRequestsAndLatencies()
    {
        ReplyLatencySampler times = new();
        ActivityHistory history = new(times);
        history.Sample(1000, 500);
        for (int i = 1; i <= 100; i++)
            times.Add(i * 10);
        history.Sample(1000 + (Step / 2), 900);
        Assert.That(history.Latest, Is.Empty, "the step is not over");
        history.Sample(1000 + Step, 500 + 3000);
        Assert.That(history.Latest, Is.EqualTo(new[] { new Activity(200, 500, 990) }));

        history.Sample(1000 + (2 * Step), 30); // CONFIG RESETSTAT, and no request was measured
        Assert.That(history.Latest[^1], Is.EqualTo(new Activity(2, 0, 0)));
    }

    [Test]
    public void AnHourIsKept_EvenIfTheProcessWasPaused()
    {
        ActivityHistory history = new(new ReplyLatencySampler());
        for (int i = 0; i <= 300; i++)
            history.Sample(i * Step, i * 15L * i);
        Assert.That(history.Latest, Has.Count.EqualTo(ActivityHistory.Steps));
        Assert.That(history.Latest[^1].Requests, Is.EqualTo(599));
        Assert.That(history.Latest[0].Requests, Is.EqualTo(121));

        history.Sample(310 * Step, (300L * 300 * 15) + 150);
        Assert.That(history.Latest.Skip(230).Select(step => step.Requests),
            Is.EqualTo(new double[] { 0, 0, 0, 0, 0, 0, 0, 0, 0, 10 }));
        history.Sample(10_000 * Step, 0);
        Assert.That(history.Latest.Select(step => step.Requests), Is.All.EqualTo(0));
    }

    [Test]
    public void OnlyTheLatestTimesCount()
    {
        ReplyLatencySampler times = new();
        Assert.That(times.Percentiles(), Is.EqualTo((0L, 0L)));
        times.RequestSample();
        Assert.That(times.IsDue, Is.True);
        times.End(times.Begin());
        Assert.That(times.IsDue, Is.False);
        for (int i = 0; i < ReplyLatencySampler.Capacity; i++)
            times.Add(7);
        Assert.That(times.Percentiles(), Is.EqualTo((7L, 7L)));
    }
}
