using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Clients that find their master through Sentinels write and subscribe while one leader after the other is killed.
/// </summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture]
internal sealed class SentinelClientTests() : Failovers(kills: 2, "--sentinel-port", TestNode.SecondPortPlaceholder)
{
    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = new Dictionary<string, Starter>
    {
        ["ioredis"] = WithSentinels("node", "sentinel.js", "ioredis"),
        ["node-redis"] = WithSentinels("node", "sentinel.js", "redis"),
        ["redis-py"] = WithSentinels("python3", "sentinel.py"),
        ["redis-rb"] = WithSentinels("ruby", "sentinel.rb", "redis"),
        ["Sidekiq"] = WithSentinels("ruby", "sentinel.rb", "sidekiq"),
        ["RQ"] = WithSentinels("python3", "queue_rq.py"),
    };

    // A message published while its subscriber looks for the new leader is missed, as with any Redis. Sidekiq and RQ
    // pop a job before they run it, so the job in flight may be lost.
    [TestCase("ioredis", int.MaxValue)]
    [TestCase("node-redis", int.MaxValue)]
    [TestCase("redis-py", int.MaxValue)]
    [TestCase("redis-rb", int.MaxValue)]
    [TestCase("Sidekiq", 1)]
    [TestCase("RQ", 1)]
    public Task FindsEachNewLeader(string client, int mayMiss) => CheckAsync(client, mayMiss);

    private static Starter WithSentinels(string interpreter, string script, params string[] arguments) => (nodes, _) =>
        ApplicationScript.StartAsync($"{script} {string.Concat(arguments)}", interpreter, script,
            [.. arguments, .. nodes.Select(node => node.SecondPort.ToString(CultureInfo.InvariantCulture))]);
}
