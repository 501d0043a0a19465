using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A configured password is demanded or warned of, and CONFIG REWRITE makes a revocation last.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ConfiguredPasswordTests : FreshSimulation, IDisposable
{
    private const string Admin = "--user admin on >admin ~* &* +@all";
    private const string Nodes = "--raft.cluster-user nodes --raft.cluster-password nodes";

    private readonly TemporaryDirectory _directory = new();

    private string PasswordWarning => WarningOf(1, "raft_password_warning");

    public void Dispose() => _directory.Dispose();

    [TestCase("-flushall", false)]
    [TestCase("-flushall", true)]
    [TestCase("NOPASS", true)]
    [TestCase("NOPASS", true, GroupVersion.OldestPeer)]
    public void ALaterRequirePass_IsDemanded(string rule, bool rewrites, int version = GroupVersion.Newest)
    {
        Start(1, "", version: version);
        Administer($"ACL SETUSER default {rule}", rewrites ? "CONFIG REWRITE" : "SET k v");
        Restart("--requirepass secret");
        Administer("ACL SETUSER default -flushdb");

        Assert.That(Cluster[1].Call("PING"), Does.StartWith("-NOAUTH"));
        Assert.That(PasswordWarning, Is.Empty);
        Assert.That(Cluster[1].Warnings, Has.None.Contains("requirepass"));
        Assert.That(Cluster[1].Connect().Pipeline("AUTH default secret", "FLUSHDB")[1], Does.StartWith("-NOPERM"));
    }

    [Test]
    public void RequirePass_AppliesBesideANoPassLine_WhileANodeStartsOrJoins([Values] bool joins)
    {
        const string Line = "user default on nopass ~* +@all";
        Start(2, Line, Nodes);
        Administer("ACL SETUSER default -flushall");
        SimulatedNode node = joins ? Cluster.AddNode() : Cluster[1];
        node.Options = joins ? $"--{Line} --requirepass secret" : "--requirepass secret";
        node.Crash();
        Cluster.Network.Partition(node.Id);
        node.Start();
        Cluster.RunFor(100);

        Assert.That(node.Connect().Pipeline("AUTH default wrong", "RESET", "CONFIG GET requirepass", "MONITOR")[2..],
            Is.All.StartsWith("-NOAUTH"));
        Assert.That(node.Connect().Pipeline("AUTH secret", "CONFIG GET port")[1], Does.Contain("port"));
    }

    [Test]
    public void ASnapshotWithoutAPassword_AdmitsNoAdministrator_UntilItsNodeHasCaughtUp(
        [Values("PING", "AUTH default wrong")] string first, [Values] bool isSetAgain)
    {
        Start(2, "requirepass secret", Nodes);
        Administer("ACL SETUSER default nopass", "SAVE", isSetAgain ? "ACL SETUSER default >secret" : "SET k v");
        Cluster[2].Crash();
        Restart("");
        SimulatedClient client = Cluster[1].Connect();
        Assert.That(client.Pipeline(first, "CONFIG GET requirepass")[1], Does.StartWith("-NOAUTH"));
        Assert.That(Cluster[1].Connect().Pipeline("AUTH default secret", "CONFIG GET port")[1], Does.Contain("port"));

        Cluster[2].Start();
        Cluster.RunFor(5000);
        Assert.That(Cluster[1].Call("CONFIG GET port"), Does.StartWith(isSetAgain ? "-NOAUTH" : "[port"));
    }

    [Test]
    public void APasswordThatWasExpresslyRemoved_StaysRemoved_AfterARewriteAndARestart()
    {
        Start(1, "requirepass secret");
        Administer("ACL SETUSER default nopass", "CONFIG REWRITE");
        Restart("");

        Assert.That(Cluster[1].Connect().Pipeline("CONFIG SET timeout 9", "SET k v"), Is.All.EqualTo("OK"));
    }

    [Test]
    public void ARewrite_AcceptsANoPassLineOfTheCommandLine_BesideRequirePass()
    {
        Start(1, "requirepass secret", "--user default on nopass +@all");

        Assert.That(Ask(1, "CONFIG REWRITE"), Is.EqualTo("OK"));
    }

    [Test]
    public void AMonitorThatEvadedAPassword_IsClosed_AlsoAfterALogin()
    {
        Start(3, "user guest on >guest", Nodes);
        Cluster.Network.Partition(3);
        Administer("ACL SETUSER default >secret");
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);
        SimulatedClient client = Cluster[3].Connect();
        Assert.That(client.Pipeline("MONITOR", "AUTH guest guest"), Is.All.EqualTo("OK"));
        Cluster.Network.Heal();
        Cluster.RunFor(5000);

        Assert.That(client.IsClosed);
    }

    [Test]
    public void APasswordThatOnlyOneNodeConfigures_ServesAnUnconfirmedLogin()
    {
        Start(3, "", Nodes);
        Administer("ACL SETUSER app on ~* +@all");
        Restart("--user app on >own");
        Cluster.Converge();
        Cluster.Network.Partition(1);
        Cluster.RunUntil(() => !Cluster[1].KnowsLeader);
        SimulatedClient client = Cluster[1].Connect();
        client.Send("AUTH app own", "SET k v");
        Cluster.RunFor(100);
        Cluster.Network.Heal();

        Assert.That((client.Read(), client.Read()), Is.EqualTo(("OK", "OK")));
    }

    [TestCase("SETUSER app -get", ">two", "on", ExpectedResult = "two")]
    [TestCase("SETUSER app -get", "nopass", "on", ExpectedResult = "one two three")]
    [TestCase("SETUSER app -get", ">two", ">three", ExpectedResult = "two three")]
    [TestCase("SETUSER app >three", ">two", "on", ExpectedResult = "two")]
    [TestCase("SETUSER app >three", ">one", "on", ExpectedResult = "one three")]
    [TestCase("SETUSER app reset", ">one", "on", ExpectedResult = "")]
    [TestCase("DELUSER app", ">one", "on", ExpectedResult = "")]
    public string ThePasswords_FollowTheLastChange_OfTheFileOrByACommand(string before, string edited, string after)
    {
        Start(1, "user app on >one");
        Administer($"ACL {before}");
        Cluster.RunFor(100);
        File.WriteAllText(Cluster[1].ConfigFile!, $"user app on {edited}");
        Restart("");
        Administer($"ACL SETUSER app {after}");

        return string.Join(' ', "one two three".Split(' ').Where(one => Cluster[1].Call($"AUTH app {one}") == "OK"));
    }

    [Test]
    public void ConfigSet_IsRefused_OnlyIfRequirePassWouldBeIgnored()
    {
        Start(1, "requirepass one");
        Administer("ACL SETUSER default -flushall", "CONFIG SET requirepass two", "AUTH two");

        Administer("ACL SETUSER default resetpass >three");
        Assert.That(PasswordWarning, Does.Contain("CONFIG SET requirepass"));
        Assert.That(Ask(1, "CONFIG SET requirepass four"), Does.StartWith("-ERR"));
        Administer("CONFIG SET requirepass three");
        Assert.That(PasswordWarning, Is.Empty);
    }

    [Test]
    public void AConfigSet_ThatALaterCallbackRefuses_KeepsThePassword()
    {
        Start(1, "user default on >secret +@all", Nodes);
        OptionTable table = Cluster[1].Server.Parts.Options.Table;
        table.OnApply(option => option.Name == "maxclients", _ => "refused");

        Assert.That(Ask(1, "CONFIG SET requirepass other maxclients 50"), Does.EndWith("refused"));
        Assert.That(Cluster[1].Call("PING"), Does.StartWith("-NOAUTH"));
        Assert.That(Cluster[1].Call("AUTH secret"), Is.EqualTo("OK"));
    }

    [Test]
    public void AfterARewrite_ALeaderlessNode_RefusesARevokedPassword([Values("file", "include", "log")] string home)
    {
        const string Line = "user app on >old";
        File.WriteAllText(_directory["users.conf"], home == "include" ? Line : "");
        Start(2, $"include '{_directory["users.conf"]}'\n{(home == "file" ? Line : "")}", Nodes);
        Administer("ACL SETUSER app on >old >new", "SAVE", "ACL SETUSER app <old", "CONFIG REWRITE");
        Assert.That(Cluster[1].Server.Host.Snapshots.TakenCount, Is.EqualTo(1), "only that of SAVE");
        Assert.That(PasswordWarning, home == "include" ? Does.Contain("'app'") : Is.Empty);

        Cluster[2].Crash();
        Restart("");
        Assert.That(Cluster[1].Call("AUTH app old"), Does.StartWith("-"));
        Assert.That(Cluster[1].Call("AUTH app new"), Is.EqualTo("OK"));
    }

    [Test]
    public void ARewrite_BeforeTheLogIsReplayed_KeepsTheUserLines()
    {
        Start(2, "user app on >old", Nodes);
        Administer("ACL SETUSER app >new", "SAVE", "ACL SETUSER app <old");
        File.WriteAllText(Cluster[1].ConfigFile!, "user app on >new\n");
        Cluster[2].Crash();
        Restart("");
        Administer("CONFIG REWRITE");

        Assert.That(File.ReadAllLines(Cluster[1].ConfigFile!), Does.Contain("user app on >new"));
    }

    [TestCase("no-such-option 1", "PING", "would not start")]
    [TestCase("", "CONFIG SET requirepass other", "defined in the command line")]
    public void ARewrite_ThatARestartWouldRefuseOrUndo_ChangesNothing(string text, string request, string error)
    {
        Start(1, "", $"{Nodes} --user default on >secret");
        File.WriteAllText(Cluster[1].ConfigFile!, text);
        Administer(request);

        Assert.That(Ask(1, "CONFIG REWRITE"), Does.StartWith("-ERR").And.Contain(error));
        Assert.That(File.ReadAllText(Cluster[1].ConfigFile!), Is.EqualTo(text));
    }

    [TestCase("~b ~a +set +get", false)]
    [TestCase("~a ~b +get", true)]
    [TestCase("~a +get +set", true)]
    [TestCase("~a ~b &c +get +set", true)]
    [LongInGate(DefaultCases = 2)]
    public void OtherPermissions_AreWarnedOf(string rules, bool differs)
    {
        Start(2, "user app ~a ~b +get +set");
        File.WriteAllText(Cluster[1].ConfigFile!, $"user app {rules}");
        Restart("");
        Cluster.RunFor(13_000);

        Assert.That(WarningOf(2, "raft_access_warning"), differs ? Does.Contain("other permissions") : Is.Empty);
    }

    [Test]
    public void EachMissedStepOfARotation_IsWarnedOf_BeforeARestart()
    {
        Start(2, "user nodes on >old +raft.peer\nraft.cluster-user nodes\nraft.cluster-password old");
        Administer("ACL SETUSER nodes >new", "CONFIG SET raft.cluster-password new");
        Assert.That(WarningsAfterAPoll(), Is.All.Empty);

        Administer("ACL SETUSER nodes <old");
        Assert.That(WarningsAfterAPoll(), Has.One.Contains("configuration lacks").And.One.Contains("node 1 refuses"));

        Administer("CONFIG REWRITE");
        Ask(2, "CONFIG SET raft.cluster-password new");
        File.AppendAllText(Cluster[2].ConfigFile!, "\nraft.cluster-password new");
        Assert.That(WarningsAfterAPoll(), Is.All.Empty);

        string[] WarningsAfterAPoll()
        {
            Cluster.RunFor(13_000);
            return [WarningOf(1, "raft_access_warning"), WarningOf(2, "raft_access_warning")];
        }
    }

    [Test]
    public void Migrate_ToAnotherServer_NamesTheAlternative() =>
        Assert.That(Cluster[2].Call("MIGRATE redis.example 6379 k 0 1000"), Does.EndWith("DUMP and RESTORE"));

    private void Start(int nodes, string file, string options = "", int version = GroupVersion.Newest)
    {
        ClusterSettings settings = new() { Nodes = nodes, Options = $"{Admin} {options}", VersionLimit = version };
        Cluster = new SimulatedCluster(settings);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            node.ConfigFile = _directory[$"{node.Id}.conf"];
            File.WriteAllText(node.ConfigFile, file);
        }

        Cluster.Form();
    }

    private void Restart(string options)
    {
        Cluster[1].Options = options;
        Cluster[1].Restart();
        Cluster.RunFor(2000);
    }

    private string Ask(int node, string request) => Cluster[node].Connect().Pipeline("AUTH admin admin", request)[1];

    private string WarningOf(int node, string field) => new RaftInfo(Ask(node, "INFO raft")).Field(field);

    private void Administer(params string[] requests) =>
        Assert.That(Array.ConvertAll(requests, request => Ask(1, request)), Has.None.StartsWith("-"));
}
