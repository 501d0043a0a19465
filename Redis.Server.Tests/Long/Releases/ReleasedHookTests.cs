using NUnit.Framework;
using Raft.Core.Tests.Packages;
using Redis.Server.Tests.Applications;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// Applications have copied the hooks and the samples of 0.12.0. Against this build, each of their calls still runs
/// once, when replies are lost after a commit, and when their node crashes as the leader.
/// </summary>
[Category("Long")]
internal sealed class ReleasedHookTests() : FreshCluster(3, TestCluster.ProductTiming)
{
    private const int WritesBeforeCut = 4;

    [TestCase("node", "callers.js", "// ioredis", "ioredis")]
    [TestCase("python3", "callers.py", "# redis-py", "4")]
    [TestCase("ruby", "callers.rb", "# redis-rb", "4")]
    public async Task AHookOfRelease0120_RunsEachCallOnce(
        string interpreter, string script, string beginning, string library)
    {
        TestNode node = await Cluster.LeaderAsync();
        using Relay relay = new(long.MaxValue) { Target = node.Port, ForwardsHalfClose = true };
        relay.Begin();
        using Callers callers = new("released", isQueue: false);
        await callers.FillAsync(node);
        string sample = await WriteSampleAsync(beginning, relay.Port);
        try
        {
            await callers.StartScriptAsync(interpreter, script, sample, [library]);
        }
        catch (MissingDependencyException missing)
        {
            Assert.Ignore(missing.Message);
        }

        await BurstAsync(callers, () => Task.CompletedTask);

        relay.DropReplies();
        int before = await callers.LogLengthAsync(node);
        await BurstAsync(callers, async () =>
        {
            await Eventually.TrueAsync("writes to be committed",
                async () => await callers.LogLengthAsync(node) >= before + WritesBeforeCut);
            relay.Cut();
        });

        await BurstAsync(callers, () =>
        {
            node.Process.Kill();
            relay.Target = Cluster.Nodes.First(other => other != node).Port;
            return Task.CompletedTask;
        });

        CallCounts counts = await callers.CountAsync(await Cluster.LeaderAsync());
        Assert.That(counts, Is.EqualTo(new CallCounts(Calls: 300, Doubled: 0, Lost: 0, Failed: 0)), callers.LastError);
    }

    private static async Task BurstAsync(Callers callers, Func<Task> fault)
    {
        callers.Burst();
        await fault();
        await Eventually.TrueAsync("all calls to be answered",
            () => Task.FromResult(callers.Unanswered == 0 || callers.End is not null));
        Assert.That(callers.End, Is.Null);
    }

    /// <summary>Puts that release's sample beside its hooks, and returns its path.</summary>
    private async Task<string> WriteSampleAsync(string beginning, int port)
    {
        string sources = Path.Combine(Cluster.Root, "sources");
        await GitHistory.ExtractAsync(Released.V0120, sources);
        Page page = new(await File.ReadAllTextAsync(Path.Combine(sources, "docs", "clients.md")));
        string path = Path.Combine(sources, "docs", "examples", "clients", "sample");
        await File.WriteAllTextAsync(path, page.Block("Exactly once", beginning)
            .Replace("6379", $"{port}", StringComparison.Ordinal)
            .Replace("redis.example", "127.0.0.1", StringComparison.Ordinal));
        return path;
    }
}
