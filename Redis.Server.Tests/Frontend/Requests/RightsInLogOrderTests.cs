using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>An acknowledged change of users holds at a node that has not applied it yet, leader or follower.</summary>
[TestFixture(1)]
[TestFixture(2)]
internal sealed class RightsInLogOrderTests(int lagging)
{
    private SimulatedCluster _cluster = null!;
    private SimulatedClient _ann = null!;

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start();
        _cluster[1].Call("ACL SETUSER ann on >pw ~* &* +@all -lpush");
        _cluster[1].Call("SET k before");
        _ann = _cluster[lagging].Connect();
        Assert.That(_ann.Call("AUTH ann pw"), Is.EqualTo("OK"));
    }

    [TearDown]
    public void Stop()
    {
        _ann.Dispose();
        _cluster.Dispose();
    }

    [TestCase("-set", "SET k after", "-NOPERM User ann has no permissions to run the 'set' command")]
    [TestCase("resetkeys", "GET k", "-NOPERM No permissions to access a key")]
    [TestCase("resetkeys", "RAFT.ONCE token DEL k", "-NOPERM No permissions to access a key")]
    [TestCase("resetkeys", "BLPOP list 0", "-NOPERM No permissions to access a key")]
    [TestCase("resetchannels", "PUBLISH channel m", "-NOPERM No permissions to access a channel")]
    [TestCase("resetchannels", "SUBSCRIBE channel", "-NOPERM No permissions to access a channel")]
    [TestCase("-set", "EVAL \"return redis.call('SET', 'k', 'after')\" 0", "-ERR ACL failure in script")]
    [TestCase("-acl", "ACL SETUSER ann +@all", "-NOPERM User ann has no permissions to run the 'acl|setuser' command")]
    [TestCase("-config", "CONFIG SET maxclients 7", "-NOPERM User ann has no permissions to run the 'config|set' command")]
    [LongInGate(DefaultCases = 4)]
    public void ARevokedPermission_IsRefused(string rule, string request, string refusal)
    {
        Assert.That(AfterChange($"ACL SETUSER ann {rule}", _ann, request)[0], Does.StartWith(refusal));
        Assert.That(_cluster[lagging].Call("ACL LOG"), Does.Contain("ann"));
        AssertUnchanged();
    }

    [Test]
    public void ATransactionWithARevokedCommand_IsRefusedAsAWhole()
    {
        string[] replies = AfterChange("ACL SETUSER ann -incr", _ann, "MULTI", "SET k after", "INCR n", "EXEC");

        Assert.That(replies[^1], Does.StartWith("-EXECABORT").And.Contain("NOPERM"));
        AssertUnchanged();
    }

    [TestCase("-set", "RAFT.ONCE t;SET k after")]
    [TestCase("-get", "GET k")]
    [TestCase("-set", "EVAL \"return redis.call('SET', 'k', 'after')\" 0")]
    public void ATransactionOfAnyKind_GetsTheCurrentRights(string rule, string commands)
    {
        string[] replies = AfterChange($"ACL SETUSER ann {rule}", _ann, ["MULTI", .. commands.Split(';'), "EXEC"]);

        Assert.That(replies[^1], Does.Contain("no permissions"));
        AssertUnchanged();
    }

    [Test]
    public void EachWriteOfAPipeline_IsCheckedByItself()
    {
        string[] replies = AfterChange("ACL SETUSER ann -set", _ann, "INCR n", "SET k after", "INCR n", "SET k after");

        Assert.That(replies.Select(reply => reply.Split(' ')[0]), Is.EqualTo(["1", "-NOPERM", "2", "-NOPERM"]));
        AssertUnchanged();
    }

    [Test]
    public void ARequest_IsNotCheckedAsTheUserOfThePreviousOne()
    {
        SimulatedClient admin = _cluster[lagging].Connect();
        Assert.That(admin.Call("SET other v"), Is.EqualTo("OK"));

        Assert.That(AfterChange("ACL SETUSER ann -set", _ann, "SET k after")[0], Does.StartWith("-NOPERM"));
        Assert.That(admin.Call("EVAL \"return redis.call('SET', 'other', 'w')\" 0"), Is.EqualTo("OK"));
    }

    [Test]
    public void AStoredReply_NeedsThePermission_AndARefusalIsNotStored()
    {
        const string request = "RAFT.ONCE t GETSET k before";
        Assert.That(_ann.Call(request), Is.EqualTo("before"));

        Assert.That(AfterChange("ACL SETUSER ann resetkeys", _ann, request, "RAFT.ONCE u INCR n"),
            Is.All.StartWith("-NOPERM"));
        Assert.That(AfterChange("ACL SETUSER ann ~*", _ann, request, "RAFT.ONCE u INCR n"),
            Is.EqualTo(["before", "1"]));
    }

    /// <summary>The waiter's own node cannot object in time, so the other nodes must know the user.</summary>
    [Test]
    [LongInGate(DefaultCases = 2)]
    public void AWaiter_IsNotServedAfterARevocation([Values("", "RAFT.ONCE t ")] string token, [Values] bool restarts)
    {
        _ann.Send($"{token}BLPOP list 0");
        _cluster.RunFor(100);
        if (restarts)
        {
            _cluster[3].Compact();
            _cluster[3].Restart();
            _cluster.Converge();
        }

        _cluster[lagging].WithholdEntries();
        Assert.That(_cluster[3].Connect().Pipeline("ACL SETUSER ann -blpop", "RPUSH list job", "LLEN list"),
            Is.EqualTo(["OK", "1", "1"]));
        _cluster[lagging].WithholdEntries(false);

        Assert.That(_ann.Read(), Does.StartWith("-NOPERM"));
    }

    [Test]
    public void TheFirstRestrictionOfTheDefaultUser_Holds()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[lagging].Connect();
        cluster[lagging].WithholdEntries();
        Assert.That(cluster[3].Call("ACL SETUSER default -set"), Is.EqualTo("OK"));
        client.Send("SET k v");
        cluster.RunFor(100);
        cluster[lagging].WithholdEntries(false);

        Assert.That(client.Read(), Does.StartWith("-NOPERM"));
    }

    [Test]
    public void ADeletedUser_WritesNothing()
    {
        _cluster[lagging].WithholdEntries();
        Assert.That(_cluster[3].Call("ACL DELUSER ann"), Is.EqualTo("1"));
        _ann.Send("SET k after");
        _cluster.RunFor(100);
        _cluster[lagging].WithholdEntries(false);
        _cluster.RunUntil(() => _ann.IsClosed);

        AssertUnchanged();
    }

    /// <summary>Such a node still has its old users, so it takes no write.</summary>
    [TestCase("ACL SETUSER ann -set")]
    [TestCase("ACL DELUSER ann")]
    public void ANodeThatLoadsASnapshot_PassesOnNoRevokedWrite(string change)
    {
        SimulatedNode follower = _cluster[lagging + 1];
        SimulatedClient client = follower.Connect();
        Assert.That(client.Call("AUTH ann pw"), Is.EqualTo("OK"));
        follower.StallSnapshotLoading();
        _cluster.Network.Hold(1, follower.Id);
        _cluster[1].Call(change);
        _cluster[1].Compact();
        _cluster.Network.Reset(1, follower.Id);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => follower.IsInstallingSnapshot);

        Assert.That(client.Call("SET k after"), Does.StartWith("-LOADING"));
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("before"));
    }

    [Test]
    public void ANodeThatStartsFromASnapshot_RefusesTheSameWrites()
    {
        _cluster[lagging].WithholdEntries();
        _cluster[3].Call("ACL SETUSER ann -set");
        _cluster[3].Compact();
        _cluster[3].Restart();
        _ann.Send("SET k after");
        _cluster.RunFor(100);
        _cluster[lagging].WithholdEntries(false);

        Assert.That(_ann.Read(), Does.StartWith("-NOPERM"));
        AssertUnchanged();
        Assert.That(_cluster.Nodes.Select(node => ReplicatedUsers.Of(node.Server.Context).Revision),
            Has.All.EqualTo(2));
    }

    [Test]
    public void AGrantedPermission_IsAccepted_InTheOrderOfThePipeline() => Assert.That(
        AfterChange("ACL SETUSER ann +lpush", _ann, "RPUSH list a", "LPUSH list b", "LRANGE list 0 -1"),
        Is.EqualTo(new[] { "1", "2", "[b, a]" }));

    [Test]
    public void AnUnrelatedChange_RefusesNothing() => Assert.That(
        AfterChange("ACL SETUSER bob on", _ann, "SET k after", "GET k", "ACL SETUSER carl on"),
        Is.EqualTo(new[] { "OK", "after", "OK" }));

    [TestCase("ACL SETUSER ann resetpass >new", "AUTH ann pw", "-WRONGPASS")]
    [TestCase("ACL SETUSER ann off", "HELLO 2 SETNAME n AUTH ann pw", "-WRONGPASS")]
    [TestCase("ACL SETUSER bob on >pw", "AUTH bob pw", "OK")]
    public void ALogin_IsDecidedByTheCurrentUsers(string change, string login, string reply) =>
        Assert.That(AfterChange(change, _cluster[lagging].Connect(), login)[0], Does.StartWith(reply));

    [Test]
    public void ALogin_NeedsNoMajority()
    {
        SimulatedClient client = _cluster[lagging].Connect();
        Assert.That(client.Call("PING"), Is.EqualTo("PONG"));
        _cluster.Network.Partition(lagging);

        Assert.That(client.Call("AUTH ann pw"), Is.EqualTo("OK"));
    }

    private string[] AfterChange(string change, SimulatedClient client, params string[] requests)
    {
        _cluster[lagging].WithholdEntries();
        Assert.That(_cluster[3].Call(change), Is.EqualTo("OK"));
        client.Send(requests);
        _cluster.RunFor(100);
        _cluster[lagging].WithholdEntries(false);
        return [.. requests.Select(_ => client.Read())];
    }

    private void AssertUnchanged() =>
        Assert.That(_cluster.Nodes.Select(node => node.Call("GET k")).ToList(), Has.All.EqualTo("before"));
}
