using System.Globalization;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>A simulation begins on 15 January 2027 at 08:00 UTC.</summary>
internal sealed class ScheduleTests
{
    private static readonly RaftQueue<DateTimeOffset> Ticks = new("ticks");

    private readonly List<DateTimeOffset> _seen = [];

    private IEnumerable<int> Seconds => _seen.Select(time => (int)(time - SimulatedTime.Start).TotalSeconds);

    [SetUp]
    public void Forget() => _seen.Clear();

    [Test]
    public void EachOccurrence_GivesOneJobOnTime_WhateverTheFollowersClocksSay()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        cluster[2].ClockSkew = TimeSpan.FromHours(1);
        cluster[3].ClockSkew = TimeSpan.FromHours(-1);
        RunUntilSecond(cluster, 4);

        cluster.Nodes.ToList().ForEach(node => Run(node, "*/5 * * * * *"));
        RunUntilSecond(cluster, 15.1);

        Assert.That(Seconds, Is.EqualTo([5, 10, 15]));
    }

    [Test]
    public void ALongOutage_GivesEachMissedOccurrenceItsJob([Values("* * * * *", "0-59 * * * *")] string afterwards)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        Run(cluster[1], "* * * * *");
        cluster.RunFor(100);

        RestartAt(cluster[1], SimulatedTime.Start + TimeSpan.FromMinutes(300));
        Run(cluster[1], afterwards);
        cluster.RunFor(5000);

        Assert.That(Seconds, Is.EqualTo(Enumerable.Range(1, 300).Select(minute => 60 * minute)));
    }

    [Test]
    public void ANewExpression_HoldsFromItsStart_AndSharesNoOccurrenceWithTheOldBuild()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        RunUntilSecond(cluster, 4);
        Run(cluster[2], "*/6 * * * * *");
        RunUntilSecond(cluster, 11);

        Run(cluster[3], "*/4 * * * * *");
        RunUntilSecond(cluster, 25);
        cluster[2].Crash();
        RunUntilSecond(cluster, 33);

        Assert.That(Seconds, Is.EqualTo([6, 12, 16, 18, 20, 24, 28, 32]));
        Assert.That(cluster[1].Store.Engine.Snapshot.Count("schedules\0next"), Is.EqualTo(1));
    }

    /// <summary>The first day has no 02:30, and the second has two.</summary>
    [TestCase("2027-03-27", "03-27 02:30+01", "03-28 03:00+02", "03-29 02:30+02")]
    [TestCase("2027-10-30", "10-30 02:30+02", "10-31 02:30+02", "11-01 02:30+01")]
    public void ADailySchedule_GivesOneJob_WhenTheClocksChange(string firstDay, params string[] expected)
    {
        TimeZoneInfo zone = TimeZoneInfo.CreateCustomTimeZone("Central", TimeSpan.FromHours(1), "", "", "",
        [
            TimeZoneInfo.AdjustmentRule.CreateAdjustmentRule(
                new DateTime(2000, 1, 1), new DateTime(2100, 1, 1), TimeSpan.FromHours(1), LastSunday(3, hour: 2),
                LastSunday(10, hour: 3)),
        ]);
        DateTimeOffset midnight = DateTimeOffset.Parse($"{firstDay}T00:00Z", CultureInfo.InvariantCulture);
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        for (int hours = 0; hours < 72; hours += 12)
        {
            RestartAt(cluster[1], midnight + TimeSpan.FromHours(hours));
            Run(cluster[1], "30 2 * * *", zone);
            cluster.RunFor(3000);
        }

        Assert.That(_seen.Select(at => at.ToString("MM-dd HH:mmzz", CultureInfo.InvariantCulture)),
            Is.EqualTo(expected));

        static TimeZoneInfo.TransitionTime LastSunday(int month, int hour) => TimeZoneInfo.TransitionTime
            .CreateFloatingDateRule(new DateTime(1, 1, 1, hour, 0, 0), month, week: 5, DayOfWeek.Sunday);
    }

    [TestCase("", "no cron expression")]
    [TestCase("61 * * * *", "no cron expression")]
    [TestCase("H * * * *", "no cron expression")]
    [TestCase("0 0 30 2 *", "no occurrence")]
    public void AWrongExpression_IsRefusedAtOnce(string cron, string message) => Assert.That(
        () => { _ = new RaftStore().RunScheduleAsync("tick", cron, Ticks); },
        Throws.ArgumentException.With.Message.Contains(message));

    [Test]
    public void AValueThatThrows_EndsTheSchedule_AndSkipsNoOccurrence()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        RaftStore store = cluster[1].Store;
        RunUntilSecond(cluster, 4);

        Assert.Throws<FormatException>(() => cluster[1].Call(
            _ => store.RunScheduleAsync("tick", "*/5 * * * * *", Ticks, _ => throw new FormatException())));
        Run(cluster[1], "*/5 * * * * *");
        RunUntilSecond(cluster, 6);

        Assert.That(Seconds, Is.EqualTo([5]));
    }

    private static void RunUntilSecond(SimulatedNodes<long> cluster, double second) =>
        cluster.RunFor(TimeSpan.FromSeconds(second) - cluster.Now);

    private static void RestartAt(SimulatedRaftNode<long> node, DateTimeOffset time)
    {
        node.Crash();
        node.ClockSkew = time - SimulatedTime.Start;
        node.Start();
    }

    private void Run(SimulatedRaftNode<long> node, string cron, TimeZoneInfo? zone = null)
    {
        _ = node.Begin(_ => node.Store.RunScheduleAsync("tick", cron, Ticks, zone));
        _ = node.Work(Ticks, job => _seen.Add(job.Value));
    }
}
