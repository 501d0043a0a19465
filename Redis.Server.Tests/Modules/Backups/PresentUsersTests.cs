using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>What a restore does with the users, and with the stream of changes, of the cluster that it fills.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class PresentUsersTests : FreshSimulation, IDisposable
{
    private readonly TemporaryDirectory _backups = new();

    public void Dispose() => _backups.Dispose();

    [Test]
    public void TheBackupsOwnCluster_KeepsItsUsers_UnlessTheFlagIsGiven([Values] bool restoresUsers)
    {
        (string saved, string present) = BackUpAndRevoke();

        Restore(ExitCode.Success, restoresUsers ? ["--restore-users"] : []);

        Assert.That(Cluster[2].Connect().Pipeline("GET k", "ACL LIST"),
            Is.EqualTo(["saved", restoresUsers ? saved : present]));
        AssertAlike();
    }

    [Test]
    public void ANewCluster_GetsTheBackupsUsers_AndKeepsItsOwnAtTheNextRestore()
    {
        (string saved, _) = BackUpAndRevoke();
        Stop();
        Cluster = SimulatedCluster.Start(new ClusterSettings { Seed = 2 });
        Cluster[1].Call("ACL SETUSER setup on");

        Restore(ExitCode.Success);
        Assert.That(Cluster[1].Call("ACL LIST"), Is.EqualTo(saved));

        Cluster[1].Call("ACL DELUSER former");
        Restore(ExitCode.Success);
        Assert.That(Cluster[1].Call("ACL USERS"), Is.EqualTo("[app, default]"));
    }

    [Test]
    [Category("Long")]
    public async Task ARecoveredCluster_KeepsItsUsers()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        TestNode node = cluster.Nodes[0];
        await node.AskAsync("ACL", "SETUSER", "former", "on", ">leaked");
        await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", _backups.Path);
        await node.AskAsync("ACL", "DELUSER", "former");
        node.Process.Kill();
        await Tool.RunAsync(ExitCode.Success, "recover", "--force", "--yes", "--dir", node.Directory,
            "--port", $"{node.Port}");
        node.Start();
        await node.ReadyAsync();
        await cluster.LeaderAsync();

        await Tool.RunAsync(ExitCode.Success, "restore", node.Address, "--from", _backups.Path, "--replace");

        Assert.That(await node.AskAsync("ACL", "USERS"), Is.EqualTo("[$default]"));
    }

    [TestCase("", "stop")]
    [TestCase("other", "stop")]
    [TestCase("changes", "copy")]
    public void ARestoredStreamOfChanges_EndsWithAReset(string option, string cause)
    {
        Cluster[1].Call("CONFIG SET change-stream changes");
        BackUpAndRevoke();
        Cluster[1].Call($"CONFIG SET change-stream \"{option}\"");

        Restore(ExitCode.Success);

        Assert.That(Cluster[2].Call("XREVRANGE changes + - COUNT 1"), Does.Contain($"event, reset, cause, {cause}"));
        Cluster[1].Call("SET later v");
        Assert.That(Cluster[2].Call($"XREVRANGE \"{option}\" + - COUNT 2"),
            option == "" ? Is.EqualTo("[]") : Does.Contain("key, later").And.Contain("cause, copy"));
        AssertAlike();
    }

    private (string Saved, string Present) BackUpAndRevoke()
    {
        SimulatedClient admin = Cluster[1].Connect();
        string saved = admin.Pipeline(
            "SET k saved", "ACL SETUSER former on >leaked ~* +@read", "ACL SETUSER app on >leaked", "ACL LIST")[^1];
        Run(ExitCode.Success, "backup", Cluster[1].Address, "--to", _backups.Path);
        return (saved, admin.Pipeline(
            "SET k later", "ACL DELUSER former", "ACL SETUSER app resetpass >new", "ACL SETUSER new", "ACL LIST")[^1]);
    }

    private string Restore(int expected, params string[] options) =>
        Run(expected, "restore", [Cluster[1].Address, "--from", _backups.Path, "--replace", .. options]);

    private string Run(int expected, string tool, params string[] arguments)
    {
        using SimulatedTools tools = new(Cluster);
        using StringWriter output = new();
        int code = -1;
        tools.Start(() => code = Tool.Run(tool, arguments, output));
        tools.Wait();
        Assert.That(code, Is.EqualTo(expected), $"{output}");
        return $"{output}";
    }
}
