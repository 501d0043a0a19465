using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Tools;

/// <summary>recover asks for confirmation first, and never modifies the survivor's files.</summary>
[TestFixture]
[Category("Long")]
internal sealed class RecoveryTests() : FreshCluster(1)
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

    private static async Task<int> RunAsync(string typed, string directory, TextWriter? output = null)
    {
        using StringReader input = new(typed);
        return await Task.Run(
            () => Redis.Server.Program.Tools(input, output ?? TextWriter.Null).Run("recover", ["--dir", directory]));
    }
}
