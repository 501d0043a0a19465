using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>The help of RAFT.*, and how subcommands report a refusal.</summary>
[TestFixture]
[Category("Long")]
internal sealed class SubcommandTests() : SharedCluster(1, "--raft.sharding", "yes")
{
    [TestCase("RAFT.NODE", "ADD REMOVE MOVE ROLE REPLACE")]
    [TestCase("RAFT.CLUSTER", "INIT JOIN")]
    [TestCase("RAFT.CONFIG", "GET SET")]
    [TestCase("RAFT.SHARDGROUP", "GET LINK ADD REPLACE MIGRATE")]
    [TestCase("RAFT.DEBUG", "COMPACT DIGEST NODECFG")]
    public async Task ARaftCommand_ListsItsSubcommands(string command, string subcommands)
    {
        string help = await Cluster.Nodes[0].AskAsync(command, "help");
        Assert.That(help, Does.StartWith($"[+{command} <subcommand>"));
        foreach (string name in subcommands.Split(' '))
            Assert.That(help, Does.Contain($", +{name}"));
    }

    /// <summary>A tool retries other failures for 30 or 60 seconds, which is longer than the test waits.</summary>
    [TestCase("backup", "--to .", "WRONGPASS", "--password wrong")]
    [TestCase("backup", "--to .", "NOAUTH", "")]
    [TestCase("rebalance", "", "WRONGPASS", "--password wrong")]
    [TestCase("reshard", "--back", "NOAUTH", "")]
    public async Task AWrongPassword_IsReportedAtOnce(string command, string options, string error, string login)
    {
        using TestClient admin = await Cluster.Nodes[0].ConnectAsync();
        Assert.That(await admin.AskAsync("CONFIG", "SET", "requirepass", "right"), Is.EqualTo("+OK"));
        try
        {
            using ServerProcess tool = ServerProcess.Start($"{command} {Cluster.Nodes[0].Address} {options} {login}"
                .Split(' ', StringSplitOptions.RemoveEmptyEntries));
            Assert.That(await tool.ExitAsync(), Is.EqualTo(ExitCode.CommandFailed));
            Assert.That(tool.Output, Does.Contain(error));
        }
        finally
        {
            await admin.AskAsync("AUTH", "right");
            await admin.AskAsync("CONFIG", "SET", "requirepass", "");
        }
    }

    [TestCase(true, 2, 2, 2, true)]
    [TestCase(true, 2, 2, 1, false)]
    [TestCase(true, 2, 1, 1, false)]
    [TestCase(true, 2, 0, 0, true)]
    [TestCase(true, 3, 3, 2, false)]
    [TestCase(true, 4, 3, 3, true)]
    [TestCase(true, 4, 2, 2, false)]
    [TestCase(true, 1, 1, 1, true)]
    [TestCase(true, 0, 0, 0, true)]
    [TestCase(false, 3, 2, 1, true)]
    public void ANode_CanStop_UnlessWaitingWouldAvoidAnOutage(
        bool isVoter, int others, int running, int ready, bool canStop) =>
        Assert.That(StopCheck.Decide(isVoter, others, running, ready).CanStop, Is.EqualTo(canStop));
}
