using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Modules.Backups;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Tools;

/// <summary>After an operator's slip, a subcommand names the cause, and gives no advice that cannot help.</summary>
internal sealed class UsualSlipTests
{
    private static readonly string[] Names = ["status", "local-cluster"];

    [TestCase("stauts", "Did you mean status?")]
    [TestCase("--status", "Did you mean status?")]
    [TestCase("localcluster", "Did you mean local-cluster?")]
    [TestCase("version", "Did you mean --version?")]
    [TestCase("6379", "--help")]
    public void AWrongFirstWord_GetsASuggestion(string word, string advice) =>
        Assert.That(MistypedSubcommand.Find(word, Names)?.Report, Does.Contain(advice));

    [Test]
    public void AFileOrAnOption_IsNoWrongFirstWord([Values("", "-", "--port", "status.conf", "etc/x")] string word) =>
        Assert.That(MistypedSubcommand.Find(word, Names), Is.Null);

    [Test]
    public void AWrongNode_IsNamedWithItsCause([Values("status", "backup", "restore", "rebalance")] string command,
        [Values("down", "password", "redis")] string slip)
    {
        using TemporaryDirectory store = new();
        RestoreInputs.PutBackup(
            new BackupDirectory(store.Path), 3, ('a', RestoreRun.AllSlots, RestoreInputs.Snapshot('a', 3)));
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 0 });
        using SimulatedTools tools = new(cluster);
        using ScriptedNode server = new(cluster, (request, _) => request[0] switch
        {
            _ when slip == "password" => "-NOAUTH Authentication required.",
            "INFO" => "$0\r\n",
            "CLUSTER" => "-ERR This instance has cluster support disabled",
            _ => "-ERR unknown command",
        });
        string address = slip == "down" ? cluster.AddNode().Address : server.Machine.Address;
        string[] options = command switch
        {
            "backup" => ["--to", store.Path],
            "restore" => ["--from", store.Path],
            _ => [],
        };
        using StringWriter output = new();
        int code = 0;

        tools.Start(() => code = Tool.Run(command, [address, .. options], output));
        tools.Wait();

        Assert.That(code, Is.EqualTo(ExitCode.CommandFailed));
        Assert.That($"{output}", Does.Not.Match("TLS|--back").And.Match(slip switch
        {
            "down" => "cannot connect",
            "password" => "NOAUTH.*--password",
            _ => command == "rebalance" ? "unknown command" : "not a node of Redis on Raft",
        }));
        if (slip == "password")
            Assert.That(cluster.Now, Is.LessThan(TimeSpan.FromSeconds(5)));
    }

    [TestCase("log show @dump.rdb", ExitCode.DataDamaged, "is not a file of a log")]
    [TestCase("log verify @dump.rdb", ExitCode.DataDamaged, "There is no directory")]
    [TestCase("skip 1 --dir @typo", ExitCode.CommandFailed, "There is no directory")]
    [TestCase("skip 1 --dir @", ExitCode.DirectoryLocked, "RAFT.HELD SKIP")]
    [TestCase("recover --dir @", ExitCode.DirectoryLocked, "Stop the node first")]
    [TestCase("backup log --from @", ExitCode.CommandFailed, "there is no archived log")]
    [TestCase("restore --dry-run --from @dump.rdb", ExitCode.CommandFailed, "taken for a storage program")]
    [Category("Threads")]
    public void AWrongPath_IsNamedWithItsCause(string line, int code, string cause)
    {
        using TemporaryDirectory directory = new();
        RestoreInputs.WriteDirectory(directory.Path, 'a', 3, 4);
        using DataDirectory running = DataDirectory.Open(directory.Path, new PosixDisk());
        string[] words = [.. line.Split(' ').Select(word => word[0] == '@' ? directory[word[1..]] : word)];
        using StringWriter output = new();

        Assert.That(Tool.Run(words[0], words[1..], output), Is.EqualTo(code));
        Assert.That($"{output}", Does.Contain(cause));
    }
}
