using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>Applications whose connections a load balancer spreads over three nodes, which restart in turn.</summary>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class RollingRestartTests() : Failovers(kills: 3)
{
    private int _keptByHangfire;

    protected override bool IsRollingRestart => true;

    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = new Dictionary<string, Starter>
    {
        ["Sidekiq"] = Script("ruby", "sentinel.rb", "sidekiq"),
        // With ack emulation, Celery drops a job that it has received if its next write meets a closing connection.
        // With remote control, it discards the reply to its pop if that other connection ends, as it does with Redis.
        ["Celery"] = Script("python3", "queue-celery.py", "no-ack-emulation", "no-remote-control"),
        ["BullMQ"] = Script("node", "queue.js", "bullmq"),
        ["Socket.IO"] = Script("node", "socket-io.js", "createAdapter", "redis-adapter"),
        ["SignalR"] = (_, port) => FrameworkProgram.StartAsync("SignalR", $"127.0.0.1:{port}"),
        ["Hangfire"] = (_, port) => FrameworkProgram.StartAsync("Hangfire", $"127.0.0.1:{port}"),
    };

    [TestCase("Sidekiq")]
    [TestCase("Celery")]
    [TestCase("BullMQ")]
    public Task AQueue_LosesNoJob(string queue) => CheckAsync(queue, mayLose: 0);

    // A job whose worker lost its connection stays in a list, from which Hangfire requeues it minutes later, or is
    // scheduled for a retry in up to 45 seconds.
    [Test]
    public Task Hangfire_LosesNoJob() => CheckAsync("Hangfire", mayLose: 0, _keptByHangfire);

    // As with Redis, a subscriber misses what is published while it reconnects.
    [TestCase("Socket.IO")]
    [TestCase("SignalR")]
    public Task ABackplane_ContinuesAfterEachStop(string backplane) => CheckAsync(backplane, mayLose: int.MaxValue);

    protected override async Task InspectAsync(TestCluster cluster)
    {
        const string Count = "return redis.call('LLEN', KEYS[1]) + redis.call('ZCARD', KEYS[2])";
        string kept = await cluster.Nodes[0]
            .AskAsync("EVAL", Count, "2", "{hangfire}:queue:default:dequeued", "{hangfire}:schedule");
        _keptByHangfire = int.Parse(kept.AsSpan(1), null);
    }
}
