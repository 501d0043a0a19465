using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>A request with a time is retried at a node in another time zone.</summary>
[NonParallelizable] // changes the time zone of the process
[Platform(Exclude = "Win", Reason = "Windows has no variable for the time zone.")]
internal sealed class LocalTimeTests
{
    private const string Noon = "2026-01-01T12:00:00+01:00";

    private static readonly RaftTable<int> Numbers = new("numbers");

    private SimulatedNodes<long> _cluster = null!;
    private string? _zone;

    [SetUp]
    public void Start()
    {
        _zone = Environment.GetEnvironmentVariable("TZ");
        _cluster = SimulatedStores.Start(1);
    }

    [TearDown]
    public void Stop()
    {
        _cluster.Dispose();
        MoveTo(_zone);
    }

    [TestCase("Asia/Tokyo", Noon, true)]
    [TestCase("UTC", Noon, true)]
    [TestCase("Asia/Tokyo", "2026-01-01T11:00:00Z", true)]
    [TestCase("Asia/Tokyo", "2026-01-01T12:00:00", true, Description = "a database has dropped the kind")]
    [TestCase("Asia/Tokyo", "2026-01-01T12:00:00+09:00", false)]
    [TestCase("Europe/Berlin", "2026-01-01T11:00:00+01:00", false)]
    public void ARetry_IsTheSameRequest_IfItNamesTheSameMoment(string zone, string time, bool isSame)
    {
        Assert.That(Book("Europe/Berlin", Noon), Is.EqualTo(1));

        Assert.That(() => Book(zone, time), isSame ? Is.EqualTo(1) : Throws.ArgumentException);
    }

    [Test]
    public void ARequestThatRelease0150HasStored_IsRecognizedInItsTimeZone()
    {
        Book("Europe/Berlin", Noon);
        _cluster[1].Write(tx => tx.Write(StoreItem.RequestTable, "\0id", value: null, expiresAfter: null));
        Assert.That(_cluster[1].Store.Engine.Store.State.FindTable(StoreItem.RequestTable)!.Rows, Is.EqualTo(1));

        Assert.That(Book("Europe/Berlin", Noon), Is.EqualTo(1));
    }

    private static void MoveTo(string? zone)
    {
        Environment.SetEnvironmentVariable("TZ", zone);
        TimeZoneInfo.ClearCachedData();
    }

    private int Book(string zone, string time)
    {
        MoveTo(zone);
        Assert.That(TimeZoneInfo.Local.BaseUtcOffset,
            Is.EqualTo(TimeZoneInfo.FindSystemTimeZoneById(zone).BaseUtcOffset));
        var request = new { Times = new[] { JsonSerializer.Deserialize<DateTime>($"\"{time}\"") } };
        return _cluster[1].Call(_ => _cluster[1].Store.RunOnceAsync("id", request, tx => tx.Increment(Numbers, "a")));
    }
}
