using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>raft.bootstrap: identically configured nodes form one cluster, and never two.</summary>
[Category("Long")]
internal sealed class BootstrapTests
{
    private string _root = null!;
    private TestNode[] _nodes = null!;

    private string List => string.Join(',', _nodes.Select(node => node.Address));

    [SetUp]
    public void SetUp()
    {
        _root = Directory.CreateTempSubdirectory("redis-raft").FullName;
        _nodes = [.. Enumerable.Range(1, 3).Select(number => new TestNode(Path.Combine(_root, $"node{number}")))];
    }

    [TearDown]
    public void TearDown()
    {
        foreach (TestNode node in _nodes)
        {
            if (TestContext.CurrentContext.Result.Outcome.Status == NUnit.Framework.Interfaces.TestStatus.Failed)
                TestContext.Out.WriteLine($"--- {node.Address}\n{node.Output}");
            node.Dispose();
        }

        Directory.Delete(_root, recursive: true);
    }

    [Test]
    [Category("Nightly")]
    public async Task Bootstrap_WaitsForTheLastListedNode_HoweverOftenOthersRestart()
    {
        Start(_nodes[1]);
        await SaysAsync(_nodes[1], "bootstraps the cluster once all nodes");
        Assert.That(await _nodes[1].AskAsync("GET", "a"), Is.EqualTo("-NOCLUSTER No Raft Cluster (joining now)"));
        Assert.That(await _nodes[1].AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("-NOCLUSTER"),
            "nobody may begin another one by hand meanwhile");

        for (int life = 0; life < 2; life++)
        {
            Start(_nodes[0]);
            await SaysAsync(_nodes[0], $"No cluster yet: {_nodes[2].Address} does not answer");
            Assert.That((await _nodes[0].InfoAsync()).Field("raft_dbid"), Is.Empty);
            _nodes[0].Process.Kill();
        }

        Start(_nodes[2]);
        await SaysAsync(_nodes[2], "bootstraps the cluster once all nodes");
        Start(_nodes[0]);
        string cluster = await FormedAsync();
        bool Began(TestNode node) => node.Output.Contains($"bootstrapped cluster {cluster}", StringComparison.Ordinal);
        await Eventually.TrueAsync("a node to say that it began", () => Task.FromResult(_nodes.Any(Began)));
        Assert.That(_nodes.Count(Began), Is.EqualTo(1));

        foreach (TestNode node in _nodes)
            node.Process.Kill();
        foreach (TestNode node in _nodes.Reverse())
            Start(node);
        Assert.That(await FormedAsync(), Is.EqualTo(cluster), "what is formed stays formed");
    }

    [Test]
    [Category("Smoke")]
    public async Task AWipedNode_ComesBackToTheSameCluster_EvenTheFirstOne()
    {
        foreach (TestNode node in _nodes)
            Start(node);
        string cluster = await FormedAsync();
        TestNode leader = await LeaderAsync();
        Assert.That(await leader.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));

        TestNode first = _nodes[0];
        _nodes[2].Process.Kill();
        first.Process.Kill();
        Directory.Delete(first.Directory, recursive: true);
        Start(first);
        await SaysAsync(first, "Could not join through");
        Assert.That((await first.InfoAsync()).Field("raft_dbid"), Is.Empty,
            "one node knows of a cluster that has no majority now: there is no other one");

        Start(_nodes[2]);
        Assert.That(await FormedAsync(), Is.EqualTo(cluster));
        RaftInfo info = await (await LeaderAsync()).InfoAsync();
        Assert.That(await _nodes[0].AskAsync("RAFT.DEBUG", "EXEC", "GET", "kept"), Is.EqualTo("$yes"));
        Assert.That((info.Number("raft_num_nodes"), (await first.InfoAsync()).NodeId > 3), Is.EqualTo((3, true)),
            "its former id has left");

        _nodes[1].Process.Terminate();
        Assert.That(await _nodes[1].Process.ExitAsync(), Is.Zero);
        Assert.That(await (await LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"),
            "two of three are a majority");
    }

