using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>The group stores every user, and the files only propose changes (<see cref="UserRules"/>).</summary>
internal sealed class StoredUserTests : UserFileSimulation
{
    // All files begin with "old". A step is a node with its next password, or a command. A dash stands for no line.
    // The result has the passwords that each node accepts.
    [TestCase("app", "1=new", ExpectedResult = "old new|old|old")]
    [TestCase("app", "1=new 1=old", ExpectedResult = "old|old|old")]
    [TestCase("app", "1=new 2=new", ExpectedResult = "new|new|new")]
    [TestCase("app", "1=new 2=newer", ExpectedResult = "new|newer|")]
    [TestCase("app", "1=new 2=new 3=new 2=old", ExpectedResult = "new|new|new")]
    [TestCase("app", "1=new 2=new 1=old 2=old", ExpectedResult = "old|old|old")]
    [TestCase("app", "1=-", ExpectedResult = "old|old|old")]
    [TestCase("app", "1=- 2=-", ExpectedResult = "||")]
    [TestCase("app", "1=- 2=- 3=- 1=old", ExpectedResult = "||")]
    [TestCase("app", "1=- 2=- 3=- 1=old 2=old", ExpectedResult = "old|old|old")]
    [TestCase("app", "set 1=old 2=old 3=old", ExpectedResult = "set|set|set")]
    [TestCase("app", "set 1=new 2=new", ExpectedResult = "new|new|new")]
    [TestCase("app", "1=new set 2=new", ExpectedResult = "set|set new|set")]
    [TestCase("app", "set 1=- newer 2=-", ExpectedResult = "newer|newer|newer")]
    [TestCase("default", "1=new 2=new 3=new 1=old", ExpectedResult = "new|new|new")]
    [TestCase("default", "1=- 2=-", ExpectedResult = "old|old|old")]
    [TestCase("default", "1=- 2=- 3=-", ExpectedResult = "open|open|open")]
    [TestCase("default", "set 1=- 2=- 3=-", ExpectedResult = "set|set|set")]
    public string TheFiles_ChangeAUser_OnlyByTheRules(string user, string steps)
    {
        Start(3, LineOf(user, "old"));
        foreach (string step in steps.Split(' '))
        {
            if (step.Split('=') is [var node, var password])
                Restart(Cluster[int.Parse(node, null)], FileOf(user, password));
            else
                Administer($"ACL SETUSER {user} resetpass >{step}");
        }

        return string.Join('|', Cluster.Nodes.Select(node => IsOpen(node, user) ? "open" : AcceptedBy(node, user)));
    }

