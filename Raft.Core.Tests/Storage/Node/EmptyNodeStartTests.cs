using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Membership;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Whether a node with an empty directory bootstraps or joins, given the replies of the others.</summary>
[Category("Threads")]
public sealed class EmptyNodeStartTests
{
    private static readonly TimeSpan Short = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// The leader lost its disk and restarted before the others noticed, so they redirect it to itself. It must not
    /// conclude that there is no cluster.
    /// </summary>
    [Test]
    public async Task ALeaderThatRestartsEmpty_DoesNotBootstrapASecondCluster()
    {
        await using TestCluster cluster = new(3);
        using Other first = new(cluster, 1);
        using Other second = new(cluster, 2);
        first.Answer = second.Answer = new NodeAnswer(NodeReply.Redirect, cluster.Addresses[0]);
        await cluster.StartAsync(0);
        await TestCluster.UntilAsync(() => first.Questions > 2 && second.Questions > 2);
        Assert.That(cluster[0].NodeId, Is.Zero);

        second.Answer = new NodeAnswer(NodeReply.Done, "cluster", 4);
        await TestCluster.UntilAsync(() => cluster[0].NodeId != 0);
        Assert.That(cluster[0].NodeId, Is.EqualTo(4));
    }

    [TestCase("orders", "users")]
    [TestCase("orders", "")]
    [TestCase("", "users")]
    public async Task ANode_JoinsOnlyAClusterOfTheSameName(string existing, string joining)
    {
        await using TestCluster cluster = new(3);
        RaftNodeOptions options = cluster.Options with { Members = [cluster.Addresses[0]], ClusterName = existing };
        cluster.Options = options;
        await cluster.StartAsync(0, 1);
        await cluster[1].ProposeAsync(TestCounters.Add(1, 1));

        cluster.Options = options with { ClusterName = joining, Timeout = Short };
        await cluster.StartAsync(2);
        await FailsWithAsync(cluster[2], $"ClusterName is {ClusterNames.Quote(existing)} at {cluster.Addresses[0]}, "
            + $"and {ClusterNames.Quote(joining)} on this node");
        NodeAnswer answer = await cluster[0].Member.HandleRequestAsync(
            new(MembershipChange.Join, cluster.Addresses[2], NodeCodec.NewestProtocol, joining));
        Assert.That(answer.Reply, Is.EqualTo(NodeReply.Refused), "the leader checks it too");
        Assert.That(cluster[0].Members, Has.Count.EqualTo(2));
        Assert.That(cluster[2].NodeId, Is.Zero);
    }

    /// <summary>Another cluster may listen at the address of a lost member, and has a node with the same id.</summary>
    [Test]
    public async Task ARemovalMeantForAnotherCluster_IsNotCarriedOut()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(2, _ => new TestCounters());
        RaftNode<long> leader = cluster[await cluster.LeaderAsync()];
        NodeAnswer answer = await leader.Member.HandleRequestAsync(new(MembershipChange.Remove, "another", 2));
        Assert.That(answer.Text, Does.Contain("another cluster"));
        Assert.That(leader.Members, Has.Count.EqualTo(2));
    }

    [TestCase(true, TestName = "Members that spell the own address differently are named as the cause")]
    [TestCase(false, TestName = "Members that lack the own address are named as the cause")]
    public async Task Nodes_ReportWhyTheyDoNotBootstrap(bool isMisspelt)
    {
        await using TestCluster cluster = new(2);
        for (int node = 0; node < 2; node++)
        {
            cluster.Options = cluster.Options with
            {
                Timeout = Short,
                Members = isMisspelt ? [.. cluster.Addresses.Select(ByName)] : [cluster.Addresses[1 - node]],
            };
            await cluster.StartAsync(node);
        }

        await FailsWithAsync(
            cluster[0], $"Members must also contain this node's own Address, spelled exactly '{cluster.Addresses[0]}'");
    }

    [Test]
    [Category("Long")]
    public async Task TheFounder_WarnsOfAMemberThatJoinedUnderAnotherSpelling()
    {
        using LogLines log = new();
        await using TestCluster cluster = new(2);
        string misspelt = ByName(cluster.Addresses[1]);
        cluster.Options = cluster.Options with { Members = [cluster.Addresses[0], misspelt], LoggerFactory = log };
        await cluster.StartAsync(0, 1);
        await log.SeenAsync($"waits for {misspelt} to join, and has {string.Join(", ", cluster.Addresses)}. Members");
    }

    private static string ByName(string address) => address.Replace("127.0.0.1", "localhost", StringComparison.Ordinal);

    /// <summary>The first calls may time out before the node has heard from the others.</summary>
    private static async Task FailsWithAsync(RaftNode<long> node, string message)
    {
        string seen = "";
        for (int attempt = 0; attempt < 200 && !seen.Contains(message, StringComparison.Ordinal); attempt++)
        {
            seen = (await Assert.ThrowsAsync<RaftUnavailableException>(
                () => node.ProposeAsync(TestCounters.Add(1, 1))))!.Message;
        }

        Assert.That(seen, Does.Contain(message));
    }

    /// <summary>A fake node that sends a preset reply.</summary>
    private sealed class Other : INodeHost, IDisposable
    {
        private readonly NodeAcceptor _reception;

        public Other(TestCluster cluster, int node)
        {
            RaftNodeOptions options = cluster.Options with { Address = cluster.Addresses[node] };
            _reception = new NodeAcceptor(
                new TcpNodeTransport(options), NodeConnection.HandshakeTimeout(options), this, NullLogger.Instance);
            _reception.Start();
        }

        public NodeAnswer Answer { get; set; }

        public int Questions { get; private set; }

        (string ClusterId, int NodeId) INodeHost.Identity => ("cluster", 2);

        ProtocolRange INodeHost.Protocol => new(NodeCodec.NewestProtocol, NodeCodec.OldestProtocol);

        public void Dispose() => _reception.Dispose();

        NodeAnswer INodeHost.AdmitPeer(in Greeting greeting) => new(NodeReply.Refused, "a test");

        Task<NodeAnswer> INodeHost.HandleRequestAsync(MembershipFrame request)
        {
            if (request == NodeMembershipProtocol.StateRequest)
                return Task.FromResult(new NodeAnswer(NodeReply.State, $"run\n{BootstrapState.Member}\ncluster\n"));

            Questions++;
            return Task.FromResult(Answer);
        }

        void INodeHost.OnInboundConnected(int from, SendQueue back) => Assert.Fail("No node may stay.");

        void INodeHost.OnInboundDisconnected(int from, SendQueue back) => Assert.Fail("No node may stay.");

        void INodeHost.OnRemoved()
        {
            // No handshake is expected.
        }

        void IPeerReceiver.Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
            Assert.Fail("No consensus is spoken here.");

        void IPeerReceiver.Disconnected(int from)
        {
            // No node is connected.
        }
    }
}
