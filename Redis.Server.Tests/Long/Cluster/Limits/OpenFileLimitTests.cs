using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Benchmarks.Measuring;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Monitoring;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>
/// A process with a low open-file limit (ulimit -n): clients get only the descriptors that the node does not need.
/// </summary>
[TestFixture]
[Platform(Exclude = "Win")]
[Category("Long")]
internal sealed class OpenFileLimitTests
{
    private const int Files = 256;

    private readonly List<Socket> _crowd = [];
    private readonly int _metrics = LoopbackPorts.Next();
    private TestNode _node = null!;

    [SetUp]
    public async Task StartAsync()
    {
        _node = new TestNode(Directory.CreateTempSubdirectory("redis-raft-files").FullName,
            "--metrics-port", $"{_metrics}")
        { OpenFiles = Files };
        _node.Start();
        await _node.ReadyAsync();
        Assert.That(await _node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        await Eventually.TrueAsync("the node to lead", async () => await _node.AskAsync("SET", "before", "1") == "+OK");
    }

    [TearDown]
    public void Stop()
    {
        _crowd.ForEach(socket => socket.Dispose());
        _crowd.Clear();
        _node.Dispose();
        Directory.Delete(_node.Directory, recursive: true);
    }

    [Test]
    public async Task MoreClientsThanDescriptors_DoNotStarveTheNode()
    {
        using TestClient client = await _node.ConnectAsync();
        string most = (await client.CallAsync("CONFIG", "GET", "maxclients")).Elements[1].AsString;
        Assert.That(int.Parse(most, CultureInfo.InvariantCulture), Is.InRange(10, Files - 64));
        await _node.PrintedAsync($"maxclients is {most} instead of 10000");
        Assert.That(
            await client.AskAsync("CONFIG", "SET", "maxclients", "10000"),
            Does.EndWith($"The operating system is not able to handle the specified number of clients, try with {most}"));

        await CrowdAsync(_node.Port, Files + 50);
        await CrowdAsync(_metrics, MetricsEndpoint.MaxConnections + 50);
        Assert.That(await client.AskAsync("BGSAVE"), Is.EqualTo("+Background saving started"));
        await Eventually.TrueAsync("the snapshot", async () =>
            (await client.CallAsync("INFO", "persistence")).AsString.Contains("rdb_bgsave_in_progress:0",
                StringComparison.Ordinal));
        Assert.That((await client.CallAsync("INFO", "persistence")).AsString,
            Does.Contain("rdb_last_bgsave_status:ok"));
        Assert.That(await client.AskAsync("SET", "after", "1"), Is.EqualTo("+OK"));

        _crowd.ForEach(socket => socket.Dispose());
        await Eventually.TrueAsync("the metrics port to answer again", () => Task.FromResult(IsMeasured()));
        await Eventually.TrueAsync("clients to be taken again",
            async () => await _node.AskAsync("GET", "after") == "$1");
    }

    [Test]
    public async Task ALimitTooLowForAnyClient_IsReportedAtStartup()
    {
        string other = Directory.CreateDirectory($"{_node.Directory}/other").FullName;
        using ServerProcess process = ServerProcess.Start(
            new Dictionary<string, string>(), ["--port", $"{LoopbackPorts.Next()}", "--dir", other], openFiles: 110);
        Assert.That(await process.ExitAsync(), Is.EqualTo(ExitCode.BadOptions), process.Output);
        Assert.That(process.Output, Does.Contain("ulimit -n 110"));
    }

    private async Task CrowdAsync(int port, int count)
    {
        for (int i = 0; i < count; i++)
        {
            Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            _crowd.Add(socket);
            await socket.ConnectAsync(IPAddress.Loopback, port);
        }
    }

    private bool IsMeasured()
    {
        try
        {
            return NodeMetricsPage.Read(_metrics) is not null;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
