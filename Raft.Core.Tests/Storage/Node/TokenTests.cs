using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Entries with a token are applied once, however often they are proposed.</summary>
public sealed class TokenTests
{
    [Test]
    [Category("Threads")]
    public async Task AnyNode_ReturnsTheFirstResultEvenAfterASnapshot()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        cluster.Options = cluster.Options with { SnapshotInterval = 2000 };
        await cluster.StartAsync(0, 1, 2);
        Guid token = new(1, 2, 3, [4, 5, 6, 7, 8, 9, 10, 11]);
        for (int i = 0; i < 3; i++)
            Assert.That(await cluster[i].ProposeAsync(TestCounters.Add(1, 5), token, default), Is.EqualTo(5));

        for (int i = 0; i < 200; i++)
            await cluster[0].ProposeAsync(TestCounters.Add(1, 1));

        await TestCluster.UntilAsync(() => File.Exists(Path.Combine(cluster.DirectoryOf(2), "raft.snapshot")));
        for (int node = 0; node < 3; node++)
            await cluster.StopAsync(node);

        await cluster.StartAsync(0, 1, 2);
        for (int i = 0; i < 3; i++)
            Assert.That(await cluster[i].ProposeAsync(TestCounters.Add(1, 5), token, default), Is.EqualTo(5));

        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 0), Guid.NewGuid(), default), Is.EqualTo(205));
    }

    [Test]
    [Category("Long")]
    public async Task NoEntry_IsAppliedTwiceAcrossLeaderFailures()
    {
        await using TestCluster cluster = TestCluster.WithShortTimeout(3);
        await cluster.StartAsync(0, 1, 2);
        Task<long[]> counting = Task.WhenAll(Enumerable.Range(0, 200).Select(async i =>
        {
            Guid token = Guid.NewGuid();
            for (int node = i; ; node++)
            {
                try
                {
                    return await cluster[node % 3].ProposeAsync(TestCounters.Add(1, 1), token, default);
                }
                catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException
                    or ObjectDisposedException or KeyNotFoundException)
                {
                    await Task.Delay(10);
                }
            }
        }));
        for (int i = 0; i < 2; i++)
        {
            int leader = await cluster.LeaderAsync();
            await cluster[leader].DisposeAsync();
            await cluster.StartAsync(leader);
        }

        Assert.That((await counting).Order(), Is.EqualTo(Enumerable.Range(1, 200)));
    }

    [Test]
    [Category("Threads")]
    public async Task Tokens_RequireAStateMachineThatSerializesResults()
    {
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new() { Directory = directory["node"], Address = TestCluster.FreeAddresses(1)[0] };
        await using RaftNode<string> node = await RaftNode.StartAsync(options, new Silent());
        Assert.That(() => node.ProposeAsync(default, Guid.NewGuid(), default), Throws.InstanceOf<NotSupportedException>());
    }

    private sealed class Silent : IStateMachine<string>
    {
        public string Apply(in LogEntry entry) => "";

        public void Save(Stream snapshot)
        {
        }

        public void Restore(Stream snapshot)
        {
        }
    }
}
