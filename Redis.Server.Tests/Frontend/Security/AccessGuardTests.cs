using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Both edges of the rules for logins and permissions that generated requests rarely meet.</summary>
internal sealed class AccessGuardTests() : FreshSimulation("--raft.cluster-user nodes --raft.cluster-password pw")
{
    [TestCase("-select +select|1", "SELECT 1", "SELECT 2")]
    [TestCase("-ping -echo +echo|a", "ECHO A", "PING a")]
    [TestCase("-ping +ping|a", "PING a", "PING")]
    [TestCase("resetchannels &a*", "PSUBSCRIBE a*", "PSUBSCRIBE ab*")]
    [TestCase("resetchannels &a*", "SUBSCRIBE a1 a2", "SUBSCRIBE a1 b")]
    [TestCase("nocommands +get", "GET k", "DEL k")]
    [LongInGate(DefaultCases = 2)]
    public void ARule_AllowsOneCall_AndNotItsNeighbour(string rules, string allowed, string denied)
    {
        string[] replies = Cluster[2].Connect()
            .Pipeline($"ACL SETUSER ann on nopass ~* &* +@all {rules}", "AUTH ann x", denied, allowed);

        Assert.That(replies[2], Does.StartWith("-NOPERM"));
        Assert.That(replies[3], Does.Not.StartWith("-"));
    }

    [Test]
    public void TheNodes_CannotBeLockedOut(
        [Values("DELUSER a nodes", "SETUSER nodes off", "SETUSER nodes <pw", "SETUSER nodes -raft.peer")] string change)
    {
        Assert.That(Cluster[2].Connect().Pipeline("ACL SETUSER nodes on >pw ~* &* +@all", "ACL SETUSER nodes >next"),
            Is.All.EqualTo("OK"));
        Assert.That(Cluster[2].Call($"ACL {change}"), Does.Contain("would be locked out"));
    }

    [TestCase("on >pw +@all", "off <other", "-ERR Error in ACL SETUSER modifier '<other'")]
    [TestCase("on >other +@all", "-get", "OK")]
    public void AChangeThatLocksNoNodeOut_GetsItsOwnReply(string before, string change, string reply) =>
        Assert.That(Cluster[2].Connect().Pipeline($"ACL SETUSER nodes {before}", $"ACL SETUSER nodes {change}")[1],
            Does.StartWith(reply));

    [TestCase("on >pw", ExpectedResult = "nil")]
    [TestCase("off >pw", ExpectedResult = "-NOPERM User nodes has no permissions to run the 'get' command")]
    [TestCase("on >other", ExpectedResult = "-NOPERM User nodes has no permissions to run the 'get' command")]
    [LongInGate(DefaultCases = 1)]
    public string TheNodesPassword_GivesTheRightsOfTheirUser_OnlyIfThatUserAcceptsIt(string rules) =>
        Cluster[2].Connect().Pipeline($"ACL SETUSER nodes {rules} ~* +@all", "AUTH nodes pw", "GET k")[2];

    [TestCase("DELUSER ann", ExpectedResult = true)]
    [TestCase("SETUSER ann -raft.peer", ExpectedResult = true)]
    [TestCase("SETUSER ann -get", ExpectedResult = false)]
    public bool ALink_NeedsTheClustersId_AndEndsWithItsPermission(string change)
    {
        using SimulatedClient link = Cluster[1].Connect();
        string Handshake(string id) => $"RAFT.PEER {GroupVersion.Newest} {id} 9 {Cluster[1].MemberId} 127.0.0.1:1";
        Assert.That(Cluster[1].Call(Handshake(new string('f', 32))), Does.Contain("belongs to cluster"));
        link.Pipeline("ACL SETUSER ann on >pw +@all", "AUTH ann pw");
        Assert.That(link.Call(Handshake(Cluster[1].Server.Host.Self.ClusterId)), Does.StartWith("OK"));

        Cluster[1].Call($"ACL {change}");
        Cluster.RunFor(20);
        return link.IsClosed;
    }