    [Test]
    public async Task ANodeWithADamagedSnapshot_SetsItsFilesAsideAndRejoins_ButOnlyAHealthyCluster()
    {
        foreach (TestNode node in _nodes)
            Start(node);
        string cluster = await FormedAsync();
        TestNode damaged = _nodes[2];
        Assert.That(await damaged.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await damaged.AskAsync("SAVE"), Is.EqualTo("+OK"));
        foreach (TestNode node in _nodes)
            node.Process.Kill();
        string snapshot = Path.Combine(damaged.Directory, "dump.rdb");
        byte[] bytes = await File.ReadAllBytesAsync(snapshot);
        bytes[^1] ^= 1;
        await File.WriteAllBytesAsync(snapshot, bytes);
        string[] operatorsFiles =
            [Path.Combine(damaged.Directory, "raft.acl"), Path.Combine(damaged.Directory, "redisraft.db.conf")];
        Array.ForEach(operatorsFiles, file => File.WriteAllText(file, ""));

        Start(damaged);
        Assert.That(await damaged.Process.ExitAsync(), Is.EqualTo(3), "alone, it keeps its files");

        Start(_nodes[0]);
        Start(_nodes[1]);
        await Eventually.TrueAsync("a leader", async () =>
            (await Task.WhenAll(_nodes[..2].Select(node => node.TryInfoAsync()))).Any(
                info => info is { IsLeader: true }));
        Start(damaged);
        await damaged.PrintedAsync("The damaged files are now in");
        Assert.That(await FormedAsync(), Is.EqualTo(cluster));
        Assert.That((await damaged.InfoAsync()).NodeId, Is.EqualTo(4));
        Assert.That(await damaged.AskAsync("GET", "kept"), Is.EqualTo("$yes"));
        string archive = Directory.GetDirectories(damaged.Directory, "damaged-node-*").Single();
        Assert.That(await File.ReadAllBytesAsync(Path.Combine(archive, "dump.rdb")), Is.EqualTo(bytes));
        Assert.That(operatorsFiles, Has.All.Exist);
    }

    [Test]
    public async Task NodesThatDisagree_FormNothing()
    {
        string[] lists = [List, string.Join(',', _nodes.Reverse().Select(node => node.Address)), List];
        for (int i = 0; i < _nodes.Length; i++)
            await StartAsync(_nodes[i], lists[i]);
        await SaysAsync(_nodes[0], $"{_nodes[1].Address} has another list");
        Assert.That((await _nodes[0].InfoAsync()).Field("raft_dbid"), Is.Empty);

        _nodes[0].Process.Kill();
        await StartAsync(_nodes[0], $"{_nodes[0].Address},localhost:{_nodes[0].Port}");
        await SaysAsync(_nodes[0], "lead to the same node");

        _nodes[0].Process.Kill();
        await StartAsync(_nodes[0], $"localhost:{_nodes[1].Port},{_nodes[0].Address}");
        await SaysAsync(_nodes[0], "bootstraps the cluster once all nodes");
    }

    [Test]
    public async Task NodesOfTwoClusters_AreNotMixed()
    {
        foreach (TestNode node in _nodes[..2])
        {
            node.Start();
            await node.ReadyAsync();
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
            Assert.That(await node.TerminateAsync(), Is.Zero);
            await StartAsync(node, List);
        }

        await StartAsync(_nodes[2], List);
        await SaysAsync(_nodes[2], "the nodes of raft.bootstrap belong to different clusters");
        RaftInfo[] infos = await Task.WhenAll(_nodes.Select(node => node.InfoAsync()));
        Assert.That(infos[2].Field("raft_dbid"), Is.Empty);
        Assert.That(infos[0].Field("raft_dbid"), Is.Not.EqualTo(infos[1].Field("raft_dbid")), "each keeps its own");
    }

