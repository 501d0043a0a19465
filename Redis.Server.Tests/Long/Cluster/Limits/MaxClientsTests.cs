using System.Net.Sockets;
using System.Text;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>Nodes that have reached maxclients.</summary>
[TestFixture]
[Category("Long")]
internal sealed class MaxClientsTests
{
    private const int Places = 12;

    [Test]
    public async Task ClientsCannotBlockPeerConnections()
    {
        using TestCluster cluster =
            await TestCluster.FormAsync(2, [.. TestCluster.ProductTiming, "--maxclients", $"{Places}"]);
        TestNode full = cluster.Nodes[0];
        TestNode restarted = cluster.Nodes[1];
        List<TestClient> crowd = [];
        try
        {
            await Eventually.TrueAsync("all places to be taken", async () =>
            {
                crowd.Add(await full.ConnectAsync());
                return (await crowd[^1].CallAsync("PING")).AsString.Contains("max number of clients",
                    StringComparison.Ordinal);
            });
            restarted.Process.Kill();
            restarted.Start();
            await restarted.ReadyAsync();
            await Eventually.TrueAsync("the cluster to have a quorum", async () =>
                await crowd[0].AskAsync("SET", "key", "1") == "+OK"
                    || await restarted.AskAsync("SET", "key", "1") == "+OK");

            using TestClient pretender = await full.ConnectAsync();
            Reply[] replies = await pretender.PipelineAsync(
                [new Request("ECHO", "raft.peer"), new Request("GET", "key")]);
            Assert.That(ReplyText.Of(replies[0]), Is.EqualTo("$raft.peer"));
            Assert.That(await pretender.IsClosedAsync(), "only a node may stay");
        }
        finally
        {
            crowd.ForEach(client => client.Dispose());
        }

        cluster.ReportIfFailed();
    }

    [Test]
    [Platform(Exclude = "Win")]
    public async Task ALocalClient_CanStillConnect()
    {
        string path = Path.Combine(Path.GetTempPath(), $"full-house-{Environment.ProcessId}");
        using TestCluster cluster = await TestCluster.FormAsync(1, "--unixsocket", path);
        using TestClient client = await cluster.Nodes[0].ConnectAsync();
        Assert.That(await client.AskAsync("CONFIG", "SET", "maxclients", "1"), Is.EqualTo("+OK"));
        List<Socket> operators = [];
        string answer;
        do
        {
            Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            operators.Add(socket);
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path));
            await socket.SendAsync("PING\r\n"u8.ToArray());
            byte[] buffer = new byte[100];
            answer = Encoding.ASCII.GetString(buffer, 0, await socket.ReceiveAsync(buffer));
        }
        while (answer == "+PONG\r\n" && operators.Count < 100);

        Assert.That(answer, Is.EqualTo("-ERR max number of clients reached\r\n"));
        Assert.That(operators, Has.Count.InRange(2, 10));
        operators.ForEach(socket => socket.Dispose());
        cluster.ReportIfFailed();
    }
}
