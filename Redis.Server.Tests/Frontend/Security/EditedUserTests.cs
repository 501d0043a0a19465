using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>The last change of a user wins, whether it comes from the members' files or from a command.</summary>
internal sealed class EditedUserTests : UserFileSimulation
{
    [Test]
    public void InAHeldGroup_AnEditedPassword_Wins_OnceAllMembersHaveIt_AndOnlyOnce(
        [Values("app", "default")] string user, [Values] bool hasSnapshots)
    {
        Start(3, LineOf(user, "old"), version: GroupVersion.OldestPeer);
        Administer($"ACL SETUSER {user} resetpass >set");
        foreach ((string present, string edited) in (ReadOnlySpan<(string, string)>)[("set", "new"), ("new", "newer")])
        {
            foreach (SimulatedNode node in Cluster.Nodes)
            {
                Assert.That(Accepted(user), Is.EqualTo(present));
                if (hasSnapshots)
                    Cluster.Nodes.ToList().ForEach(one => one.Compact());

                Restart(node, LineOf(user, edited));
            }
        }

        Assert.That(Accepted(user), Is.EqualTo("newer"));
        Assert.That(Warnings(), Is.All.Empty);
        Administer($"ACL SETUSER {user} resetpass >set");
        RestartAll(LineOf(user, "newer"));
        Assert.That(Accepted(user), Is.EqualTo("set"));
    }

    // The steps are a node with its next password, or a command. A dash stands for no line.
    [TestCase("1=new 2=new 3=new 2=old", ExpectedResult = "new")]
    [TestCase("1=new 2=new 3=new 2=old 2=new", ExpectedResult = "new")]
    [TestCase("1=new 2=new 1=old 2=old", ExpectedResult = "set")]
    [TestCase("1=new 2=new newer 3=new", ExpectedResult = "newer")]
    [TestCase("1=new newer 2=new 3=new", ExpectedResult = "new")]
    [TestCase("1=new 2=new 3=newer", ExpectedResult = "set")]
    [TestCase("1=- 2=-", ExpectedResult = "set")]
    [TestCase("1=- 2=- newer 3=-", ExpectedResult = "newer")]
    [TestCase("1=- 2=- 3=- 1=old", ExpectedResult = "")]
    [TestCase("1=- 2=- 3=- 1=old 2=old 3=old", ExpectedResult = "old")]
    public string InAHeldGroup_AMinority_ChangesNoUser(string steps)
    {
        Start(3, LineOf("app", "old"), version: GroupVersion.OldestPeer);
        Administer("ACL SETUSER app resetpass >set");
        foreach (string step in steps.Split(' '))
        {
            if (step.Split('=') is [var node, var password])
                Restart(Cluster[int.Parse(node, null)], password == "-" ? "" : LineOf("app", password));
            else
                Administer($"ACL SETUSER app resetpass >{step}");
        }

        return Accepted("app");
    }

    // The line was "on >old ~* +get +set". The result has the passwords, and the commands that are allowed.
    [TestCase("SETUSER app resetpass >set", "on >old ~* +get", ExpectedResult = "set: GET")]
    [TestCase("SETUSER app -set", "on >new ~* +set +get", ExpectedResult = "new: GET")]
    [TestCase("SETUSER app >set -set", "on >new ~* +set +get", ExpectedResult = "new: GET")]
    [TestCase("SETUSER app off", "on >new ~* +get", ExpectedResult = ": GET")]
    [TestCase("SETUSER app -set", "off >old ~* +get +set", ExpectedResult = ": GET")]
    [TestCase("SETUSER app -set", "on ~* +get +set", ExpectedResult = ": GET")]
    [TestCase("SETUSER app -set", "on >old ~* +get +set\nacl-pubsub-default allchannels", ExpectedResult = "old: GET")]
    [TestCase("SETUSER app -get -set", "on >old (~k +set)", ExpectedResult = "old: SET")]
    [TestCase("DELUSER app", "on >old ~* +get", ExpectedResult = ": ")]
    [TestCase("DELUSER app", "on >new ~* +get", ExpectedResult = "new: GET")]
    public string AnEdit_ReplacesOnlyThePartThatItChanges(string command, string edited)
    {
        Start(1, "user app on >old ~* +get +set");
        Administer($"ACL {command}");
        RestartAll($"user app {edited}");

        IEnumerable<string> allowed = ((string[])["GET k", "SET k v"])
            .Where(request => Ask(Cluster[1], $"ACL DRYRUN app {request}") == "OK").Select(request => request[..3]);
        return $"{Accepted("app")}: {string.Join(' ', allowed)}";
    }

