using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Nodes fail while their cluster is backed up, over TLS and with a password.</summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture]
[Platform(Exclude = "Win")]
[UnsupportedOSPlatform("windows")]
internal sealed class InterruptedBackupTests
{
    private const string Password = "a long password";

    private readonly string _directory = Directory.CreateTempSubdirectory("redis-raft-backup").FullName;
    private readonly TestAuthority _authority = new("ours");
    private TestCluster? _cluster;

    [TearDown]
    public void Stop()
    {
        _cluster?.ReportIfFailed();
        _cluster?.Dispose();
        _authority.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Test]
    public async Task It_BeginsAgain_WhenTheNodeEndsThatMakesTheFileAndTheLeaderChanges()
    {
        const int megabytes = 24; // more than sockets hold
        ClientProfile profile = new(_authority, _authority.Issue("admin"), Password);
        TestCluster cluster = _cluster = await TestCluster.FormAsync(3, profile, [.. TestCluster.ProductTiming,
            .. _authority.ServerOptions("node"), "--requirepass", Password, "--tls-cluster", "yes"]);
        TestNode leader = await cluster.LeaderAsync();
        byte[] noise = new byte[3 << 18];
        for (int i = 0; i < megabytes; i++)
        {
            new Random(i).NextBytes(noise);
            Assert.That(await leader.AskAsync("SET", $"key{i}", Convert.ToBase64String(noise)), Is.EqualTo("+OK"));
        }

        string digest = await cluster.AssertAlikeAsync();
        string program = Path.Combine(_directory, "program");
        File.WriteAllText(program, $"""
            #!/bin/sh
            cd {_directory}
            case $1 in
                put) touch begun; while [ ! -e go ]; do sleep 0.05; done; cat > $2 ;;
                get) cat $2 ;;
                delete) rm $2 ;;
                list) ls ;;
            esac
            """);
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        (string cert, string key) = _authority.IssueFiles("operator");
        string[] access =
            ["--password", Password, "--tls", "--cacert", _authority.CaFile, "--cert", cert, "--key", key];
        Task<string> backup = Tool.RunAsync(ExitCode.Success, "backup", [leader.Address, "--to", program, .. access]);
        await Eventually.TrueAsync("the program to be called",
            () => Task.FromResult(File.Exists(Path.Combine(_directory, "begun")) || backup.IsCompleted));

        TestNode maker = await Eventually.GetAsync("the node that makes the file", async () =>
        {
            foreach (TestNode node in cluster.Nodes)
            {
                if ((await node.AskAsync("INFO", "replication")).Contains("slave0:ip=", StringComparison.Ordinal)
                    && node != leader)
                {
                    return node;
                }
            }

            return null;
        });
        maker.Process.Kill();
        Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        File.WriteAllText(Path.Combine(_directory, "go"), "");
        Assert.That(await backup,
            Does.Contain("a node failed while it sent its snapshot").And.Contain("written and checked"));
        Assert.That(Directory.GetFiles(_directory, "*.tar"), Has.Length.EqualTo(1));

        maker.Start();
        await maker.ReadyAsync();
        Assert.That(await (await cluster.LeaderAsync()).AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        await Tool.RunAsync(ExitCode.Success, "restore", [leader.Address, "--from", program, .. access]);
        Assert.That(await cluster.AssertAlikeAsync(), Is.EqualTo(digest));
    }
}