    /// <summary>This is how data is migrated from a redis-server or restored from a backup.</summary>
    [Test]
    public async Task ASnapshotInTheFirstDirectory_SeedsTheCluster()
    {
        using TestNode old = new(Path.Combine(_root, "old"));
        await StartAsync(old, old.Address);
        await Eventually.TrueAsync("a write", async () => await old.AskAsync("SET", "kept", "yes") == "+OK");
        Assert.That(await old.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(await old.TerminateAsync(), Is.Zero);
        Directory.CreateDirectory(_nodes[0].Directory);
        File.Copy(Path.Combine(old.Directory, "dump.rdb"), Path.Combine(_nodes[0].Directory, "dump.rdb"));

        foreach (TestNode node in _nodes)
            Start(node);
        await FormedAsync();
        foreach (TestNode node in _nodes)
        {
            await Eventually.TrueAsync($"{node.Address} to have it",
                async () => await node.AskAsync("RAFT.DEBUG", "EXEC", "GET", "kept") == "$yes");
        }
    }

    /// <summary>The manual's advice for when a listed machine is unavailable.</summary>
    [Test]
    public async Task AManuallyInitializedCluster_IsFoundByWaitingNodes()
    {
        await StartAsync(_nodes[1], List);
        _nodes[0].Start();
        await _nodes[0].ReadyAsync();
        await SaysAsync(_nodes[1], "bootstraps the cluster once all nodes");
        Assert.That(await _nodes[0].AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        await Eventually.TrueAsync("two voters",
            async () => (await _nodes[1].InfoAsync()).Number("raft_num_voting_nodes") == 2);
        Assert.That((await _nodes[1].InfoAsync()).Field("raft_dbid"),
            Is.EqualTo((await _nodes[0].InfoAsync()).Field("raft_dbid")));
    }

    [Test]
    public async Task ARemovedNode_DoesNotRejoin()
    {
        await StartAsync(_nodes[0], _nodes[0].Address);
        await LeaderAsync();
        await StartAsync(_nodes[1], _nodes[0].Address);
        await Eventually.TrueAsync("two voters",
            async () => (await _nodes[0].InfoAsync()).Number("raft_num_voting_nodes") == 2);
        // the promotion may not be committed yet
        await Eventually.TrueAsync("its removal",
            async () => await _nodes[0].AskAsync("RAFT.NODE", "REMOVE", "2") == "+OK");
        Assert.That(await _nodes[1].Process.ExitAsync(), Is.Zero);

        await StartAsync(_nodes[1], _nodes[0].Address);
        Assert.That((await _nodes[1].InfoAsync()).State, Is.EqualTo("uninitialized"), "whatever started it again");
        Assert.That(await _nodes[1].AskAsync("RAFT.CLUSTER", "JOIN", _nodes[0].Address), Is.EqualTo("+OK"),
            "unless somebody means it");
    }

    /// <summary>The process died between the decision and the first entry of the log.</summary>
    [Test]
    public async Task AnInterruptedBootstrap_IsFinishedAtTheNextStart()
    {
        const string cluster = "0123456789abcdef0123456789abcdef";
        using (DataDirectory directory = DataDirectory.Open(_nodes[0].Directory, new PosixDisk()))
        using (MetadataFile metadata = MetadataFile.Open(directory))
            metadata.Save(metadata.Current with { ClusterId = cluster, NodeId = 1, IsFounding = true });

        foreach (TestNode node in _nodes)
            Start(node);
        Assert.That(await FormedAsync(), Is.EqualTo(cluster));
    }

    private void Start(TestNode node) => node.Start("--raft.bootstrap", List);

    private static async Task StartAsync(TestNode node, string list)
    {
        node.Start("--raft.bootstrap", list);
        await node.ReadyAsync();
    }

    private static async Task SaysAsync(TestNode node, string text)
    {
        await node.ReadyAsync();
        await node.PrintedAsync(text);
    }

    private Task<TestNode> LeaderAsync() => Eventually.GetAsync("a leader", async () =>
    {
        foreach (TestNode node in _nodes)
        {
            if (await node.TryInfoAsync() is { IsLeader: true } && await node.AskAsync("EXISTS", "any") is [':', ..])
                return node;
        }

        return null;
    });

    /// <summary>Waits until all three nodes are voters of one cluster, and returns its id.</summary>
    private Task<string> FormedAsync() => Eventually.GetAsync("one cluster of three voters", async () =>
    {
        RaftInfo?[] infos = await Task.WhenAll(_nodes.Select(node => node.TryInfoAsync()));
        return infos.All(info => info is { State: "up" } && info.Number("raft_num_nodes") == 3
            && info.Number("raft_num_voting_nodes") == 3)
            && infos.DistinctBy(info => info!.Field("raft_dbid")).Count() == 1 ? infos[0]!.Field("raft_dbid") : null;
    });
}
