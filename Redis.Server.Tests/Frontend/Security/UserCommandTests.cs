using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>The subcommands of ACL in a cluster whose users are replicated.</summary>
internal sealed class UserCommandTests() : FreshSimulation("--user own on >pw %R~a +get --acllog-max-len 2")
{
    private const string Modifier = "-ERR Error in ACL SETUSER modifier";

    [TestCase("SETUSER 'a b' on", $"-{AclRules.InvalidName}", 1)]
    [TestCase("SETUSER own off <no", $"{Modifier} '<no': The password you are trying to remove", 1)]
    [TestCase("DELUSER own default", $"-{AclRules.CannotRemoveDefault}", 1)]
    [TestCase("SETUSER own off secret", $"{Modifier} 'secret': Syntax error", 0)]
    [TestCase("SETUSER own off (+get", "-ERR Unmatched parenthesis in acl selector starting at '(+get'.", 0)]
    [TestCase("LOAD", "-ERR This Redis instance is not configured to use an ACL file.", 0)]
    [TestCase("SAVE", "-ERR This Redis instance is not configured to use an ACL file.", 0)]
    public void ARefusedChange_ChangesNoUser(string change, string error, int entries)
    {
        (string users, long index) = (Cluster[1].Call("ACL LIST"), SettledIndex());

        Assert.That(Cluster[1].Call($"ACL {change}"), Does.StartWith(error));
        Assert.That(SettledIndex() - index, Is.EqualTo(entries));
        Assert.That(Cluster.Nodes.Select(node => node.Call("ACL LIST")), Is.All.EqualTo(users));
    }

    [Test]
    public void AConfiguredUser_IsDeletedAtAllNodes()
    {
        Assert.That(Cluster[2].Call("ACL DELUSER nobody own"), Is.EqualTo("1"));
        Cluster.Converge();
        Assert.That(Cluster.Nodes.Select(node => node.Call("ACL GETUSER own")), Is.All.EqualTo("nil"));
    }

    [Test]
    public void ADeletedUser_StaysDeleted_AtANodeThatStartsFromASnapshot([Values] bool wasChanged)
    {
        if (wasChanged)
            Cluster[1].Call("ACL SETUSER own +set");

        Assert.That(Cluster[1].Call("ACL DELUSER own"), Is.EqualTo("1"));
        Cluster.Converge();
        Cluster[2].Compact();
        Cluster[2].Restart();
        Cluster.Converge();

        Assert.That(Cluster[2].Call("AUTH own pw"), Does.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ADeletionThatArrivesInASnapshot_EndsTheUsersConnections()
    {
        Cluster[1].Call("ACL SETUSER ann on >pw ~* +@all");
        SimulatedClient ann = Cluster[2].Connect();
        Assert.That(ann.Call("AUTH ann pw"), Is.EqualTo("OK"));
        Cluster.Network.Hold(1, 2);
        Cluster[1].Call("ACL DELUSER ann");
        Cluster[1].Compact();
        Cluster.Network.Reset(1, 2);
        Cluster.Network.Heal();
        Cluster.Converge();
        Cluster.RunFor(100);

        Assert.That((Cluster[2].Server.Host.Snapshots.ReceivedCount > 0, ann.IsClosed), Is.EqualTo((true, true)));
        Assert.That(Cluster[2].Call("AUTH ann pw"), Does.StartWith("-WRONGPASS"));
    }

    [Test]
    public void AChangeOfAConfiguredUser_KeepsItsOtherRules()
    {
        Assert.That(Cluster[2].Call("ACL SETUSER own '' ~b &c (~* &* +@all)"), Is.EqualTo("OK"));
        Cluster.Converge();
        Assert.That(Cluster[3].Call("ACL GETUSER own"), Is.EqualTo(
            $"[flags, [on, sanitize-payload], passwords, [{AclPassword.Hash("pw"u8)}], commands, -@all +get, "
            + "keys, %R~a ~b, channels, &c, selectors, [[commands, +@all, keys, ~*, channels, &*]]]"));
    }

    [Test]
    public void DryRun_SaysWhatAUserMayDo()
    {
        Assert.That(Cluster[2].Call("ACL SETUSER own +config|get +publish"), Is.EqualTo("OK"));
        foreach ((string request, string reply) in ((string, string)[])
        [
            ("own GET a", "OK"),
            ("own CONFIG GET port", "OK"),
            ("own GET b", "User own has no permissions to access the 'b' key"),
            ("own PUBLISH c m", "User own has no permissions to access the 'c' channel"),
            ("own CONFIG SET port 1", "User own has no permissions to run the 'config|set' command"),
            ("own GET", "-ERR wrong number of arguments for 'get' command"),
            ("own NOPE", "-ERR Command 'NOPE' not found"),
            ("nobody GET a", "-ERR User 'nobody' not found"),
        ])
        {
            Assert.That(Cluster[2].Call($"ACL DRYRUN {request}"), Is.EqualTo(reply));
        }
    }

    [TestCase("GENPASS", "^[0-9a-f]{64}$")]
    [TestCase("GENPASS 5", "^[0-9a-f]{2}$")]
    [TestCase("GENPASS 4096", "^[0-9a-f]{1024}$")]
    [TestCase("GENPASS 4097", "^-ERR ACL GENPASS argument")]
    [TestCase("GENPASS 0", "^-ERR ACL GENPASS argument")]
    [TestCase("GENPASS x", "^-ERR value is not an integer")]
    [TestCase("GENPASS 8 8", "^-ERR unknown subcommand or wrong number")]
    [TestCase("CAT", "string, array, ")]
    [TestCase("CAT HyperLogLog", @"^\[pf\w+(, pf\w+)+\]$")]
    [TestCase("CAT array", @"^\[\]$")]
    [TestCase("CAT nope", "^-ERR Unknown category 'nope'$")]
    [TestCase("CAT read write", "^-ERR unknown subcommand or wrong number")]
    public void AnOptionalArgument_IsChecked(string request, string pattern)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(Cluster[1].Call($"ACL {request}"), Does.Match(pattern));
    }

    [Test]
    public void TheLog_KeepsTheNewestDenials_UntilItIsReset()
    {
        Cluster[1].Connect().Pipeline("AUTH own pw", "GET x", "GET y", "GET z");
        SimulatedClient admin = Cluster[1].Connect();
        string Objects(string request)
        {
            admin.Send(request);
            return string.Concat(admin.ReadReply().Elements.Select(entry => entry.Elements[7].AsString));
        }

        Assert.That(admin.Pipeline("ACL LOG RESET now", "ACL LOG RESE"), Is.All.StartsWith("-ERR"));
        Assert.That((Objects("ACL LOG"), Objects("ACL LOG 1"), Objects("ACL LOG -1")), Is.EqualTo(("zy", "z", "")));
        Assert.That(admin.Pipeline("ACL LOG RESET", "ACL LOG"), Is.EqualTo(new[] { "OK", "[]" }));
    }

    [Test]
    public void ACommandThatIsRevokedBeforeExec_FailsAlone_AlsoAtALaggingNode()
    {
        Cluster[2].Call("ACL SETUSER own ~* +set +incr +multi +exec");
        SimulatedClient client = Cluster[2].Connect();
        client.Pipeline("AUTH own pw", "MULTI", "SET k v", "INCR n");
        Cluster[2].Call("ACL SETUSER own -incr");
        Cluster[2].WithholdEntries();
        Cluster[3].Call("ACL SETUSER other on");
        client.Send("EXEC");
        Cluster.RunFor(100);
        Cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Does.StartWith("[OK, -NOPERM ACLs rules changed"));
        Assert.That(Cluster[1].Call("MGET k n"), Is.EqualTo("[v, nil]"));
    }

