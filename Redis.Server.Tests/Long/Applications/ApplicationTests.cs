using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Applications configured with one address or with all nodes keep working while the leader is killed, and lose no
/// acknowledged job.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class ApplicationTests() : Failovers(kills: 1, "--raft.follower-proxy", "yes")
{
    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = new Dictionary<string, Starter>
    {
        ["bull"] = Script("node", "queue.js", "bull"),
        ["BullMQ"] = Script("node", "queue.js", "bullmq"),
        ["bee-queue"] = Script("node", "queue.js", "bee-queue"),
        ["kue"] = Script("node", "queue.js", "kue"),
        ["Socket.IO"] = Script("node", "socket-io.js", "createAdapter", "redis-adapter"),
        ["Socket.IO, sharded"] = Script("node", "socket-io.js", "createShardedAdapter", "redis-adapter"),
        ["Socket.IO, streams"] = Script("node", "socket-io.js", "createAdapter", "redis-streams-adapter"),
        ["Celery"] = Script("python3", "queue-celery.py"),
        ["StackExchange.Redis"] = (nodes, _) => DotNetApplications.WriteAndHearAsync(nodes),
        ["StackExchange.Redis with the options of 0.2.0"] = (nodes, _) => DotNetApplications.WriteAndHearAsync(
            nodes, "$CLUSTER=,connectTimeout=1000,syncTimeout=1000,configCheckSeconds=5"),
        ["DistributedLock"] = (nodes, _) => DotNetApplications.LockAsync(nodes),
    };

    // Celery pops a job before it runs it, so the job in flight may be lost. So does kue, where one more job may stay
    // queued until the next arrives. Pub/sub messages are missed during an election, but not after it.
    [TestCase("bull")]
    [TestCase("BullMQ")]
    [TestCase("bee-queue")]
    [TestCase("kue", 2)]
    [TestCase("Celery", 1)]
    [TestCase("Socket.IO", int.MaxValue)]
    [TestCase("Socket.IO, sharded", int.MaxValue)]
    [TestCase("Socket.IO, streams", int.MaxValue)]
    [TestCase("StackExchange.Redis", int.MaxValue)]
    [TestCase("StackExchange.Redis with the options of 0.2.0", int.MaxValue)]
    [TestCase("DistributedLock")]
    public Task KeepsWorkingAcrossFailovers(string application, int mayLose = 0) => CheckAsync(application, mayLose);
}