    [Test]
    public void ARemovedLine_DeletesOnlyAUserThatCameFromIt([Values("+set", ">set")] string change)
    {
        Start(1, LineOf("app", "old"));
        Administer($"ACL SETUSER app {change}", "ACL SETUSER own on >set", "ACL SETUSER listed on >set");
        RestartAll($"{LineOf("app", "old")}\nuser listed on >set");
        RestartAll("");

        Assert.That(Ask(Cluster[1], "ACL USERS"), Is.EqualTo("[admin, default, listed, own]"));
        Assert.That(Warnings(), Has.None.Contains("'app'"));
    }

    [Test]
    public void ARemovedPassword_DoesNotOpenTheDefaultUser([Values("", "user default on nopass +@all")] string edited)
    {
        Start(1, "user default on >old +@all\nrequirepass old");
        Administer("ACL SETUSER default resetpass >set");
        RestartAll(edited);

        Assert.That(Accepted("default"), Is.EqualTo("set"));
    }

    // The result has the passwords after the rewritten file has come back, and after its next edit.
    [TestCase("app", "resetpass >set", ExpectedResult = "set, new")]
    [TestCase("default", "resetpass >set", ExpectedResult = "set, new")]
    [TestCase("app", ">set", ExpectedResult = "old, new")]
    public string AFileFromBeforeARewrite_BringsNoPasswordBack(string user, string change)
    {
        Start(1, LineOf(user, "old"));
        Administer($"ACL SETUSER {user} {change}", "CONFIG REWRITE");
        RestartAll(LineOf(user, "old"));
        string afterReturn = Accepted(user);
        RestartAll(LineOf(user, "new"));

        return $"{afterReturn}, {Accepted(user)}";
    }

    [Test]
    public void ARewrittenFile_RevertsNoLaterCommand_AndItsRequirePassCanBeEdited()
    {
        Start(1, "requirepass old");
        Administer("ACL SETUSER default resetpass >set", "CONFIG REWRITE", "ACL SETUSER default resetpass >new");
        string rewritten = File.ReadAllText(Cluster[1].ConfigFile!);
        RestartAll(rewritten);
        Assert.That(Accepted("default"), Is.EqualTo("new"));

        RestartAll($"{rewritten}\nrequirepass newer");
        Assert.That(Accepted("default"), Is.EqualTo("newer"));
    }

    [Test]
    public void InAHeldGroup_AMemberThatIsDown_DelaysTheEdit_UntilItReturnsOrIsRemoved([Values] bool returns)
    {
        Start(3, LineOf("app", "old"), version: GroupVersion.OldestPeer);
        Cluster[3].Crash();
        Cluster.RunUntil(() => Cluster.CurrentLeader is not null);
        Administer("ACL SETUSER app resetpass >set");
        Restart(Cluster[1], LineOf("app", "new"));
        Restart(Cluster[2], LineOf("app", "new"));
        Assert.That(Accepted("app"), Is.EqualTo("set"));
        Assert.That(Warnings(), Is.All.Contains("once the other members have restarted"));

        if (returns)
            Restart(Cluster[3], LineOf("app", "new"));
        else
            Administer("RAFT.NODE REMOVE 3");

        Cluster.RunFor(500);
        Assert.That(Accepted("app"), Is.EqualTo("new"));
        Assert.That(Warnings(), Is.All.Empty);
    }

    [TestCase(19, ExpectedResult = false)]
    [TestCase(20, ExpectedResult = true)]
    public bool AnEdit_Counts_OnlyIfItWasReadAfterTheLastCommand(long readAt)
    {
        UserLine line = new("on", "nopass", "-@all", UserLine.Absent);
        MemberLines lines = new();
        lines.Record(new LineAnnouncement(1, "id", ReadAt: 5, new Dictionary<string, UserLine> { ["app"] = line }));
        lines.OnUserChanged("app", LinePart.Switch, index: 20);

        Dictionary<string, UserLine> edited = new() { ["app"] = line with { Switch = "off" } };
        lines.Record(new LineAnnouncement(1, "id", readAt, edited));
        return lines.Changed.Any();
    }

