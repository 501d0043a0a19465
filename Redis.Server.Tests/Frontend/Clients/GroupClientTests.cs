using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>Client ids and names work at every node. The nodes log in to each other with the least rights.</summary>
internal sealed class GroupClientTests
{
    private SimulatedCluster _cluster = null!;
    private SimulatedClient _target = null!;
    private SimulatedClient _caller = null!;
    private string _id = "";

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Options = "--raft.cluster-user nodes --raft.cluster-password pw "
                + "--user nodes on >pw +raft.peer +raft.node +raft.nodeshutdown",
        });
        _target = _cluster[2].Connect();
        _caller = _cluster[3].Connect();
        _id = _target.Pipeline("CLIENT SETNAME worker", "CLIENT ID")[1];
    }

    [TearDown]
    public void Stop()
    {
        _target.Dispose();
        _caller.Dispose();
        _cluster.Dispose();
    }

    [Test]
    public void Ids_DifferBetweenNodesAndRestarts_AndSurviveLua()
    {
        List<string> ids = [.. Ids()];
        _cluster[2].Restart();
        _cluster.RunFor(1000);
        ids.AddRange(Ids());

        Assert.That(ids.Select(id => long.Parse(id, CultureInfo.InvariantCulture)),
            Is.Unique.And.All.LessThan(1L << 53));
        Assert.That(_caller.Call($"EVAL \"return tostring(ARGV[1] + 0)\" 0 {_id}"), Is.EqualTo(_id));
        Assert.That(_cluster.Nodes.Select(node => node.Call($"CLIENT KILL ID {_id}")), Has.All.EqualTo("0"));

        IEnumerable<string> Ids() => Enumerable.Range(0, 60).Select(i => _cluster[1 + (i % 3)].Call("CLIENT ID"));
    }

    [Test]
    public void KillById_ReachesAnotherNode_WithoutWaitingForASilentOne()
    {
        Assert.That(_caller.Call($"CLIENT KILL ID {_id} TYPE pubsub"), Is.EqualTo("0"));
        Assert.That(_caller.Pipeline("MULTI", $"CLIENT KILL ID {_id}", "EXEC")[2], Does.Contain("-ERR a transaction"));
        _cluster[1].StallApply();
        _caller.Send($"CLIENT KILL ID {_id}");
        Assert.That(_caller.Read(TimeSpan.FromMilliseconds(100)), Is.EqualTo("1"));
        Assert.That(_caller.Call($"CLIENT KILL ID {_id}"), Does.StartWith("-TIMEOUT"));
        Assert.That(_target.IsClosed);
    }

    [TestCase("", "nil")]
    [TestCase("ERROR", "-UNBLOCKED")]
    public void Unblock_ReachesAnotherNode_BeforeTheNextCommand(string reason, string reply)
    {
        Assert.That(_caller.Call($"CLIENT UNBLOCK {_id}"), Is.EqualTo("0"));
        _target.Send("BLPOP q 0");
        _cluster.RunFor(50);
        _cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(50));
        Assert.That(_caller.Pipeline($"CLIENT UNBLOCK {_id} {reason}", "RPUSH q job", "LLEN q"), Has.All.EqualTo("1"));
        Assert.That(_target.Read(), Does.StartWith(reply));
    }

    [Test]
    public void ListAndKill_CoverTheGroup_ByIdOrWithTheOption()
    {
        string own = _caller.Call("CLIENT ID");
        Assert.That(_caller.Call($"CLIENT LIST ID {_id} {own}"), Does.Match($"^id={_id} .*worker.*\nid={own} .*\n$"));
        Assert.That(_caller.Call("CLIENT LIST"), Does.Not.Contain("name=worker"));
        Assert.That(_caller.Call("CLIENT KILL TYPE normal"), Is.EqualTo("0"));

        _caller.Call("CONFIG SET raft.client-scope group");
        Assert.That(_caller.Call("CLIENT LIST"), Does.Match($"^id={own} .*\nid={_id} .*\n$"));
        Assert.That(_caller.Call("CLIENT LIST TYPE pubsub"), Is.Empty);
        Assert.That(_caller.Call("CLIENT KILL 10.0.0.9:1"), Is.EqualTo("-ERR No such client"));
        _cluster[1].Crash();
        _cluster.RunFor(3000);
        Assert.That(_caller.Call("CLIENT KILL TYPE normal SKIPME no"), Is.EqualTo("2"));
        _cluster.RunUntil(() => _target.IsClosed && _caller.IsClosed);
    }

    [TestCase("SUBSCRIBE __redis__:invalidate", "", "message, __redis__:invalidate")]
    [TestCase("HELLO 3", "BCAST", "invalidate")]
    public void Invalidations_ReachAnotherNode(string listen, string mode, string message)
    {
        Track(listen, mode);
        _cluster.RunFor(10_000);
        _cluster[1].Call("SET k v");
        Assert.That(_target.Read(), Is.EqualTo($"[{message}, [k]]"));
        _cluster[1].Call("FLUSHALL");
        Assert.That(_target.Read(), Is.EqualTo($"[{message}, nil]"));
        _caller.Call("CLIENT TRACKING OFF");
        _cluster.RunFor(10_000);
        Assert.That(_target.Available, Is.Zero);
    }

    [Test]
    public void ATargetThatHasLeft_BreaksTheRedirection()
    {
        _caller.Call("HELLO 3");
        Track();
        _target.Dispose();
        Assert.That(_caller.Read(), Is.EqualTo($"[tracking-redir-broken, {_id}]"));
        _cluster[1].Call("SET k v");
        Assert.That(_caller.Read(), Is.EqualTo($"[tracking-redir-broken, {_id}]"));
        Assert.That(_caller.Call($"CLIENT TRACKING ON REDIRECT {_id}"), Does.EndWith("does not exist"));
    }

    [Test]
    public void IfInvalidationsCannotBeDelivered_TheCacheIsFlushed_UntilAfterTrackingEnds([Values] bool crashes)
    {
        Track();
        _cluster.RunFor(50);
        if (crashes)
            _cluster[3].Crash();
        else
            _cluster.Network.Cut(3, 2);

        Assert.That(_target.Read(TimeSpan.FromSeconds(10)), Is.EqualTo("[invalidate, nil]"));
        _cluster.RunUntil(() => _caller.IsClosed);
        int flushes = _target.Available;
        _cluster.RunUntil(() => _target.Available > flushes, TimeSpan.FromSeconds(10));
    }

    [Test]
    public void ASlowNode_EndsNoTrackingConnection(
        [Values("pause", "freeze", "stall")] string cause, [Values(2, 3)] int node)
    {
        Track();
        _cluster.RunFor(50);
        if (cause == "pause")
            _cluster[node].Call("CLIENT PAUSE 9000 ALL");

        _cluster[node].Pause(cause == "freeze");
        _cluster[node].StallApply(cause == "stall");
        _cluster.RunFor(9000);
        _cluster[node].Pause(false);
        _cluster[node].StallApply(false);
        _cluster.RunFor(2000);
        while (_target.Available > 0)
            Assert.That(_target.Read(), Is.EqualTo("[invalidate, nil]"));

        Assert.That(_caller.Call("GET k"), Is.EqualTo("nil"));
        _cluster[1].Call("SET k v");
        Assert.That((_target.Read(), _caller.IsClosed), Is.EqualTo(("[invalidate, [k]]", false)));
    }

    [Test]
    public void AMalformedRequestOfAPeer_GetsAnError()
    {
        string prefix = $"RAFT.NODE CLIENTS {_cluster[3].Server.Host.Self.ClusterId} {_cluster[3].MemberId}";
        string[] tails = ["", "0 LIST", " KILL", " UNBLOCK", " X", " INVALIDATE", " INVALIDATE 1 1 5 2 k"];
        Assert.That(_caller.Pipeline([.. tails.Select(tail => prefix + tail)]), Has.All.StartsWith("-ERR"));
    }

    private void Track(string listen = "HELLO 3", string mode = "")
    {
        _target.Call(listen);
        Assert.That(_caller.Pipeline($"CLIENT TRACKING ON REDIRECT {_id} {mode}", "CLIENT GETREDIR", "GET k"),
            Is.EqualTo((string[])["OK", _id, "nil"]));
    }
}
