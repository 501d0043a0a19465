using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A password that the files have replaced does not return, and a restore leaves all nodes alike.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ReplacedPasswordTests : FreshSimulation, IDisposable
{
    private const string Admin = "--user admin on >admin ~* &* +@all";
    private const string Nodes = "--raft.cluster-user nodes --raft.cluster-password nodes";

    private static readonly string[] Candidates = ["old", "new", "other", "any"];

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    // The argument has a password for each node. A dash stands for no line.
    [TestCase("new", ExpectedResult = "new")]
    [TestCase("old", ExpectedResult = "old")]
    [TestCase("new new new", ExpectedResult = "new")]
    [TestCase("new new old", ExpectedResult = "old")]
    [TestCase("new - -", ExpectedResult = "old")]
    [TestCase("new other", ExpectedResult = "")]
    [LongInGate(DefaultCases = 3)]
    public string InAHeldGroup_AUserWithoutItsLine_HasThePasswordsThatAllMembersDemandedLast(string edited)
    {
        Start(edited.Split(' ').Length, LineOf("default", "old"), version: GroupVersion.OldestPeer);
        Administer("ACL SETUSER default -flushall");
        foreach ((SimulatedNode node, string password) in Cluster.Nodes.Zip(edited.Split(' ')))
            Restart(node, password == "-" ? "" : LineOf("default", password));

        Assert.That(Accepted("default"), Is.EqualTo(edited.Replace("-", "old", StringComparison.Ordinal).Split(' ')));
        RestartAll("");
        return Accepted("default").Distinct().Single();
    }

    [Test]
    public void AReplacedPassword_IsRefusedByANewNode_UntilTheFilesHaveItAgain(
        [Values(GroupVersion.OldestPeer, GroupVersion.Newest)] int version)
    {
        const string user = "default";
        Start(1, LineOf(user, "old"), version: version);
        Administer($"ACL SETUSER {user} -flushall");
        RestartAll(LineOf(user, "new"));
        Cluster[1].Compact();
        SimulatedNode added = Cluster.AddNode();
        added.ConfigFile = _directory["added.conf"];
        Restart(added, "");
        Assert.That(Accepted(user), Is.All.EqualTo("new"));
        Assert.That(Warnings(), Is.All.Empty);

        RestartAll(LineOf(user, "old"));
        RestartAll("");
        Assert.That(Accepted(user), Is.All.EqualTo("old"));
    }

    [Test]
    public void InAHeldGroup_AMemberThatIsDown_KeepsItsPasswordStored_UntilItReturnsOrIsRemoved([Values] bool returns)
    {
        Start(3, LineOf("app", "old"), version: GroupVersion.OldestPeer);
        Administer("ACL SETUSER app +set");
        Cluster.RunFor(100);
        Cluster[3].Crash();
        Restart(Cluster[1], LineOf("app", "new"));
        Restart(Cluster[2], LineOf("app", "new"));
        Restart(Cluster[1], "");
        Assert.That(Accepted("app"), Is.EqualTo(["old", "new"]));

        Restart(Cluster[1], LineOf("app", "new"));
        if (returns)
            Restart(Cluster[3], LineOf("app", "new"));
        else
            Assert.That(Ask(Cluster.Leader, "RAFT.NODE REMOVE 3"), Is.EqualTo("OK"));

        Cluster.RunFor(500);
        Assert.That(Warnings(), Is.All.Empty);
        Restart(Cluster[1], "");
        Assert.That(Accepted("app"), Is.All.EqualTo("new"));
    }

    [Test]
    public void RemovingRequirePass_DoesNotOpenTheDefaultUser_ButConfigSetDoes([Values(1, 2)] int nodes)
    {
        Start(nodes, "");
        Administer("ACL SETUSER default -flushall");
        RestartAll("requirepass new");
        RestartAll("");
        Assert.That(Accepted("default"), Is.All.EqualTo("new"));

        RestartAll("requirepass new");
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(Cluster[1].Call("PING"), Does.StartWith("-NOAUTH"));
            Assert.That(Ask(node, "CONFIG SET requirepass \"\""), Is.EqualTo("OK"));
        }

        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
        RestartAll("");
        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo("v"));
    }

    [Test]
    public void ARewrite_WhileOtherMembersStillDemandARemovedPassword_DoesNotSaveIt([Values] bool rewrites)
    {
        Start(2, "requirepass old");
        Administer("ACL SETUSER default -flushall");
        Cluster.RunFor(100);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(Accepted("default"), Is.All.EqualTo("old"));
            Assert.That(Ask(node, "CONFIG SET requirepass \"\""), Is.EqualTo("OK"));
            if (rewrites)
                Assert.That(Ask(node, "CONFIG REWRITE"), Is.EqualTo("OK"));
        }

        Cluster.RunFor(100);
        Assert.That(Warnings(), Is.All.Empty);
        Restart(Cluster[1], rewrites ? File.ReadAllText(Cluster[1].ConfigFile!) : "");
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void ThePasswordOfTheNodes_IsRemovedOnlyAfterNoPass_SoThatARestartedNodeAdmitsThem()
    {
        Start(2, "requirepass old", options: "");
        Administer("ACL SETUSER default -flushall");
        Assert.That(Ask(Cluster.Leader, "CONFIG SET requirepass \"\""), Does.Contain("ACL SETUSER default"));

        Administer("ACL SETUSER default nopass");
        Cluster.RunFor(100);
        foreach (SimulatedNode node in Cluster.Nodes)
            Assert.That(node.Connect().Pipeline("CONFIG SET requirepass \"\"", "CONFIG REWRITE"), Is.All.EqualTo("OK"));

        Restart(Cluster[1], File.ReadAllText(Cluster[1].ConfigFile!));
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void AnUnsavedRequirePass_EndsWithARestartOfAllNodes_AndASavedOneIsStored(
        [Values] bool isSetBeforeTheRule, [Values] bool isSaved, [Values] bool isHeld)
    {
        Start(2, "", options: "", isHeld ? GroupVersion.OldestPeer : GroupVersion.Newest);
        if (!isSetBeforeTheRule)
            Administer("ACL SETUSER default -flushall");

        AskAll("CONFIG SET requirepass new");
        Administer("ACL SETUSER default -flushdb");
        if (isSaved)
            AskAll("CONFIG REWRITE");

        AskAll("SAVE");
        Assert.That(Accepted("default"), Is.All.EqualTo("new"));
        Assert.That(Warnings(), Is.All.Empty);
        ReplicatedUsers.Of(Cluster[1].Server.Context).TryFind("default", out AclRights? stored);
        Assert.That(stored!.NeedsNoPassword, Is.EqualTo(isHeld && !isSaved));

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster.Nodes.ToList().ForEach(node => node.Start());
        Cluster.RunFor(5000);
        Administer("SET k v");
        Assert.That(Cluster[1].Call("GET k"), isSaved ? Does.StartWith("-NOAUTH") : Is.EqualTo("v"));
    }

    [Test]
    public void InAHeldGroup_ANodeWithoutThePassword_IsNotReady_AndSaysWhatToPutBack([Values] bool hasSnapshot)
    {
        Start(3, "requirepass old", options: "", GroupVersion.OldestPeer);
        Administer("ACL SETUSER default -flushall");
        if (hasSnapshot)
            AskAll("SAVE");

        File.WriteAllText(Cluster[3].ConfigFile!, "");
        Cluster[3].Restart();
        Cluster.RunFor(5000);
        Assert.That(Cluster[3].Call("RAFT.HEALTH"), Does.Contain("starting"));
        Assert.That(Cluster[3].Warnings, Has.Some.Contains("Put requirepass or raft.cluster-password back"));
        Assert.That(Cluster[1].Call("RAFT.HEALTH"), Is.EqualTo("leader ready"));

        Restart(Cluster[3], "requirepass old");
        Cluster.RunFor(2000);
        Assert.That(Cluster[3].Call("RAFT.HEALTH"), Is.EqualTo("follower ready"));
    }

    [Test]
    public void EmptyingAnEmptyRequirePass_IsRefused_WhileTheGroupStoresAPassword(
        [Values("-flushall", ">old")] string rule)
    {
        Start(2, "requirepass old");
        Administer($"ACL SETUSER default {rule}");
        RestartAll("");
        Assert.That(Cluster.Nodes.Select(node => Ask(node, "CONFIG SET timeout 9 RequirePass \"\"")),
            Is.All.EndsWith("ACL SETUSER default nopass"));
        Assert.That(Accepted("default"), Is.All.EqualTo("old"));

        Administer("ACL SETUSER default nopass");
        AskAll("CONFIG SET requirepass \"\"");
        Assert.That(Cluster[2].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void ARequirePassThatResetPassHasRevoked_IsRefusedByANewNodeWithTheRewrittenFile()
    {
        Start(1, "requirepass old");
        Administer("ACL SETUSER default resetpass", "CONFIG REWRITE");
        string[] lines = Array.FindAll(File.ReadAllLines(Cluster[1].ConfigFile!),
            line => line.Split(' ') is ["requirepass", ..] or ["user", "default", ..]);
        Assert.That(lines, Has.Length.EqualTo(2));

        Cluster.Dispose();
        Start(1, string.Join('\n', lines));
        Assert.That(Accepted("default"), Is.All.Empty);
    }

    [Test]
    public void AnInheritingDefaultUser_HasRequirePass_IfItsLineHasNoPassword()
    {
        Start(1, "user default on ~* +@all");
        Administer("ACL SETUSER default -flushall");
        RestartAll("user default on ~* +@all\nrequirepass new");
        Assert.That(Accepted("default"), Is.All.EqualTo("new"));

        RestartAll("");
        Assert.That(Accepted("default"), Is.All.EqualTo("new"));
    }

    [Test]
    public void ABackupAfterConfigSet_HasOnlyTheNewPassword()
    {
        Start(1, "requirepass old");
        Administer("ACL SETUSER default -flushall", "CONFIG SET requirepass new");
        byte[] backup = BackUp();
        Assert.That(backup.AsSpan().IndexOf(AclText.Bytes(AclPassword.Hash("old"u8))), Is.Negative);

        Cluster.Dispose();
        Start(1, "");
        Restore(backup);
        Assert.That(Accepted("default"), Is.All.EqualTo("new"));
    }

    [Test]
    public void WithAnAclFile_NoPasswordIsAnnounced()
    {
        File.WriteAllText(_directory["users.acl"], $"{LineOf("app", "old")}\nuser admin on >admin +@all");
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1 });
        Cluster[1].Arguments = ["--aclfile", _directory["users.acl"]];
        Cluster.Form();
        Administer("ACL SETUSER app +set", "CONFIG SET requirepass new");

        Assert.That(ReplicatedUsers.Of(Cluster[1].Server.Context).Announced.ByNode, Is.Empty);
    }

    [Test]
    public void EachGroup_RetiresAPassword_OnceItsOwnMembersHave(
        [Values(GroupVersion.OldestPeer, GroupVersion.Newest)] int version)
    {
        ClusterSettings settings = new() { Nodes = 1, Options = Admin, VersionLimit = version };
        using SimulatedShards shards = new(settings, "0:9999", "10000:16383");
        shards.LinkAll();
        void Reconfigure(int group, string options)
        {
            shards[group].Nodes[0].Options = options;
            shards[group].Nodes[0].Restart();
            shards.Cluster.RunFor(3000);
        }

        string[] Seen() => [.. shards.Groups.Select(group => AcceptedBy(group.Nodes[0], "app"))];
        Reconfigure(0, $"--{LineOf("app", "old")}");
        Reconfigure(1, $"--{LineOf("app", "old")}");
        Assert.That(shards[0].Call("ACL SETUSER app +set"), Is.EqualTo("OK"));
        Reconfigure(0, $"--{LineOf("app", "new")}");
        Assert.That(shards[0].Call("ACL SETUSER app +del"), Is.EqualTo("OK"));
        Assert.That(Seen(), Is.EqualTo(["new", "old"]));

        Reconfigure(1, $"--{LineOf("app", "new")}");
        Assert.That(Seen(), Is.All.EqualTo("new"));
        Reconfigure(1, "");
        Assert.That(Seen(), Is.All.EqualTo("new"));
    }

    [TestCase("app", "", "SETUSER app resetpass >new", ExpectedResult = "new")]
    [TestCase("default", "", "SETUSER default resetpass >new", ExpectedResult = "new")]
    [TestCase("app", "+set", "SETUSER app resetpass >new", ExpectedResult = "new")]
    [TestCase("app", ">other", "SETUSER app resetpass >new", ExpectedResult = "old other")]
    [TestCase("app", "", "SETUSER app off", ExpectedResult = "")]
    [TestCase("app", "", "DELUSER app", ExpectedResult = "")]
    [TestCase("app", "+set", "DELUSER app", ExpectedResult = "")]
    [TestCase("default", "", "SETUSER default nopass", ExpectedResult = "old")]
    [TestCase("guest", "", "SETUSER guest on >new", ExpectedResult = "")]
    [LongInGate(DefaultCases = 3)]
    public string AfterARestore_ANodeWhoseFileWasRewritten_IsLikeTheOthers(string user, string inBackup, string later)
    {
        Start(2, $"{LineOf("app", "old")}\n{LineOf("default", "old")}");
        if (inBackup.Length > 0)
            Administer($"ACL SETUSER {user} {inBackup}");

        byte[] backup = BackUp();
        Administer($"ACL {later}");
        Assert.That(Ask(Cluster[2], "CONFIG REWRITE"), Is.EqualTo("OK"));
        Restart(Cluster[2], File.ReadAllText(Cluster[2].ConfigFile!));
        Restore(backup);

        return Accepted(user).Distinct().Single();
    }

    [Test]
    public void ARestore_KeepsAFirstPassword_ButUndoesALaterPermission()
    {
        Start(1, "");
        Administer("ACL SETUSER default -flushall");
        byte[] backup = BackUp();
        Administer("ACL SETUSER default >new +flushall");
        Restore(backup);

        Assert.That(Accepted("default"), Is.All.EqualTo("new"));
        Assert.That(Ask(Cluster[1], "ACL DRYRUN default FLUSHALL"), Does.Contain("no permissions"));
    }

    [TestCase("resetpass >old", ExpectedResult = "new")]
    [TestCase("resetpass >old >new", ExpectedResult = "old new")]
    [TestCase("-raft.peer", ExpectedResult = "new")]
    public string ARestore_KeepsTheDefaultUser_OnlyIfTheNodesWouldBeLockedOut(string inBackup)
    {
        Start(1, "");
        Administer($"ACL SETUSER default {inBackup}");
        byte[] backup = BackUp();
        Cluster.Dispose();
        Start(2, "requirepass new", options: "");
        Restore(backup);
        RestartAll("requirepass new");

        Administer("SET k v");
        Assert.That(ReplicatedUsers.Of(Cluster[1].Server.Context).Announced.PeerPasswords, Is.Empty);
        return Accepted("default").Distinct().Single();
    }

    [Test]
    public void ADamagedFieldOfAnnouncements_IsRefused([Values("1\0", "x\n\napp\n\0", "1\n\napp\0")] string text)
    {
        RdbExtras extras = [];
        extras.Add("raft-users-configured", AclText.Bytes(text));

        Assert.Throws<FormatException>(() => new MemberPasswords().Restore(extras));
    }

    private static string LineOf(string user, string password) =>
        user == "default" ? $"requirepass {password}" : $"user {user} on >{password} ~* +@read";

    private static string Ask(SimulatedNode node, string request) =>
        node.Connect().Pipeline("AUTH admin admin", request)[1];

    private static string AcceptedBy(SimulatedNode node, string user) =>
        string.Join(' ', Candidates.Where(password => node.Call($"AUTH {user} {password}") == "OK"));

    private string[] Accepted(string user) =>
        [.. Cluster.Nodes.Where(node => node.IsUp).Select(node => AcceptedBy(node, user))];

    private string[] Warnings() => [.. Cluster.Nodes.Where(node => node.IsUp)
        .Select(node => new RaftInfo(Ask(node, "INFO raft")).Field("raft_password_warning"))];

    private void Start(int nodes, string file, string options = Nodes, int version = GroupVersion.Newest)
    {
        Cluster = new SimulatedCluster(new() { Nodes = nodes, Options = $"{Admin} {options}", VersionLimit = version });
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            node.ConfigFile = _directory[$"{node.Id}.conf"];
            File.WriteAllText(node.ConfigFile, file);
        }

        Cluster.Form();
    }

    private void Restart(SimulatedNode node, string file)
    {
        File.WriteAllText(node.ConfigFile!, file);
        node.Crash();
        node.Start();
        Cluster.RunUntil(() => node.IsLoaded && node.KnowsLeader);
        Cluster.Converge();
        Cluster.RunFor(50);
    }

    private void RestartAll(string file) => Cluster.Nodes.ToList().ForEach(node => Restart(node, file));

    private byte[] BackUp()
    {
        Cluster[1].Compact();
        return Cluster[1].ReadSnapshot();
    }

    private void Restore(byte[] backup)
    {
        string id = Ask(Cluster.Leader, "RAFT.RESTORE BEGIN REPLACE");
        Administer($"RAFT.RESTORE PIECE {id} 0 {Request.Quote(backup)}", $"RAFT.RESTORE CHECK {id}",
            $"RAFT.RESTORE END {id}");
        Cluster.RunFor(100);
    }

    private void AskAll(string request) =>
        Assert.That(Cluster.Nodes.Select(node => Ask(node, request)).ToList(), Is.All.EqualTo("OK"));

    private void Administer(params string[] requests) =>
        Assert.That(Array.ConvertAll(requests, request => Ask(Cluster.Leader, request)), Has.None.StartsWith("-"));
}
