using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Users of an aclfile, which each node changes and checks by itself.</summary>
internal sealed class FileUserTests : FreshSimulation
{
    private const string Ann = "user ann on nopass ~* +@all\n";

    private static readonly AclRules Rules = new(Workload.Table, allChannelsByDefault: false);

    private string _directory = null!;

    private string FilePath => Path.Combine(_directory, "users.acl");

    [SetUp]
    public void CreateFile()
    {
        _directory = Directory.CreateTempSubdirectory("users ë李").FullName;
        File.WriteAllText(FilePath, Ann);
    }

    [TearDown]
    public void DeleteFile() => Directory.Delete(_directory, recursive: true);

    [TestCase("user \"bob on", "FILE:3: unbalanced quotes in acl line. ")]
    [TestCase("user", "FILE:3 should start with user keyword followed by the username. ")]
    [TestCase("usr bob on", "FILE:3 should start with user keyword followed by the username. ")]
    [TestCase("user 'b b' on", "'FILE:3: username 'b b' contains invalid characters. ")]
    [TestCase("user ann off", "WARNING: Duplicate user 'ann' found on line 3. ")]
    [TestCase("user bob (+get", "FILE:3: Unmatched parenthesis in selector definition.")]
    [TestCase("user bob bad worse on", "FILE:3: Syntax error. ")]
    [TestCase("user bob -李 on", "FILE:3: Error in applying operation '-李': Unknown command or category name in ACL. ")]
    [TestCase("user bob -x on", "FILE:3: Error in applying operation '-x': Unknown command or category name in ACL. ")]
    public void AnInvalidLine_FailsTheWholeFile(string line, string error)
    {
        File.WriteAllText(FilePath, $"# comment\n{Ann}{line}\n");

        Assert.That(AclFile.Load(FilePath, Rules, [], out _)?.Replace(FilePath, "FILE", StringComparison.Ordinal),
            Is.EqualTo(
                $"{error}WARNING: ACL errors detected, no change to the previously active ACL rules was performed"));
    }

    [TestCase(">'a b'", ">a b")]
    [TestCase(">ab' >cd'", ">ab'", ">cd'")]
    [TestCase(">'ab", ">'ab")]
    [TestCase("%R~'a'", "%R~a")]
    [TestCase("+select|'1'", "+select|1")]
    public void AQuote_CountsOnlyAtTheStartOfAValue(string text, params string[] meant)
    {
        File.WriteAllText(FilePath, $"user bob {text}\n");
        Assert.That(Rules.Apply(Rules.NewUser(), meant, out AclRights rights), Is.Null);

        Assert.That(AclFile.Load(FilePath, Rules, [], out Dictionary<string, AclRights> users), Is.Null);
        Assert.That(AclText.Rules(users["bob"]), Is.EqualTo(AclText.Rules(rights)));
    }

    /// <summary>A node with both an aclfile and user directives would not start again.</summary>
    [Test]
    public void ConfigRewrite_WritesNoUsers()
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--aclfile", FilePath], TextReader.Null);
        UserDirectory users = new(Workload.Table, options.Security);
        ConfiguredUsers.Load(users, options);

        Assert.That(ConfiguredUsers.Lines(users, options.Security), Is.Null);
    }

    [TestCase("SETUSER bob on", "OK", "[ann, bob, default]")]
    [TestCase("SETUSER 'b b' on", $"-{AclRules.InvalidName}", "[ann, default]")]
    [TestCase("SETUSER bob on bad", "-ERR Error in ACL SETUSER modifier 'bad': Syntax error", "[ann, default]")]
    [TestCase("DELUSER nobody ann", "1", "[default]")]
    [TestCase("DELUSER ann default", $"-{AclRules.CannotRemoveDefault}", "[ann, default]")]
    [LongInGate(DefaultCases = 2)]
    public void AChange_StaysAtItsNode_AndIsSaved(string change, string reply, string users)
    {
        Start();
        long index = SettledIndex();

        Assert.That(Cluster[2].Connect().Pipeline($"ACL {change}", "ACL SAVE", "ACL USERS"),
            Is.EqualTo(new[] { reply, "OK", users }));
        Assert.That(SettledIndex(), Is.EqualTo(index));
        Assert.That(Cluster[1].Connect().Pipeline("ACL USERS", "ACL LOAD", "ACL USERS"),
            Is.EqualTo(new[] { "[ann, default]", "OK", users }));
    }

    [Test]
    public void AnInvalidFile_ChangesNoUser_AndAFailedSaveIsReported()
    {
        Start();
        File.WriteAllText(FilePath, "user bob on\nuser eve bad\n");
        Assert.That(Cluster[1].Call("ACL LOAD"), Does.StartWith($"-ERR {Request.Utf8(FilePath)}:2: Syntax error."));
        Assert.That(Cluster[1].Call("ACL USERS"), Is.EqualTo("[ann, default]"));

        File.Delete(FilePath);
        Directory.CreateDirectory(FilePath);
        Assert.That(Cluster[1].Call("ACL SAVE"), Does.StartWith("-ERR There was an error trying to save the ACLs."));
    }

    [Test]
    public void ABlockedClient_IsServed_OnlyWithItsPermission([Values] bool isRevokedEarly, [Values] bool isRestored)
    {
        Start();
        SimulatedClient ann = Cluster[2].Connect(), admin = Cluster[2].Connect();
        ann.Call("AUTH ann x");
        Cluster[2].WithholdEntries(isRevokedEarly);
        ann.Send("BLPOP list 0");
        Cluster.RunFor(50);
        Assert.That(admin.Call("ACL SETUSER ann -blpop"), Is.EqualTo("OK"));
        Cluster[2].WithholdEntries(false);
        Cluster.RunFor(200);
        if (isRestored)
            admin.Call("ACL SETUSER ann +blpop");

        Cluster.RunFor(50);
        Cluster[1].Call("RPUSH list job");

        Assert.That((ann.Read(), Cluster[1].Call("LLEN list")), Is.EqualTo(isRestored ? ("[list, job]", "0")
            : ("-NOPERM User ann has no permissions to run the 'blpop' command", "1")));
    }

    [TestCase("", "secret")]
    [TestCase("user default on nopass ~* +@all", "secret")]
    [TestCase("user default on >own >secret ~* +@all", "own")]
    public void RequirePass_ProtectsADefaultUserWithoutAPassword_AlsoAfterALoad(string line, string password)
    {
        File.WriteAllText(FilePath, $"{Ann}{line}\n");
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1 });
        Cluster[1].Arguments = ["--aclfile", FilePath, "--requirepass", "secret"];
        Cluster.Form();

        Assert.That(Cluster[1].Connect().Pipeline($"AUTH {password}", "ACL LOAD"), Is.All.EqualTo("OK"));
        Assert.That(Cluster[1].Call("SET k v"), Does.StartWith("-NOAUTH"));
        Assert.That(Cluster[1].Connect().Pipeline("AUTH ann x", "SET k v"), Is.All.EqualTo("OK"));
        Assert.That(UpgradeNotes.Of(CommandLine.Parse(ModuleList.All, Cluster[1].Arguments, TextReader.Null)),
            Has.Exactly(password == "secret" ? 1 : 0).StartsWith("requirepass protects"));
    }

    private void Start()
    {
        Cluster = new SimulatedCluster(new ClusterSettings());
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Arguments = ["--aclfile", FilePath];

        Cluster.Form();
    }
}