    [Test]
    public void AClientWithTheReplacedPassword_IsDisconnected()
    {
        Start(3, LineOf("app", "old"));
        Administer("ACL SETUSER app resetpass >set >new");
        Restart(Cluster[1], LineOf("app", "new"));
        SimulatedClient replaced = Cluster[1].Connect(), kept = Cluster[1].Connect();
        Assert.That((replaced.Call("AUTH app set"), kept.Call("AUTH app new")), Is.EqualTo(("OK", "OK")));
        Restart(Cluster[2], LineOf("app", "new"));
        Restart(Cluster[3], LineOf("app", "new"));

        Assert.That((replaced.IsClosed, kept.IsClosed), Is.EqualTo((true, false)));
    }

    [Test]
    public void ALoneNode_NeverCallsItsNewPasswordWrong_AndHasItWhenItIsReady([Values] bool hasSnapshot)
    {
        Start(1, "requirepass old", options: "");
        Administer("ACL SETUSER default resetpass >set");
        if (hasSnapshot)
            Cluster[1].Compact();

        File.WriteAllText(Cluster[1].ConfigFile!, "requirepass new");
        Cluster[1].Crash();
        Cluster[1].Start();
        Cluster.RunUntil(() => Cluster[1].IsLoaded);
        List<string> replies = [];
        for (int attempt = 0; attempt < 10_000 && replies is not ["leader ready", ..]; attempt++)
        {
            replies.Clear();
            using SimulatedClient client = Cluster[1].Connect();
            client.Received = reply => replies.Add(SimulatedClient.Format(reply));
            client.Send("RAFT.HEALTH", "AUTH new");
            Cluster.RunUntil(() => replies.Count == 2 || client.IsClosed);
            Assert.That(replies, Has.None.Contains("WRONGPASS"));
        }

        Assert.That(replies, Is.EqualTo(["leader ready", "OK"]));
    }

    [Test]
    public void NodesThatLogInWithRequirePass_ReachEachOther_ToReplaceTheStoredOne(
        [Values] bool hasSnapshots, [Values(GroupVersion.OldestPeer, GroupVersion.Newest)] int version)
    {
        Start(3, "requirepass old", options: "", version);
        Administer("ACL SETUSER default >set");
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            if (hasSnapshots)
                node.Compact();

            File.WriteAllText(node.ConfigFile!, "requirepass new");
        }

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster[1].Start();
        Cluster[2].Start();
        Cluster.RunFor(5000);
        Assert.That(Accepted("default"), Is.EqualTo(version == GroupVersion.Newest ? "new" : "old set"));

