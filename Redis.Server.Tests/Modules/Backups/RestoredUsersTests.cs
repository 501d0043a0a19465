using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Acl;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A restore that brings back the backup's users says so.</summary>
internal sealed class RestoredUsersTests
{
    [TestCase("user a on #1 +get", "user a on #1 +get", null)]
    [TestCase("user a on #1 +get", "user a on #1 #2 +get", ". Other passwords: a")]
    [TestCase("user a on #1 +get", "user a on nopass +get", ". Other passwords: a")]
    [TestCase("user a off #1 +get", "user a on #1 +get", "revocation. Other permissions: a")]
    [TestCase("user a on|user b on", "user a on|user d on|user c on", ". Added: c, d. Removed: b")]
    [TestCase(null, "user a on", "cannot list them")]
    [TestCase("user a on", null, "cannot list them any more")]
    public void TheWarning_NamesWhatDiffers(string? before, string? after, string? end) => Assert.That(
        UserChanges.Describe(before?.Split('|'), after?.Split('|')), end is null ? Is.Null : Does.EndWith(end));

    [TestCase("user default on #1", false, "no password: default")]
    [TestCase("user default on nopass", false, null)]
    [TestCase("user default on #1", true, null)]
    [TestCase(null, false, "no password: default")]
    public void ABackupWithoutAPassword_IsWarnedOf_IfItOpensTheData(string? before, bool inherits, string? end)
    {
        SavedUser open = new("default", new AclRights { IsEnabled = true, NeedsNoPassword = true }, inherits);

        Assert.That(UserChanges.Predict(before?.Split('|'), [open]).SingleOrDefault(),
            end is null ? Is.Null : Does.EndWith(end));
    }

    [Test]
    public void TheReport_SaysWhosePasswordsApply() => Assert.That(
        UserChanges.DescribePasswords(["user a #1", "user b #1", "user c #1"],
            ["user a #2", "user b #1", "user c #3", "user d nopass"],
            [new SavedUser("a", new AclRights { Passwords = { "2" } }, InheritsPasswords: false)]),
        Is.EqualTo("Passwords as before the restore: b. Passwords as in the backup: a. "
            + "Passwords as in the configuration: c"));

    [Test]
    [Category("Long")]
    public async Task ARestore_ThatOpensTheData_SaysSo()
    {
        using TemporaryDirectory backups = new();
        using TestCluster cluster = await TestCluster.FormAsync(1);
        TestNode node = cluster.Nodes[0];
        using TestClient admin = await node.ConnectAsync();
        await admin.AskAsync("ACL", "SETUSER", "default", "nopass");
        await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", backups.Path);
        await admin.AskAsync("ACL", "SETUSER", "default", ">secret");
        await admin.AskAsync("CONFIG", "SET", "requirepass", "secret");

        Assert.That(await Tool.RunAsync(
                ExitCode.Success, "restore", node.Address, "--from", backups.Path, "--replace", "--password", "secret",
                "--restore-users"),
            Does.Match("WARNING: requirepass has no effect.*open to everybody.*ACL SETUSER default")
                .And.Match("(?s)WARNING: the restore will leave users with no password: default.* keys"));
    }

    [Test]
    [Category("Long")]
    public async Task ARevokedPassword_IsReported_AlsoToAUserThatTheRestoreRemoves()
    {
        using TemporaryDirectory backups = new();
        using TestCluster cluster = await TestCluster.FormAsync(1);
        TestNode node = cluster.Nodes[0];
        Task<string> RestoreAsync(params string[] login) => Tool.RunAsync(ExitCode.Success, "restore",
            [node.Address, "--from", backups.Path, "--replace", "--restore-users", .. login]);
        await node.AskAsync("ACL", "SETUSER", "app", "on", ">leaked", "~*", "+@all");
        await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", backups.Path);
        Assert.That(await RestoreAsync(), Does.Not.Contain("users"));

        await node.AskAsync("ACL", "SETUSER", "app", "resetpass", ">fresh");
        Assert.That(await RestoreAsync(), Does.Contain("Other passwords: app").And.Not.Contain("#"));

        await node.AskAsync("ACL", "SETUSER", "admin", "on", ">secret", "~*", "+@all");
        Assert.That(await RestoreAsync("--user", "admin", "--password", "secret"),
            Does.Contain("the backup's users are restored").And.Contain("restored in"));
    }
}
