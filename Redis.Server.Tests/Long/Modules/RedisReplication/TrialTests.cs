using System.Net;
using System.Net.Sockets;
using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What a Redis's Sentinels and the operator see of a cluster that follows that Redis.</summary>
[Category("Long")]
internal sealed class TrialTests() : FreshCluster(3)
{
    [Test]
    public async Task ThePriority_IsReportedByEveryNode()
    {
        using FakeMaster source = new(static _ => { });
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("INFO", "replication"), Does.Contain("slave_priority:100"));
        Assert.That(await leader.AskAsync("CONFIG", "SET", "slave-priority", "0", "replica-announced", "no"),
            Is.EqualTo("+OK"));
        foreach (TestNode node in Cluster.Nodes)
        {
            await Eventually.TrueAsync($"{node.Address} to report it", async () =>
                await node.AskAsync("INFO", "replication") is var info
                && info.Contains("slave_priority:0", StringComparison.Ordinal)
                && info.Contains("replica_announced:0", StringComparison.Ordinal));
        }
    }

    [Test]
    public async Task Status_ShowsACopy_ItsFailure_AndARefusal()
    {
        TestNode leader = await Cluster.LeaderAsync(), follower = await Cluster.FollowerAsync();
        Task<string> StatusAsync() => Tool.RunAsync(ExitCode.Success, "status", follower.Address);
        Task ShowsAsync(string text) =>
            Eventually.TrueAsync(text, async () => (await StatusAsync()).Contains(text, StringComparison.Ordinal));

        // This source stalls after the first kilobyte of its file, and then ends.
        using TcpListener stalling = new(IPAddress.Loopback, 0);
        stalling.Start();
        int port = ((IPEndPoint)stalling.LocalEndpoint).Port;
        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{port}");
        using (TcpClient link = await stalling.AcceptTcpClientAsync().WaitAsync(Eventually.Limit))
        {
            string replies = $"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR unknown\r\n+FULLRESYNC {new string('a', 40)} 0\r\n";
            await link.GetStream().WriteAsync(Encoding.Latin1.GetBytes(
                replies + "$4096\r\n" + "REDIS0010\0\u0001k\u0048\0".PadRight(1024, 'v')));
            await ShowsAsync($"source 127.0.0.1:{port}: copying, 0 keys, 1.00K of 4.00K");
            stalling.Stop();
        }

        await ShowsAsync($"WARNING: 127.0.0.1:{port} is not followed: ");

        using FakeMaster source = new(static _ => { });
        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await ShowsAsync($"source 127.0.0.1:{source.Port}: following, offset 0");
        Assert.That(await StatusAsync(), Does.Not.Contain("WARNING"));
        await source.SayAsync("NO.SUCH key");
        await ShowsAsync($"source 127.0.0.1:{source.Port}: stopped");
        Assert.That(await StatusAsync(), Does.Match("WARNING: .* is not followed: .*(?i)no.such"));

        await leader.AskAsync("REPLICAOF", "NO", "ONE");
        Assert.That(await StatusAsync(), Does.Not.Contain("source"));
    }
}
