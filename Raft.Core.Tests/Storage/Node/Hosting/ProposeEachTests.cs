using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>Many small proposals in one call.</summary>
[Category("Threads")]
public sealed class ProposeEachTests
{
    /// <summary>Each node proposes; the leader stops in the middle of the second batch.</summary>
    [Test]
    public async Task Results_ComeInTheOrderOfTheEntries()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        ReadOnlyMemory<byte>[] entries = [.. Enumerable.Repeat(new ReadOnlyMemory<byte>(TestCounters.Add(1, 1)), 1000)];
        await cluster[0].ProposeAsync(TestCounters.Add(1, 0));
        int leader = await cluster.LeaderAsync();
        for (int batch = 0; batch < 3; batch++)
        {
            Task<long>[] answers = cluster[(leader + batch) % 3].ProposeEach(entries);
            if (batch == 1)
            {
                await answers[100];
                await cluster.StopAsync(leader);
            }

            Assert.That(await Task.WhenAll(answers), Is.EqualTo(Enumerable.Range((1000 * batch) + 1, 1000)));
        }
    }

    /// <summary>At first there is no leader; then the proposals exceed the capacity.</summary>
    [Test]
    public async Task Results_StayInOrderDuringBootstrapAndUnderBackpressure()
    {
        await using TestCluster cluster = new(3);
        cluster.Options = cluster.Options with
        {
            Raft = cluster.Options.Raft with { MaxUncommittedBytes = 3000 }
        };
        await cluster.StartAsync(0);
        ReadOnlyMemory<byte>[] entries = [.. Enumerable.Repeat(new ReadOnlyMemory<byte>(TestCounters.Add(1, 1)), 1000)];
        Task<long>[] answers = cluster[0].ProposeEach(entries);
        await cluster.StartAsync(1, 2);
        Assert.That(await Task.WhenAll(answers), Is.EqualTo(Enumerable.Range(1, 1000)));
    }

    [Test]
    public async Task EachEntry_HasItsOwnOutcome()
    {
        Task<long>[] answers = new FakeNode().ProposeEach([new byte[] { 1 }, new byte[2], new byte[] { 3 }]);
        Assert.That((await answers[0], await answers[2]), Is.EqualTo((2, 6)));
        Assert.That(() => answers[1], Throws.InstanceOf<FormatException>());
    }
}
