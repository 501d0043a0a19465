using NUnit.Framework;
using Raft.Storage.Links;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>The addresses that members advertise, and how other nodes use them.</summary>
[Category("Long")]
internal sealed class AddressTests
{
    private readonly List<TestNode> _nodes = [];
    private string _root = null!;

    [SetUp]
    public void SetUp() => _root = Directory.CreateTempSubdirectory("redis-raft").FullName;

    [TearDown]
    public void TearDown()
    {
        foreach (TestNode node in _nodes)
        {
            if (TestContext.CurrentContext.Result.Outcome.Status == NUnit.Framework.Interfaces.TestStatus.Failed)
                TestContext.Out.WriteLine($"--- {node.Address}\n{node.Output}");
            node.Dispose();
        }

        _nodes.Clear();
        Directory.Delete(_root, recursive: true);
    }

    [TestCase("node1.example:6379", "node1.example:6379")]
    [TestCase("[::1]:6379", "::1:6379")]
    [TestCase("::1:6379", "::1:6379")]
    public void AnAddress_IsWrittenAsRedisWritesIt(string configured, string expected) =>
        Assert.That(HostPort.WithoutBrackets(configured), Is.EqualTo(expected));

    [TestCase("::1")]
    [TestCase("[::1]")]
    [TestCase("node1.example")]
    public void AnAddressWithoutAPort_IsInvalid(string text) => Assert.That(HostPort.Validate(text), Is.Not.Null);

