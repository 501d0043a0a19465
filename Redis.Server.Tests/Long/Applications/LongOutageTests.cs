using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>Applications whose node stays up while the majority is away for less, or more, than 20 s.</summary>
[TestFixture(15)]
[TestFixture(60)]
[Category("Long")]
[Category("Nightly")]
internal sealed class LongOutageTests(int seconds) : Failovers(kills: 1)
{
    protected override TimeSpan Outage => TimeSpan.FromSeconds(seconds);

    // Between its pop and the job, RQ sends plain requests. They fail after 10 s, and the worker then drops the job.
    protected override IReadOnlyList<string> IdleAtOutage => seconds < 20 ? ["RQ"] : [];

    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = new Dictionary<string, Starter>
    {
        ["Celery"] = Script("python3", "queue-celery.py"),
        ["Sidekiq"] = Script("ruby", "sentinel.rb", "sidekiq"),
        ["BullMQ"] = Script("node", "queue.js", "bullmq"),
        ["RQ"] = Script("python3", "queue_rq.py"),
        ["StackExchange.Redis"] = (nodes, _) => DotNetApplications.WriteAndHearAsync(nodes),
    };

    [TestCase("BullMQ", 0)]
    // These may have a job in hand whose next request fails.
    [TestCase("Celery", 1)]
    [TestCase("Sidekiq", 1)]
    [TestCase("RQ", 1)]
    [TestCase("StackExchange.Redis", int.MaxValue)] // its subscriber misses messages while it reconnects
    public Task ContinuesAfterwards(string application, int mayLoseInLongOutage) =>
        CheckAsync(application, seconds < 20 ? 0 : mayLoseInLongOutage);
}
