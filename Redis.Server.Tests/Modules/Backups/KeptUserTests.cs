using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A restore undoes a later change of a user, or names it with a command that does.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class KeptUserTests : FreshSimulation, IDisposable
{
    private const string Lines = "requirepass old\nuser app on >old ~a* +@read (~b* +set)\n";

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [TestCase("app", "", "SETUSER app +@all ~* &* (~c* +del)", true)]
    [TestCase("app", "+set", "DELUSER app", true)]
    [TestCase("app", "", "DELUSER app", true)]
    [TestCase("app", "", "SETUSER app off", true)]
    [TestCase("app", "", "SETUSER app >new", true)]
    [TestCase("app", "", "SETUSER app nopass", true)]
    [TestCase("app", "+set", "SETUSER app >new +@all", true)]
    [TestCase("app", "+set", "SETUSER app +@all", false)]
    [TestCase("app", ">old", "DELUSER app", false)]
    [TestCase("default", "", "SETUSER default -flushall", true)]
    [TestCase("visitor", "", "SETUSER visitor on >new", false)]
    [LongInGate(DefaultCases = 4)]
    public void ALaterChange_IsUndoneByTheRestore_OrByTheCommandThatItAndItsDryRunPrint(
        string user, string inBackup, string later, bool stays)
    {
        Start(Lines);
        if (inBackup.Length > 0)
            Administer($"ACL SETUSER {user} {inBackup}");

        string before = Administer("ACL LIST");
        BackUp();
        Administer($"ACL {later}");
        string changed = Administer("ACL LIST");

        string[] foreseen = Restore("--dry-run");
        Assert.That(Administer("ACL LIST"), Is.EqualTo(changed));
        Assert.That(Restore(), Is.EqualTo(foreseen).And.Length.EqualTo(stays ? 1 : 0));
        Assert.That(foreseen, Is.All.Contains($"'{user}'").And.None.Contains("#"));
        Assert.That(Administer("ACL LIST") != before, Is.EqualTo(stays));

        foreach (string warning in foreseen)
            Administer(warning.Split(", run ")[^1].Replace("PASSWORD", "old", StringComparison.Ordinal));

        Assert.That(Administer("ACL LIST"), Is.EqualTo(before));
    }

    [Test]
    public void AChangeThatARewriteHasPutIntoTheFile_IsNamed([Values("app", "default")] string user)
    {
        Start("user app on >old ~* +@read\n");
        BackUp();
        Administer($"ACL SETUSER {user} -get");
        Administer("CONFIG REWRITE");
        Cluster[1].Restart();
        Cluster.RunFor(2000);

        Assert.That(Restore().Single(), Does.Contain($"ACL SETUSER {user} reset RULES"));
    }

    [Test]
    public void ADeletionThatARewriteHasPutIntoTheFile_IsNamed()
    {
        Start("user app on >old ~* +@read\n");
        BackUp();
        Administer("ACL DELUSER app");
        Administer("CONFIG REWRITE");
        Cluster[1].Restart();
        Cluster.RunFor(2000);

        Assert.That(Restore().Single(), Does.Contain("'app' deleted"));
    }

    [Test]
    public void ADryRun_AtANodeWithoutAGroup_WarnsOfNothing()
    {
        Start(Lines);
        BackUp();
        Cluster.Dispose();
        Cluster = new SimulatedCluster(new ClusterSettings
        {
            Nodes = 1,
            Formation = Formation.ByHand,
            Options = "--requirepass old",
        });
        Cluster[1].Start();
        Cluster.RunFor(500);
        Assert.That(Cluster[1].IsUninitialized);

        using SimulatedTools tools = new(Cluster);
        using StringWriter output = new();
        string[] arguments = [Cluster[1].Address, "--from", _directory.Path, "--password", "old", "--dry-run"];
        tools.Start(() => Tool.Run("restore", arguments, output));
        tools.Wait();
        Assert.That($"{output}", Is.Not.Empty.And.Not.Contain("WARNING"));
    }

    [Test]
    public void ADefaultUserThatWouldLockTheNodesOut_IsNamed()
    {
        Start("");
        Administer("ACL SETUSER default >other");
        BackUp();
        Cluster.Dispose();
        Start("requirepass old", nodes: 2);

        Assert.That(Restore("--dry-run"), Is.EqualTo(Restore()).And.One.Contains("'default' as it is"));
        Assert.That(Cluster[1].Call("AUTH old"), Is.EqualTo("OK"));
    }

    [Test]
    public void ALoginThatMayNotAsk_IsToldThatChangesMayStay()
    {
        Start(Lines);
        Administer("ACL SETUSER admin -raft.access");
        BackUp();

        Assert.That(Restore("--dry-run"), Is.EqualTo([UserChanges.UnknownKept]));
        Assert.That(Restore(), Is.EqualTo([UserChanges.UnknownKept]));
    }

    [Test]
    public void ADryRun_VerifiesTheBackup_AlsoIfTheNodesAreDown()
    {
        Start(Lines);
        BackUp();
        Cluster[1].Crash();

        Assert.That(Restore("--dry-run"), Is.EqualTo([UserChanges.UnknownKept]));
    }

    [Test]
    public void InvalidUsers_AreRefused([Values("app", "app + nonsense", "app + (+get")] string text)
    {
        Start("");

        Assert.That(Cluster[1].Call($"RAFT.ACCESS RESTORE '{text}' ''"), Is.EqualTo("-ERR syntax error"));
    }

    private void Start(string file, int nodes = 1)
    {
        ClusterSettings settings = new() { Nodes = nodes, Options = "--user admin on >admin ~* &* +@all" };
        Cluster = new SimulatedCluster(settings);
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            node.ConfigFile = _directory[$"{node.Id}.conf"];
            File.WriteAllText(node.ConfigFile, file);
        }

        Cluster.Form();
    }

    private string Administer(string request)
    {
        string reply = Cluster[1].Connect().Pipeline("AUTH admin admin", request)[1];
        Assert.That(reply, Does.Not.StartWith("-"), request);
        Cluster.RunFor(100);
        return reply;
    }

    private void BackUp()
    {
        Administer("SET k v");
        Cluster[1].Compact();
        RestoreInputs.PutBackup(
            new BackupDirectory(_directory.Path), 3, ('a', RestoreRun.AllSlots, Cluster[1].ReadSnapshot()));
    }

    /// <summary>Returns the warnings of changes that stay.</summary>
    private string[] Restore(params string[] options)
    {
        using SimulatedTools tools = new(Cluster);
        using StringWriter output = new();
        string[] arguments = [Cluster[1].Address, "--from", _directory.Path, "--replace", "--user", "admin",
            "--password", "admin", .. options];
        int code = -1;
        tools.Start(() => code = Tool.Run("restore", arguments, output));
        tools.Wait();

        Assert.That(code, Is.EqualTo(ExitCode.Success), $"{output}");
        return Array.FindAll($"{output}".Split(Environment.NewLine),
            line => line.Contains("restore leaves", StringComparison.Ordinal));
    }
}
