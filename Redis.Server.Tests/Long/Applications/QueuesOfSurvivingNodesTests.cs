using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Job queues whose node stays up while leaders are killed: no job is lost or run twice, and no client reconnects.
/// </summary>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class QueuesOfSurvivingNodesTests() : Failovers(kills: 3)
{
    protected override bool SparesClientNode => true;

    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = new Dictionary<string, Starter>
    {
        ["bull"] = Script("node", "queue.js", "bull"),
        ["BullMQ"] = Script("node", "queue.js", "bullmq"),
        ["bee-queue"] = Script("node", "queue.js", "bee-queue"),
        ["kue"] = Script("node", "queue.js", "kue"),
        ["Celery"] = Script("python3", "queue-celery.py"),
        ["huey"] = Script("python3", "queue_huey.py"),
        ["Sidekiq"] = Script("ruby", "sentinel.rb", "sidekiq"),
    };

    [TestCase("bull")]
    [TestCase("BullMQ")]
    [TestCase("bee-queue")]
    [TestCase("kue")]
    [TestCase("Celery")]
    [TestCase("huey")]
    [TestCase("Sidekiq")]
    public Task LosesAndDuplicatesNothing(string queue) => CheckAsync(queue, mayLose: 0);
}