    [Test]
    public void OneNodeWithAnOldOrMissingFile_LetsNobodyIn_AndLocksNobodyOut(
        [Values("old", "-")] string password, [Values("", Nodes)] string options, [Values] bool hasSnapshot)
    {
        Start(3, Both("old"), options);
        RestartAll(Both("new"));
        if (hasSnapshot)
            Cluster[3].Compact();

        Restart(Cluster[3], Both(password));
        Elect(Cluster[3]);
        Assert.That((Accepted("default"), Accepted("app")), Is.EqualTo(("new", "new")));
        Assert.That(Cluster[3].Call("SET k v"), Does.StartWith("-NOAUTH"));
        Assert.That(Cluster.Nodes.Select(node => Ask(node, "SET k v")).ToList(), Is.All.EqualTo("OK"));

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].IsLoaded);
        Assert.That((Accepted("default"), Accepted("app")), Is.EqualTo(("new", "new")), "without a leader");
        Assert.That(Cluster[3].Call("CONFIG GET port"), Does.StartWith("-"));

        static string Both(string password) => $"{FileOf("default", password)}\n{FileOf("app", password)}";
    }

    [Test]
    public void ANodeWithAnOldOrMissingFile_AdmitsNoStrangerAsAPeer([Values("old", "-")] string password)
    {
        Start(3, "requirepass old", options: "");
        RestartAll("requirepass new");
        Restart(Cluster[3], FileOf("default", password));
        Cluster.RunFor(5000);
        string peer = $"RAFT.PEER {GroupVersion.Newest} {Cluster[3].Server.Host.Self.ClusterId} 2 3 10.0.0.2:6379";

        string[] requests = password == "-" ? [peer] : [$"AUTH default {password}", peer];
        Assert.That(Cluster[3].Connect().Pipeline(requests), Is.All.StartsWith("-NOAUTH"));
    }

    [Test]
    public void ANodeThatKeepsItsFile_LearnsThePasswordOfTheMajority()
    {
        Start(3, "requirepass old", options: "");
        Restart(Cluster[1], "requirepass new");
        Restart(Cluster[2], "requirepass new");
        Cluster.RunFor(11_000);
        Cluster.Network.Reset(3, 1);
        Cluster.Network.Reset(3, 2);
        Cluster.RunFor(3000);

        Assert.That(Cluster[3].Server.Host.Mesh.Links.Select(link => link.IsConnected), Is.All.True);
        Assert.That(Cluster[3].Connect().Pipeline("AUTH new", "SET k v"), Is.All.EqualTo("OK"));
    }

    [Test]
    public void ANodeThatJoins_ProposesNoPassword([Values("old", "newer", "-")] string password)
    {
        Start(1, LineOf("default", "old"));
        RestartAll(LineOf("default", "new"));
        Restart(Cluster.AddNode(), FileOf("default", password));
        Assert.That(Accepted("default"), Is.EqualTo("new"));

        Restart(Cluster[2], FileOf("default", password));
        Assert.That(Accepted("default"), Is.EqualTo("new"), "an unchanged file is no proposal either");
    }

    [Test]
    public void TheFirstPassword_ProtectsItsNodeAtOnce_AndAllNodesWithAMajority()
    {
        Start(3, "");
        Restart(Cluster[3], "requirepass new");
        Assert.That(Cluster.Nodes.Select(node => IsOpen(node, "default")), Is.EqualTo([true, true, false]));

        Restart(Cluster[2], "requirepass new");
        Assert.That(Accepted("default"), Is.EqualTo("new"));
    }

    [Test]
    public void ARollingChange_OfTheNodesOwnPassword_LeavesEveryNodeServing(
        [Values("new", "-")] string password, [Values("123", "321")] string order)
    {
        Start(3, "requirepass old", options: "");
        foreach (char id in order)
        {
            SimulatedNode node = Cluster[id - '0'];
            Restart(node, FileOf("default", password));
            Assert.That(Cluster.Nodes.Select(one => Ask(one, "SET k v")).ToList(), Is.All.EqualTo("OK"));
            Assert.That(node.Call("RAFT.HEALTH"), Does.EndWith(" ready"));
            if (password == "new")
                Assert.That(node.Connect().Pipeline("AUTH new", "SET k v"), Is.All.EqualTo("OK"));
        }

        Assert.That(Cluster.Nodes.Select(node => IsOpen(node, "default")), Is.All.EqualTo(password == "-"));
    }

    [Test]
    public void AChangeOfAllFilesAtOnce_TakesEffect([Values("new", "old", "-")] string password)
    {
        Start(3, "requirepass old", options: "");
        RestartAll("requirepass set");
        Cluster.RunFor(100);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            node.Crash();
            Write(node, FileOf("default", password));
        }

        Cluster.Nodes.ToList().ForEach(node => node.Start());
        Cluster.RunFor(8000);

        string[] requests = password == "-" ? ["SET k v"] : [$"AUTH {password}", "SET k v"];
        Assert.That(Cluster.Nodes.SelectMany(node => node.Connect().Pipeline(requests)).ToList(), Is.All.EqualTo("OK"));
    }

    [Test]
    public void ConfigSet_AtEachNode_ChangesAndRemovesThePassword()
    {
        Start(3, "requirepass old");
        AskAll("CONFIG SET requirepass new");
        Assert.That(Accepted("default"), Is.EqualTo("new"));

        AskAll("CONFIG SET requirepass \"\"");
        Assert.That(Cluster.Nodes.Select(node => IsOpen(node, "default")), Is.All.True);
    }

    [Test]
    public void ARescueUser_WorksAtItsNode_AlsoWithoutAMajority([Values] bool hasMajority)
    {
        Start(3, "requirepass old");
        Administer("ACL SETUSER default resetpass >forgotten");
        if (!hasMajority)
            Cluster.Nodes.ToList().ForEach(node => node.Crash());

        Write(Cluster[3], "requirepass old\nuser rescue on >new ~* &* +@all");
        Cluster[3].Restart();
        Cluster.RunFor(2000);
        SimulatedClient rescue = Cluster[3].Connect();
        Assert.That(rescue.Pipeline("AUTH rescue new", "CONFIG SET loglevel debug"), Is.All.EqualTo("OK"));
        if (!hasMajority)
            return;

        Assert.That(AcceptedBy(Cluster[1], "rescue"), Is.Empty);
        Assert.That(rescue.Call("ACL SETUSER default resetpass >set"), Is.EqualTo("OK"));
        Assert.That(rescue.Call("ACL DELUSER rescue"), Is.EqualTo("1"));
        Assert.That((Accepted("default"), Accepted("rescue")), Is.EqualTo(("set", "")));
    }

    [Test]
    public void ARevocation_OutlivesARestartWithoutALeader_AndNeedsNoSnapshot(
        [Values("", Nodes)] string options, [Values(GroupVersion.OldestPeer, GroupVersion.Newest)] int version)
    {
        Start(3, $"requirepass old\n{LineOf("app", "old")}", options, version);
        Administer("ACL SETUSER default >set", "ACL SETUSER app resetpass >set");
        Assert.That(Ask(Cluster[1], "CONFIG REWRITE"), Is.EqualTo("OK"));
        Cluster.RunFor(1000);
        Assert.That(Cluster.Nodes.Select(node => node.Server.Host.Snapshots.TakenCount), Is.All.Zero);

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].IsLoaded);
        Assert.That((Accepted("default"), Accepted("app")), Is.EqualTo(("old set", "set")));
    }

    [Test]
    public void ADamagedCopyOfTheUsers_StopsNoNode()
    {
        Start(3, "requirepass old");
        Cluster.RunFor(100);
        Cluster[3].Crash();
        Cluster[3].Disk.Put(Cluster[3].Disk.Paths.Single(path => Path.GetFileName(path) == "raft.users"), [1, 2, 3]);
        Restart(Cluster[3], "requirepass old");
        Assert.That(Cluster[3].Warnings, Has.One.Contains("raft.users is ignored"));

        Restart(Cluster[3], "");
        Assert.That(Cluster[3].Warnings, Has.One.Contains("raft.users is ignored"), "it has been written again");
        Assert.That(Accepted("default"), Is.EqualTo("old"));
    }

    [Test]
    public void AHeldGroup_StoresNothingNew_AndTheRaiseFailsNoLogin()
    {
        Start(3, $"requirepass old\n{LineOf("app", "old")}", options: "", GroupVersion.OldestPeer);
        Administer("ACL SETUSER app +set", "CLIENT PAUSE 10 WRITE");
        string held = AclText.Decode(BackUp());
        Assert.That(held, Does.Not.Match("raft-users-from-files|raft-users-proposals|raft-pause"));

        Cluster.VersionLimit = GroupVersion.Newest;
        for (int round = 0; round < 100; round++)
        {
            Assert.That((Accepted("default"), Accepted("app")), Is.EqualTo(("old", "old")));
            Cluster.RunFor(20);
        }

        Assert.That(AclText.Decode(BackUp()), Does.Contain("users-from-files").And.Contain("users-proposals"));
        Restart(Cluster[2], "");
        Assert.That((Accepted("default"), Accepted("app")), Is.EqualTo(("old", "old")));
    }

    [Test]
    public void TheRetiredPasswords_AreBounded_AndTheOldestGoFirst()
    {
        ReplicatedUsers users = new(Workload.Table, _ => { });
        users.Announced.Members = [1];
        users.Proposals.Apply(new LineAnnouncement(1, "id", 0, new Dictionary<string, UserLine>()), shards: null);
        for (int number = 0; number <= FileProposals.MaxRetired + 1; number++)
            users.Adopt("app", $"on >{number}");

        Assert.That((IsRetired("0"u8), IsRetired("1"u8)), Is.EqualTo((false, true)));

        bool IsRetired(ReadOnlySpan<byte> password) => users.Proposals.IsRetired("app", AclPassword.Hash(password));
    }

    private static string FileOf(string user, string password) => password == "-" ? "" : LineOf(user, password);

    private static bool IsOpen(SimulatedNode node, string user) => node.Call($"AUTH {user} anything") == "OK";

    private void AskAll(string request)
    {
        Assert.That(Cluster.Nodes.Select(node => Ask(node, request)).ToList(), Is.All.EqualTo("OK"));
        Cluster.RunFor(100);
    }

    private void Elect(SimulatedNode node)
    {
        if (!node.IsLeader)
            Administer($"RAFT.TRANSFER_LEADER {node.MemberId}");

        Cluster.RunUntil(() => node.IsLeader);
    }
}