    [Test]
    public async Task AnIpv6Cluster_RedirectsInTheFormatThatClientsParse()
    {
        TestNode leader = Add("::1", "[::1]"), follower = Add("::1", "[::1]");
        await StartAsync(leader);
        await StartAsync(follower);
        Assert.That(await leader.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(await follower.AskAsync("RAFT.CLUSTER", "JOIN", $"[::1]:{leader.Port}"), Is.EqualTo("+OK"));
        Assert.That(await follower.AskAsync("CONFIG", "SET", "raft.follower-proxy", "no"), Is.EqualTo("+OK"));
        string moved = $"-MOVED 15495 ::1:{leader.Port}";
        await Eventually.TrueAsync(moved, async () => await follower.AskAsync("GET", "a") == moved);
        string nodes = await follower.AskAsync("CLUSTER", "NODES");
        Assert.That(nodes, Does.Contain($" ::1:{leader.Port}@{leader.Port} master "));
    }

    [Test]
    public async Task AMemberRestartedAtANewAddress_AnnouncesIt_LeaderOrNot()
    {
        await FormAsync(3);
        for (int i = 0; i < 3; i++)
        {
            _nodes[i].Process.Kill();
            _nodes[i].Dispose();
            _nodes[i] = At(LoopbackPorts.Next(), _nodes[i].Directory);
            await StartAsync(_nodes[i]);
            await KnownAsync();
        }

        Assert.That(await (await LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));
    }

    [Test]
    [Category("Nightly")]
    public async Task MembersThatSwappedAddresses_FindEachOther()
    {
        await FormAsync(3);
        await ReplaceAllAsync([_nodes[1].Port, _nodes[2].Port, _nodes[0].Port]);
        await KnownAsync();
        Assert.That(await (await LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));
    }

    [Test]
    public async Task MembersThatAllMoved_FindEachOtherByTheBootstrapList()
    {
        await FormAsync(3);
        int[] ports = [LoopbackPorts.Next(), LoopbackPorts.Next(), LoopbackPorts.Next()];
        await ReplaceAllAsync(ports, "--raft.bootstrap", string.Join(',', ports.Select(port => $"127.0.0.1:{port}")));
        await KnownAsync();
        await _nodes[0].PrintedAsync($" to {_nodes[0].Address} and tells the other members");
    }

    /// <summary>The node then knows no member, and the members have its old address.</summary>
    [Test]
    public async Task AMemberThatMovedBeforeContactWithItsLeader_UsesTheBootstrapList()
    {
        const int justTheQuestionWhoItIs = 40;
        await FormAsync(1);
        TestNode leader = _nodes[0];
        using Relay former = new(justTheQuestionWhoItIs) { LimitsEach = true };
        TestNode node = At(LoopbackPorts.Next(), NewDirectory(), $"127.0.0.1:{former.Port}");
        _nodes.Add(node);
        former.Target = node.Port;
        former.Begin();
        await StartAsync(node);
        using (TestClient client = await node.ConnectAsync())
        {
            await client.SendAsync(TestClient.Encode(new Redis.Server.Tests.Harness.Request("RAFT.CLUSTER", "JOIN", leader.Address)));
            await Eventually.TrueAsync("the node to be a member", async () => (await node.InfoAsync()).State == "up");
        }

        node.Process.Kill();
        former.Dispose();
        node.Start("--raft.addr", node.Address, "--raft.bootstrap", leader.Address);
        await Eventually.TrueAsync("the node to vote",
            async () => await node.TryInfoAsync() is { } info && info.Field("raft_is_voting") == "yes");
        await node.PrintedAsync("RAFT.NODE MOVE 2 "); // the advice for a node without a list
    }

    [Test]
    public async Task ASingleMember_RecordsItsNewAddress()
    {
        await FormAsync(1);
        await ReplaceAllAsync([LoopbackPorts.Next()]);
        await KnownAsync();
    }

    [Test]
    public void APeerOnTheSameMachine_IsAssumedToHaveMovedWithIt()
    {
        Raft.Core.Member[] members = [new(1, true, "10.9.0.5:1"), new(2, true, "10.9.0.5:2"),
            new(3, true, "10.9.0.6:3")];
        PeerAddressBook moved = new(members, 1, "10.9.0.77:1"), stayed = new(members, 1, "10.9.0.5:1");
        PeerAddressBook exchanged = new(members, 1, "10.9.0.6:3");
        Assert.Multiple(() =>
        {
            Assert.That(moved.LikelyAddressesOf(members[1], null), Is.EqualTo(new[] { "10.9.0.77:2", "10.9.0.5:2" }));
            Assert.That(
                moved.LikelyAddressesOf(members[1], "10.9.0.8:2")[0], Is.EqualTo("10.9.0.8:2"), "by its own word");
            Assert.That(moved.LikelyAddressesOf(members[2], null), Is.EqualTo(new[] { "10.9.0.6:3" }));
            Assert.That(
                exchanged.LikelyAddressesOf(members[2], "10.9.0.5:1"), Is.EqualTo(new[] { "10.9.0.5:1" }), "not here");
            Assert.That(stayed.LikelyAddressesOf(members[1], null), Is.EqualTo(new[] { "10.9.0.5:2" }));
            Assert.That(stayed.FallbackAddresses([], ["10.9.0.5:2"]), Is.EqualTo(new[] { "10.9.0.6:3" }),
                "nor where another one is");
        });
    }

    [Test]
    public async Task ANode_JoinsOnlyIfReachableAtItsAdvertisedAddress()
    {
        await FormAsync(1);
        (string Address, string Fault)[] wrong =
            [($"127.0.0.1:{LoopbackPorts.Next()}", "cannot be reached"), (_nodes[0].Address, "leads to another node")];
        foreach ((string address, string fault) in wrong)
        {
            TestNode node = At(LoopbackPorts.Next(), NewDirectory(), address);
            _nodes.Add(node);
            await StartAsync(node);
            string refusal = await node.AskAsync("RAFT.CLUSTER", "JOIN", _nodes[0].Address);
            Assert.That(refusal, Does.Contain($"ERR address {address} {fault}").And.Contain("set raft.addr"));
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.addr", node.Address), Is.EqualTo("+OK"));
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", _nodes[0].Address), Is.EqualTo("+OK"));
        }
    }

    /// <summary>A cluster with a key in it.</summary>
    private async Task FormAsync(int count)
    {
        for (int i = 0; i < count; i++)
        {
            _nodes.Add(At(LoopbackPorts.Next(), NewDirectory()));
            await StartAsync(_nodes[i]);
            string[] order = i == 0 ? ["INIT"] : ["JOIN", _nodes[0].Address];
            Assert.That(await _nodes[i].AskAsync(["RAFT.CLUSTER", .. order]), Does.StartWith("+OK"));
        }

        await Eventually.TrueAsync(
            "all to vote", async () => (await _nodes[0].InfoAsync()).Number("raft_num_voting_nodes") == count);
        Assert.That(await _nodes[0].AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
    }

    /// <summary>Stops all nodes and starts them at other ports.</summary>
    private async Task ReplaceAllAsync(int[] ports, params string[] options)
    {
        foreach (TestNode node in _nodes)
            node.Process.Kill();
        for (int i = 0; i < ports.Length; i++)
        {
            _nodes[i].Dispose();
            _nodes[i] = At(ports[i], _nodes[i].Directory);
            _nodes[i].Start(options);
        }

        foreach (TestNode node in _nodes)
            await node.ReadyAsync();
    }

    /// <summary>Waits until every node reports every member's current address.</summary>
    private Task KnownAsync() => Eventually.TrueAsync("all to know where the others are", async () =>
    {
        string[] views = await Task.WhenAll(_nodes.Select(node => node.AskAsync("CLUSTER", "NODES")));
        string[] wanted = [.. _nodes.Select(node => $" {node.Address}@")];
        return views.All(view => wanted.All(address => view.Contains(address, StringComparison.Ordinal)));
    });

    private Task<TestNode> LeaderAsync() => Eventually.GetAsync("a leader", async () =>
    {
        foreach (TestNode node in _nodes)
        {
            if (await node.AskAsync("EXISTS", "any") is [':', ..])
                return node;
        }

        return null;
    });

    private static TestNode At(int port, string directory, string? advertised = null) =>
        new(directory) { Port = port, Advertised = advertised };

    private string NewDirectory() => Path.Combine(_root, $"node{_nodes.Count + 1}");

    private static async Task StartAsync(TestNode node)
    {
        node.Start();
        await node.ReadyAsync();
    }

    /// <param name="bind">The address to listen on besides 127.0.0.1, which this test connects to.</param>
    /// <param name="host">The advertised host.</param>
    private TestNode Add(string bind, string host)
    {
        int port = LoopbackPorts.Next();
        TestNode node = new(Path.Combine(_root, $"node{_nodes.Count + 1}"), "--bind", "127.0.0.1", bind)
        {
            Port = port,
            Advertised = $"{host}:{port}",
        };
        _nodes.Add(node);
        return node;
    }
}