    [Test]
    public void ARevocationBetweenAReservationAndItsClaim_Succeeds_AndTheElementIsDelivered()
    {
        SimulatedClient ann = Cluster[2].Connect(), admin = Cluster[2].Connect();
        admin.Call("ACL SETUSER ann on nopass ~* +@all");
        Assert.That(ann.Call("AUTH ann x"), Is.EqualTo("OK"));
        ann.Send("BLPOP list 0");
        WaitForBlocked(Cluster[2], 1);
        Cluster[2].WithholdEntries();
        Cluster[1].Call("RPUSH list job");
        admin.Send("ACL SETUSER ann -blpop");
        Cluster.RunFor(100);
        Cluster[2].WithholdEntries(false);

        Assert.That((admin.Read(), ann.Read(), Cluster[1].Call("LLEN list")), Is.EqualTo(("OK", "[list, job]", "0")));
        Assert.That(ann.Call("BLPOP list 0"), Does.StartWith("-NOPERM"));
    }

    [TestCase("ann", "-NOPERM User ann has been deleted", "1")]
    [TestCase("own", "2", "2")]
    [LongInGate(DefaultCases = 1)]
    public void ARequestFromALaggingGroup_IsRefused_OnlyIfItsUserWasDeleted(string user, string reply, string value)
    {
        using SimulatedShards shards = SimulatedShards.Start(
            new ClusterSettings { Nodes = 1, Options = "--user own on >pw ~* +incr" });
        Assert.That(shards[0].Call("ACL SETUSER ann on >pw ~* +incr"), Is.EqualTo("OK"));
        SimulatedClient client = shards[1].Nodes[0].Connect();
        Assert.That(client.Pipeline($"AUTH {user} pw", "INCR b"), Is.EqualTo(new[] { "OK", "1" }));
        shards[1].Nodes[0].WithholdEntries();
        shards[0].Nodes[0].Connect().Send("ACL DELUSER ann");
        shards.Cluster.RunFor(100);

        Assert.That((client.Call("INCR b"), shards[0].Call("GET b")), Is.EqualTo((reply, value)));
        shards[1].Nodes[0].WithholdEntries(false);
        shards.Settle();
        Assert.That(shards.Groups.Select(group => group.Call("ACL USERS")), Is.All.EqualTo("[default, own]"));
    }
}