    [Test]
    public void ALaggingNode_AcceptsNoAnonymousWrite_OnceTheDefaultUserIsOff()
    {
        using SimulatedClient admin = Cluster[3].Connect();
        admin.Pipeline("ACL SETUSER admin on nopass ~* +@all", "AUTH admin x");
        Cluster[2].WithholdEntries();
        admin.Call("ACL SETUSER default off");
        Cluster.RunFor(200);
        using SimulatedClient late = Cluster[2].Connect();
        late.Send("SET k v");
        Cluster.RunFor(50);
        Cluster[2].WithholdEntries(false);

        Assert.That((late.Read()[..7], admin.Call("GET k")), Is.EqualTo(("-NOAUTH", "nil")));
    }

    [Test]
    public void AUserThatHidAConfiguredOne_LeavesATombstone_AlsoIfTheDeletingNodeConfiguresNone()
    {
        ReplicatedUsers users = new(Workload.Table, _ => { });
        users.Adopt("ann", "on");
        users.Delete("ann", isLocal: false);
        Assert.That((users.TryFind("ann", out AclRights? rights), rights is null), Is.EqualTo((true, true)));
    }

    [Test]
    public void ASnapshot_KeepsTheMomentFromWhichAPasswordIsRequired()
    {
        ReplicatedUsers users = new(Workload.Table, _ => { }) { EntryTime = () => 1000 };
        users.Adopt("default", "on >pw +@all");
        users.EntryTime = () => 2000;
        users.Adopt("ann", "on");
        RdbExtras extras = [];
        users.Save(extras);

        ReplicatedUsers restored = new(Workload.Table, _ => { });
        restored.Restore(extras);
        Assert.That((restored.LocksOut(1000), restored.LocksOut(1001)), Is.EqualTo((false, true)));
    }

    [TestCase("ann", "on >pw +get", "pw", ExpectedResult = null)]
    [TestCase("bob", "on >pw +get", "pw", ExpectedResult = "NOAUTH")]
    [TestCase("ann", "on >pw +get", "", ExpectedResult = "NOAUTH")]
    [TestCase("ann", "on >pw +get", "other", ExpectedResult = "NOAUTH")]
    [TestCase("ann", "off >pw +get", "pw", ExpectedResult = "NOAUTH")]
    [TestCase("ann", "on >pw +ping", "pw", ExpectedResult = "NOPERM")]
    public string? ARelayedLogin_MustHoldHereToo(string name, string rules, string password)
    {
        UserDirectory users = new(Workload.Table, new ServerOptions(ModuleList.All).Security);
        users.SetLocal(name, users.Rules.Parse(rules));
        string hash = password.Length == 0 ? "" : AclPassword.Hash(AclText.Bytes(password));
        return new ClientLogin(new AclUser("ann", users.Rules.Parse("on +get")), hash, users.Table)
            .Describe().Validate(users)?[..6];
    }

    [TestCase("192.0.2.1", "", ExpectedResult = true)]
    [TestCase("192.0.2.1", "pw", ExpectedResult = false)]
    [TestCase("::ffff:127.0.0.2", "", ExpectedResult = false)]
    public bool ProtectedMode_RejectsOtherMachines_UntilThereIsAPassword(string address, string password)
    {
        ServerOptions options = new(ModuleList.All);
        UserDirectory users = new(Workload.Table, options.Security);
        users.SetDefaultPassword(password);
        return new ProtectedMode(options, users).Rejects(new IPEndPoint(IPAddress.Parse(address), 1));
    }

    [Test]
    public void ProtectedMode_AdmitsAUnixSocket() =>
        Assert.That(ProtectedMode.IsLocal(new UnixDomainSocketEndPoint("redis.sock")));

    [Test]
    public void AUserThatTheFileNoLongerHas_CannotLogIn()
    {
        UserDirectory users = new(Workload.Table, new ServerOptions(ModuleList.All).Security);
        users.SetLocal("ann", users.Rules.Parse("on nopass"));
        users.ReplaceLocal(new Dictionary<string, AclRights>());

        Assert.That(users.All.Select(user => user.Name), Is.EqualTo(new[] { "default" }));
    }

    [Test]
    public void AnHttpRequest_EndsTheConnection_BeforeItsBodyRuns([Values("POST / HTTP/1.1", "Host: a")] string line)
    {
        using SimulatedClient client = Cluster[1].Connect();
        client.Send(line, "SET k v");
        Cluster.RunUntil(() => client.IsClosed);

        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo("nil"));
    }
}
