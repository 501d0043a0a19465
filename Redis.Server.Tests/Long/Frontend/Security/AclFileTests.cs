using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A node whose users are in an ACL file. They are local to the node, as in Redis.</summary>
[TestFixture]
[Category("Long")]
internal sealed class AclFileTests() : FreshCluster(0)
{
    private const string Start =
        "user default on nopass ~* &* +@all\nuser alice on >pass ~a* +@all -@admin\n\nuser bob off (~x +get)\n";

    private string _file = null!;

    [SetUp]
    public async Task StartAsync()
    {
        _file = Path.GetTempFileName();
        await File.WriteAllTextAsync(_file, Start);
        Cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, "--aclfile", _file]);
    }

    [TearDown]
    public void CleanUp() => File.Delete(_file);

    [Test]
    public async Task Users_AreReadChangedSavedAndLoaded()
    {
        using TestClient admin = await Cluster.Nodes[0].ConnectAsync();
        long index = await Cluster.IndexAsync();
        Assert.That(await admin.AskAsync("ACL", "USERS"), Is.EqualTo("[$alice, $bob, $default]"));
        Assert.That(await admin.AskAsync("ACL", "SETUSER", "carol", "on", ">c", "+ping"), Is.EqualTo("+OK"));
        Assert.That(await admin.AskAsync("ACL", "DELUSER", "bob"), Is.EqualTo(":1"));
        Assert.That(await admin.AskAsync("ACL", "SAVE"), Is.EqualTo("+OK"));
        Assert.That(await File.ReadAllTextAsync(_file),
            Does.Contain("user carol on sanitize-payload #").And.Not.Contain("user bob").And.EndsWith("+@all\n"));
        Assert.That(await Cluster.IndexAsync(), Is.EqualTo(index), "nothing of it is in the log");

        using TestClient alice = await Cluster.Nodes[0].ConnectAsync(
            ClientProfile.Plain with { Login = ["alice", "pass"] });
        await File.WriteAllTextAsync(_file, "user dave on >d +@all\n");
        Assert.That(await admin.AskAsync("ACL", "LOAD"), Is.EqualTo("+OK"));
        Assert.That(await admin.AskAsync("ACL", "USERS"), Is.EqualTo("[$dave, $default]"));
        Assert.That(await alice.IsClosedAsync());
    }

    [Test]
    public async Task Load_DisconnectsOnlyClientsThatLoseTheirUserOrChannels()
    {
        using TestClient admin = await Cluster.Nodes[0].ConnectAsync();
        Task<TestClient> EnterAsync(string name) =>
            Cluster.Nodes[0].ConnectAsync(ClientProfile.Plain with { Login = [name, "pass"] });
        const string same = "user same on >pass +@all &*\n", other = "user other on >pass +@all ";
        await File.WriteAllTextAsync(_file, $"{same}{other}&*\nuser gone on >pass +@all\n");
        Assert.That(await admin.AskAsync("ACL", "LOAD"), Is.EqualTo("+OK"));
        using TestClient stays = await EnterAsync("same"), changes = await EnterAsync("other"),
            listens = await EnterAsync("other"), goes = await EnterAsync("gone");
        await stays.AskAsync("SUBSCRIBE", "news");
        await listens.AskAsync("SUBSCRIBE", "news");

        await File.WriteAllTextAsync(_file, $"{same}{other}resetchannels -echo\n");
        Assert.That(await admin.AskAsync("ACL", "LOAD"), Is.EqualTo("+OK"));
        Assert.That(await goes.IsClosedAsync());
        Assert.That(await listens.IsClosedAsync());
        Assert.That(await changes.AskAsync("ECHO", "a"), Does.StartWith("-NOPERM"));
        Assert.That(await stays.AskAsync("PING"), Is.EqualTo("[$pong, $]"));
    }

    [Test]
    public async Task ABadFile_ChangesNothing()
    {
        using TestClient admin = await Cluster.Nodes[0].ConnectAsync();
        await File.WriteAllTextAsync(_file,
            "user eve +@nope bad +nope worse\nusr x\nuser a on\nuser a off\nuser \"x\nuser b (+get\n");
        Assert.That(await admin.AskAsync("ACL", "LOAD"), Is.EqualTo(
            $"-ERR {_file}:1: Error in applying operation '+@nope': Unknown command or category name in ACL. {_file}:1: Syntax error. "
            + $"{_file}:1: Error in applying operation '+nope': Unknown command or category name in ACL. {_file}:2 should start with user keyword followed by the username. "
            + $"WARNING: Duplicate user 'a' found on line 4. {_file}:5: unbalanced quotes in acl line. {_file}:6: Unmatched parenthesis in selector definition."
            + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"));
        Assert.That(await admin.AskAsync("ACL", "USERS"), Is.EqualTo("[$alice, $bob, $default]"));
    }

    [Test]
    public async Task AfterARestart_UsersAreThoseOfTheFile()
    {
        await Cluster.Nodes[0].AskAsync("ACL", "SETUSER", "alice", "off");
        Assert.That(await Cluster.Nodes[0].TerminateAsync(), Is.Zero);
        Cluster.Nodes[0].Start();
        await Cluster.Nodes[0].ReadyAsync();
        Assert.That(await Cluster.Nodes[0].AskAsync("ACL", "GETUSER", "alice"),
            Does.Contain("[$on, $sanitize-payload]"));
    }
}
