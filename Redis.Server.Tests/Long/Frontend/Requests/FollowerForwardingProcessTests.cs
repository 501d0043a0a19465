using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>raft.follower-proxy with real processes. These tests hold whichever node leads.</summary>
[Category("Long")]
internal sealed class FollowerForwardingProcessTests()
    : SharedCluster(3, [.. TestCluster.ProductTiming, "--raft.follower-proxy", "yes"])
{
    /// <summary>
    /// Tries every command, mostly with meaningless arguments. As in RedisRaft, administrative commands for the leader
    /// are not forwarded.
    /// </summary>
    [Test]
    public async Task NoCommandThatTheLeaderAccepts_IsRefused()
    {
        string[] others = ["migrate", "psync", "replicaof", "shutdown", "slaveof", "sync"];
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        foreach (Command command in Node.Commands.SelectMany(row => row.Subcommands.Count > 0 ? row.Subcommands : [row]))
        {
            if (command.FullName.StartsWith("raft", StringComparison.Ordinal) || others.Contains(command.Name))
                continue;

            string[] name = command.FullName.Split('|');
            string filling = command.Has(CommandFlags.Blocking) ? "0.001" : "1";
            string[] words = [.. name, .. Enumerable.Repeat(filling, Math.Max(0, Math.Abs(command.Arity) - name.Length))];
            await Eventually.TrueAsync($"'{string.Join(' ', words)}' to have the leader's reply", async () =>
                await follower.AskAsync(words) is not ['-', ..] error || error == await leader.AskAsync(words));
        }

        Assert.That(await leader.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
    }

    [Test]
    public async Task NodesThatHaveJustStarted_KnowNoLeader_AndLetTheirClientsWait()
    {
        foreach (TestNode node in Cluster.Running)
            node.Process.Kill();
        TestNode[] nodes = [.. Cluster.Nodes];
        foreach (TestNode node in nodes)
            node.Start();
        Assert.That(await Task.WhenAll(nodes.Select(FirstAnswerAsync)), Is.All.EqualTo("+OK"));

        static async Task<string> FirstAnswerAsync(TestNode node)
        {
            string answer = "-LOADING";
            while (answer.StartsWith("-LOADING", StringComparison.Ordinal))
            {
                try
                {
                    answer = await node.AskAsync("SET", "early", "1");
                }
                catch (SocketException)
                {
                    // It does not listen yet.
                }
            }

            return answer;
        }
    }
}
