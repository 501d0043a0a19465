using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A node with an empty directory, and what the others tell it.</summary>
public sealed class FoundingTests
{
    /// <summary>
    /// The leader lost its disk and came back before the others noticed: they send it to itself. It must not take that
    /// for a sign that there is no cluster.
    /// </summary>
    [Test]
    public async Task A_leader_that_comes_back_empty_founds_no_second_cluster()
    {
        await using TestCluster cluster = new(3);
        using Other first = new(cluster, 1);
        using Other second = new(cluster, 2);
        first.Answer = second.Answer = new NodeAnswer(NodeReply.Elsewhere, cluster.Addresses[0]);
        await cluster.StartAsync(0);
        await TestCluster.UntilAsync(() => first.Questions > 2 && second.Questions > 2);
        Assert.That(cluster[0].NodeId, Is.Zero);

        second.Answer = new NodeAnswer(NodeReply.Done, "cluster", 4);
        await TestCluster.UntilAsync(() => cluster[0].NodeId != 0);
        Assert.That(cluster[0].NodeId, Is.EqualTo(4));
    }

    /// <summary>A node that gives the answer it was told to give.</summary>
    private sealed class Other : INodeHost, IDisposable
    {
        private readonly NodeReception _reception;

        public Other(TestCluster cluster, int node)
        {
            RaftNodeOptions options = cluster.Options with { Address = cluster.Addresses[node] };
            _reception = new NodeReception(new NodeTransport(options), this, NullLogger.Instance);
            _reception.Start();
        }

        public NodeAnswer Answer { get; set; }

        public int Questions { get; private set; }

        (string ClusterId, int NodeId) INodeHost.Identity => ("cluster", 2);

        public void Dispose() => _reception.Dispose();

        NodeAnswer INodeHost.Judge(in Greeting greeting) => new(NodeReply.Refused, "a test");

        NodeAnswer INodeHost.Decide(in MembershipQuestion question)
        {
            Questions++;
            return Answer;
        }

        void INodeHost.Connected(int from, SendQueue back) => Assert.Fail("No node may stay.");

        void INodeHost.Disconnected(int from, SendQueue back) => Assert.Fail("No node may stay.");

        void INodeHost.Removed()
        {
            // Nobody greets it.
        }

        void IPeerReceiver.Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameScratch scratch) =>
            Assert.Fail("No consensus is spoken here.");

        void IPeerReceiver.Disconnected(int from)
        {
            // No node is connected.
        }
    }
}