        Cluster[3].Start();
        Cluster.RunFor(5000);
        Assert.That(Accepted("default"), Is.EqualTo("new"));
        Assert.That(Cluster.Nodes.Select(node => node.Call("RAFT.HEALTH")), Is.All.EndsWith(" ready"));
    }

    [Test]
    public void NodesThatLogInWithRequirePass_KeepServing_IfACommandHasAddedTheNewOne()
    {
        Start(3, "requirepass old", options: "");
        Administer("ACL SETUSER default >new");
        Cluster.Nodes.ToList().ForEach(node => node.Compact());
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Restart(node, "requirepass new");
            Assert.That(Cluster.Nodes.Select(one => Ask(one, "SET k v")).ToList(), Is.All.EqualTo("OK"));
        }

        Assert.That(Accepted("default"), Is.EqualTo("new"));
    }

    [Test]
    public void NodesThatLogInWithRequirePass_KeepServing_ThroughTwoRollingEdits(
        [Values("123", "231", "321")] string order)
    {
        Start(3, "requirepass old", options: "");
        Administer("ACL SETUSER default >set");
        Cluster.RunFor(1000);
        foreach (string password in (string[])["new", "newer"])
        {
            foreach (char id in order)
            {
                Restart(Cluster[id - '0'], $"requirepass {password}");
                Assert.That(Cluster.Nodes.Select(one => Ask(one, "SET k v")).ToList(), Is.All.EqualTo("OK"));
                Assert.That(Cluster.Nodes.Select(one => Ask(one, "INFO raft")), Has.None.Contains("lock this node"));
            }

            Cluster.RunFor(1000);
            Assert.That(Accepted("default"), Is.EqualTo(password));
        }
    }

    [Test]
    public void ANodeWithAnOldRequirePass_StaysAMember_AndAdmitsNoClientWithIt()
    {
        Start(3, "requirepass old", options: "");
        Administer("ACL SETUSER default >set");
        Cluster.RunFor(1000);
        RestartAll("requirepass new");
        Cluster.RunFor(1000);

        Restart(Cluster[2], "requirepass old");
        Cluster[3].Crash();
        Cluster.RunFor(5000);

        Assert.That(Ask(Cluster[2], "SET k v"), Is.EqualTo("OK"));
        Assert.That(Accepted("default"), Is.EqualTo("new"));
    }

    /// <summary>Each node then follows its own file, so a node with an old one must not get to the data.</summary>
    [Test]
    public void InAHeldGroup_WithoutStoredPasswords_ANodeBorrowsNone()
    {
        Start(3, "requirepass new", options: "", GroupVersion.OldestPeer);
        Administer("ACL SETUSER default -flushall");
        Cluster[3].Compact();
        File.WriteAllText(Cluster[3].ConfigFile!, "requirepass old");
        Cluster[3].Crash();
        Cluster[3].Start();
        Cluster.RunFor(10_000);

        Assert.That(Cluster[3].KnowsLeader, Is.False);
    }

    [Test]
    public void AnEdit_WinsInAHeldGroup_AndTheRaiseRevertsNothing()
    {
        Start(1, LineOf("app", "old"), version: GroupVersion.OldestPeer);
        Administer("ACL SETUSER app resetpass >set");
        RestartAll(LineOf("app", "new"));
        Assert.That(Accepted("app"), Is.EqualTo("new"));

        Administer("ACL SETUSER app resetpass >set");
        Cluster.VersionLimit = GroupVersion.Newest;
        Cluster.RunFor(3000);
        Assert.That(Accepted("app"), Is.EqualTo("set"));
        RestartAll(LineOf("app", "newer"));
        Assert.That(Accepted("app"), Is.EqualTo("newer"));
    }

    [Test]
    public void ARestore_IsAChange_WhichUnchangedFilesDoNotRevert()
    {
        Start(1, LineOf("app", "old"));
        Administer("ACL SETUSER app resetpass >set");
        byte[] backup = BackUp();
        Assert.That(backup.AsSpan().IndexOf(AclText.Bytes(AclPassword.Hash("old"u8))), Is.Negative);
        RestartAll(LineOf("app", "new"));

        string id = Ask(Cluster.Leader, "RAFT.RESTORE BEGIN REPLACE");
        Administer($"RAFT.RESTORE PIECE {id} 0 {Request.Quote(backup)}", $"RAFT.RESTORE CHECK {id}",
            $"RAFT.RESTORE END {id}");
        RestartAll(LineOf("app", "new"));
        Assert.That(Accepted("app"), Is.EqualTo("set"));
    }

    [Test]
    public void AnotherCluster_ThatImportsASnapshot_TakesItsOwnFilesForNoEdit()
    {
        Start(1, LineOf("app", "old"));
        Administer("ACL SETUSER app resetpass >set");
        byte[] snapshot = BackUp();
        Cluster.Dispose();

        Cluster = new SimulatedCluster(new() { Nodes = 1, Seed = 77, Options = Admin });
        Cluster[1].ReplaceDisk(snapshot);
        Cluster.Form();
        Cluster.RunFor(500);
        Assert.That(Accepted("app"), Is.EqualTo("set"));
    }

    [Test]
    public void WithSeveralGroups_TheFilesOfTheCoordinator_ChangeTheUserInAll()
    {
        using SimulatedShards shards = new(new() { Nodes = 1, Options = Admin }, "0:9999", "10000:16383");
        shards.LinkAll();
        string Reconfigure(int group, string password)
        {
            shards[group].Nodes[0].Options = password.Length > 0 ? $"--{LineOf("app", password)}" : "";
            shards[group].Nodes[0].Restart();
            shards.Cluster.RunFor(3000);
            return shards.Groups.Select(one => AcceptedBy(one.Nodes[0], "app")).Distinct().Single();
        }

        shards.Groups.ToList().ForEach(group => group.Nodes[0].Options = $"--{LineOf("app", "old")}");
        shards.Groups.ToList().ForEach(group => group.Nodes[0].Restart());
        shards.Cluster.RunFor(3000);
        Assert.That(shards[1].Call("ACL SETUSER app resetpass >set"), Is.EqualTo("OK"));
        shards.Cluster.RunFor(100);

        Assert.That(Reconfigure(1, "new"), Is.EqualTo("set"));
        Assert.That(Reconfigure(0, "new"), Is.EqualTo("new"));
        Assert.That(Reconfigure(1, "old"), Is.EqualTo("new"));
        Assert.That(Reconfigure(0, ""), Is.Empty);
    }
}
