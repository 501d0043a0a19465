using NUnit.Framework;
using Redis.Server.Tests.Applications;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>
/// Migrates a live Redis to a cluster and back, following docs/migration.md. Applications use one address, which is
/// switched to the other server.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class SwitchoverTests() : FreshCluster(3)
{
    // It outlasts every wait of the test, so only the switchover lets the applications continue.
    private const string Pause = "600000";

    [Test]
    public async Task ApplicationsAreMigratedInAndOut_AndLoseNothing()
    {
        using RealRedis old = await RealRedis.StartAsync(), next = await RealRedis.StartAsync();
        using Relay address = new(long.MaxValue) { Target = old.Port };
        address.Begin();
        (Redis.Server.Tests.Applications.Application? queue, string missing) = await StartQueueAsync(address.Port);
        await using SteadyWriter writer = new(address.Port);
        TestNode leader = await Cluster.LeaderAsync();

        using (Load(old.Port))
        {
            Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{old.Port}"), Is.EqualTo("+OK"));
            await Eventually.TrueAsync("the cluster to follow",
                async () => await InfoField.ReadAsync(leader, "master_link_status") == "up");
            await GoOnAsync(writer, queue);

            await old.AskAsync("CLIENT", "PAUSE", Pause, "WRITE");
            await Eventually.TrueAsync("the cluster to have everything", async () =>
                await InfoField.ReadAsync(leader, "slave_repl_offset") == await old.InfoAsync("master_repl_offset"));
            Assert.That(await leader.AskAsync("REPLICAOF", "NO", "ONE"), Is.EqualTo("+OK"));
            address.Target = leader.Port;
            address.Cut();
            Report("in", await GoOnAsync(writer, queue));
        }

        using (Load(leader.Port))
        {
            Assert.That(await next.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}"), Is.EqualTo("+OK"));
            await Eventually.TrueAsync("the new Redis to follow",
                async () => await next.InfoAsync("master_link_status") == "up");
            await GoOnAsync(writer, queue);

            await leader.AskAsync("CLIENT", "PAUSE", Pause, "WRITE");
            await Eventually.TrueAsync("the new Redis to have everything", async () =>
                await next.InfoAsync("slave_repl_offset") == await InfoField.ReadAsync(leader, "master_repl_offset"));
            Assert.That(await next.AskAsync("REPLICAOF", "NO", "ONE"), Is.EqualTo("+OK"));
            address.Target = next.Port;
            address.Cut();
            Report("out", await GoOnAsync(writer, queue));
        }

        await writer.AssertHeldByAsync(next.Port);
        if (queue is null)
            Assert.Ignore($"All went well, but without a job queue: {missing}");
        Assert.That(await queue!.EndAsync(), Is.Zero, "jobs that were taken and never done");
        queue.Dispose();
    }

    /// <summary>BullMQ waits a second before it connects again, unless it is told otherwise.</summary>
    private static async Task<(Redis.Server.Tests.Applications.Application? Queue, string Missing)> StartQueueAsync(int port)
    {
        try
        {
            return (await ApplicationScript.StartAsync("BullMQ", "node", "queue.js", "bullmq", $"{port}", "100"), "");
        }
        catch (MissingDependencyException missing)
        {
            return (null, missing.Message);
        }
    }

    private static ExternalProcess Load(int port) => ExternalProcess.StartPiped(new("redis-benchmark",
        ["-p", $"{port}", "-c", "2", "-n", "1000000000", "-r", "10000", "-t", "set", "-q"]));

    /// <summary>
    /// Waits until both applications write. Returns the longest stall of either since the previous call.
    /// </summary>
    private static async Task<(TimeSpan Writer, TimeSpan Queue)> GoOnAsync(
        SteadyWriter writer, Redis.Server.Tests.Applications.Application? queue) =>
        (await writer.ProgressAsync(50), queue is null ? default : await queue.GoesOnAsync());

    private static void Report(string way, (TimeSpan Writer, TimeSpan Queue) gaps) => TestContext.Out.WriteLine(
        $"Moved {way}: no write answered for {gaps.Writer.TotalSeconds:0.00} s, "
        + $"no job done for {gaps.Queue.TotalSeconds:0.00} s");
}
