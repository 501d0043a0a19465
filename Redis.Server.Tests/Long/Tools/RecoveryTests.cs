using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Tools;

/// <summary>recover asks for confirmation first, and never modifies the survivor's files.</summary>
[TestFixture]
[Category("Long")]
internal sealed class RecoveryTests() : FreshCluster(1, TestCluster.ProductTiming)
{
    [Test]
    public async Task WithoutConfirmation_NothingChanges()
    {
        TestNode node = Cluster.Nodes[0];
        Assert.That(await RunAsync("", node.Directory), Is.EqualTo(ExitCode.DirectoryLocked), "a node runs on it");
        Assert.That(await node.AskAsync("EVAL", "redis.call('info'); return redis.call('set', 'kept', 'yes')", "0"),
            Is.EqualTo("+OK"), "the replay needs the reply to INFO from the log");
        string id = (await node.InfoAsync()).Field("raft_dbid");
        Assert.That(await node.TerminateAsync(), Is.Zero);

        using StringWriter output = new();
        Assert.That(await RunAsync("no\n", node.Directory, output), Is.EqualTo(ExitCode.CommandFailed));
        Assert.That(output.ToString(),
            Does.Contain($"cluster    {id}").And.Contain("last entry ").And.Contain("Type \"recover\"")
                .And.Contain("Nothing was changed."));
        node.Start();
        await node.ReadyAsync();
        await Cluster.LeaderAsync();
        Assert.That((await node.InfoAsync()).Field("raft_dbid"), Is.EqualTo(id));
        Assert.That(await node.TerminateAsync(), Is.Zero);

        string operatorsFile = Path.Combine(node.Directory, "redisraft.db.conf");
        await File.WriteAllTextAsync(operatorsFile, "");
        Assert.That(await RunAsync("recover\n", node.Directory), Is.EqualTo(ExitCode.Success));
        Assert.That(operatorsFile, Does.Exist);
        Assert.That(Directory.GetFiles(Path.Combine(node.Directory, $"before-recovery-{id[..8]}"), "redisraft.db.*"),
            Is.Not.Empty);
        Assert.That(await RunAsync("recover\n", Directory.CreateTempSubdirectory("redis-raft").FullName),
            Is.EqualTo(ExitCode.CommandFailed), "there is nothing to recover");
        node.Start();
        await node.ReadyAsync();
        await Cluster.LeaderAsync();
        Assert.That(await node.AskAsync("GET", "kept"), Is.EqualTo("$yes"));
        Assert.That((await node.InfoAsync()).Field("raft_dbid"), Is.Not.EqualTo(id));
    }

    [Test]
    public async Task BesideItsCluster_ItIsRefused_AndAloneItCanBeRepeated()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        TestNode node = await cluster.FollowerAsync();
        Assert.That(await node.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await node.TerminateAsync(), Is.Zero);
        string[] arguments = ["--dir", node.Directory, "--yes"];

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "recover", arguments), Does.Contain("runs without"));
        Assert.That(Directory.GetDirectories(node.Directory), Is.Empty);

        cluster.Running.ToList().ForEach(other => other.Process.Kill());
        Assert.That(await Tool.RunAsync(ExitCode.Success, "recover", arguments), Does.Contain("could not be asked"));
        await Tool.RunAsync(ExitCode.Success, "recover", arguments);
        node.Start();
        await node.ReadyAsync();
        await cluster.LeaderAsync();
        Assert.That(await node.AskAsync("GET", "kept"), Is.EqualTo("$yes"));
    }

    /// <summary>Releases before 0.7.0 leave no stamp. A Redis may have left its dump.rdb.</summary>
    [TestCase("--dbfilename dump-6379.rdb", 0, true, false)]
    [TestCase("--dbfilename snapshot --raft.log-filename raftlog.db", 0, true, false)]
    [TestCase("--dbfilename dump-6379.rdb", 0, false, true)]
    [TestCase("--databases 32", 20, false, false)]
    public async Task WithoutItsOptions_ANodeIsRecovered(string options, int database, bool saves, bool hasStamp)
    {
        TestNode node = await FillAsync(options.Split(' '), database, saves);
        if (!hasStamp)
            File.Delete(Path.Combine(node.Directory, "raft.stamp"));

        string foreign = Path.Combine(node.Directory, options.Contains("dbfilename") ? "dump.rdb" : "redis.rdb");
        await File.WriteAllTextAsync(foreign, "REDIS0010");
        Assert.That(await RunAsync("recover\n", node.Directory), Is.EqualTo(ExitCode.Success));
        Assert.That(await File.ReadAllTextAsync(foreign), Is.EqualTo("REDIS0010"));
        await AssertRecoveredAsync(node, database);
    }

    [Test]
    public async Task InDoubt_NothingChanges_AndTheConfigurationFileDecides()
    {
        TestNode node = await FillAsync(["--dbfilename", "own.rdb", "--databases", "32"], 20, saves: true);
        string PathOf(string name) => Path.Combine(node.Directory, name);
        File.Delete(PathOf("raft.stamp"));
        File.Copy(PathOf("own.rdb"), PathOf("copy.rdb"));
        await File.WriteAllTextAsync(PathOf("users.acl"), "user default on nopass ~* +@all\n");
        await File.WriteAllTextAsync(PathOf("node.conf"),
            $"dir '{node.Directory}'\ndbfilename own.rdb\ndatabases 32\naclfile users.acl\nlogfile logs/node.log\n"
            + "port 0\ntls-port 6379\ntls-cluster yes\ntls-cert-file node.crt\nbackup-to backups\n");
        string[] before = Directory.GetFileSystemEntries(node.Directory);

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "recover", "--dir", node.Directory, "--yes"),
            Does.Contain("(dbfilename): copy.rdb, own.rdb").And.Contain("Nothing was changed"));
        Assert.That(
            await Tool.RunAsync(ExitCode.CommandFailed, "recover", PathOf("node.conf"), "--raft.log-filename", "typo"),
            Does.Contain("(raft.log-filename): redisraft.db"));
        await Tool.RunAsync(ExitCode.CommandFailed, "recover", PathOf("node.conf")); // not confirmed
        Assert.That(Directory.GetFileSystemEntries(node.Directory), Is.EquivalentTo(before));

        await Tool.RunAsync(ExitCode.Success, "recover", PathOf("node.conf"), "--yes");
        await AssertRecoveredAsync(node, 20);
    }

    private async Task<TestNode> FillAsync(string[] options, int database, bool saves)
    {
        Cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, .. options]);
        TestNode node = Cluster.Nodes[0];
        using (TestClient client = await node.ConnectAsync())
        {
            foreach (string command in (string[])[$"SELECT {database}", "SET a 1", saves ? "SAVE" : "PING", "SET b 2"])
                Assert.That(await client.AskAsync(command.Split(' ')), Does.StartWith("+"));
        }

        Assert.That(await node.TerminateAsync(), Is.Zero);
        return node;
    }

    private async Task AssertRecoveredAsync(TestNode node, int database)
    {
        node.Start();
        await node.ReadyAsync();
        await Cluster.LeaderAsync();
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("SELECT", $"{database}"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("MGET", "a", "b"), Is.EqualTo("[$1, $2]"));
        Assert.That(node.Output, Does.Not.Contain("restores nothing"));
    }

    private static async Task<int> RunAsync(string typed, string directory, TextWriter? output = null)
    {
        using StringReader input = new(typed);
        return await Task.Run(
            () => Redis.Server.Program.Tools(input, output ?? TextWriter.Null).Run("recover", ["--dir", directory]));
    }
}
