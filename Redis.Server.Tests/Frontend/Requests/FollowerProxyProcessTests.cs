using System.Globalization;
using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>raft.follower-proxy with real processes. These tests hold whichever node leads.</summary>
[Category("Long")]
internal sealed class FollowerProxyProcessTests() : SharedCluster(3, "--raft.follower-proxy", "yes")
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

    [Test]
    public async Task NoReply_ReachesAnotherRequest_WhenLeadersAreKilled()
    {
        using CancellationTokenSource stop = new();
        TestNode[] nodes = [.. Cluster.Nodes];
        Task<int>[] clients =
            [.. Enumerable.Range(0, 12).Select(
                number => Task.Run(() => AskOwnKeysAsync(nodes[number % nodes.Length], number, stop.Token)))];
        try
        {
            for (int kill = 0; kill < 3; kill++)
            {
                TestNode leader = await Cluster.LeaderAsync();
                leader.Process.Kill();
                await Cluster.LeaderAsync();
                leader.Start();
                await leader.ReadyAsync();
                await Cluster.SettledAsync();
            }
        }
        finally
        {
            await stop.CancelAsync();
        }

        int[] answered = await Task.WhenAll(clients);
        TestContext.Out.WriteLine($"{answered.Sum()} requests were answered with a value.");
        Assert.That(answered, Is.All.GreaterThan(0));
    }

    /// <summary>
    /// Writes and reads its own keys in pipelines. Every reply must identify its request or be an expected error.
    /// </summary>
    private static async Task<int> AskOwnKeysAsync(TestNode node, int number, CancellationToken stop)
    {
        int answered = 0;
        for (int round = 0; !stop.IsCancellationRequested; round++)
        {
            try
            {
                using TestClient client = await node.ConnectAsync();
                for (; !stop.IsCancellationRequested; round++)
                {
                    string[] words =
                        [.. Enumerable.Range(0, 10).Select(
                            i => string.Create(
                                CultureInfo.InvariantCulture, $"client {number} round {round} request {i}"))];
                    Reply[] replies = await client.PipelineAsync(
                        [.. words.Select((word, i) => i % 2 == 0 ? new Request("SET", word, word, "GET", "PX", "20000")
                            : new Request("MGET", words[i - 1]))]);
                    answered += Check(words, [.. replies.Select(ReplyText.Of)]);
                }
            }
            catch (Exception exception) when (exception is SocketException or IOException)
            {
                await Task.Delay(20, CancellationToken.None); // killed at the moment
            }
        }

        return answered;
    }

    private static int Check(string[] words, string[] replies)
    {
        int answered = 0;
        for (int i = 0; i < words.Length; i++)
        {
            if (replies[i].StartsWith('-'))
            {
                Assert.That(replies[i],
                    Does.Match("^-(TIMEOUT (not committed yet|no quorum for read|no reply from leader)|MOVED [0-9]+ .*|CLUSTERDOWN No raft leader|NOTLEADER Failed to proxy command|TRYAGAIN .*|LOADING .*)$"));
                continue;
            }

            answered++;
            if (i % 2 == 0)
            {
                Assert.That(replies[i], Is.EqualTo("(nil)"), "every key is new");
            }
            else
            {
                Assert.That(replies[i],
                    Is.EqualTo($"[${words[i - 1]}]")
                        .Or.EqualTo("[(nil)]"), $"instead of the value of '{words[i - 1]}'");
            }
        }

        return answered;
    }
}
