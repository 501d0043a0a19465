using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Proxy;

/// <summary>What only the real program can show: sockets, TLS, signals and memory.</summary>
[NonParallelizable]
internal sealed class ProxyProcessTests
{
    private readonly int _port = LoopbackPorts.Next();

    [Test]
    [Category("Smoke")]
    public async Task Calls_RunOnce_WhileTheirNodeIsKilled_AndTheProxyStops()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        TestNode[] nodes = [cluster.Nodes[1], cluster.Nodes[2], cluster.Nodes[0]];
        using ServerProcess proxy = await StartAsync([.. nodes.Select(node => node.Address)]);
        using TestClient client = await TestClient.ConnectAsync(_port);
        using TestClient worker = await TestClient.ConnectAsync(_port);
        await worker.SendAsync("BLPOP jobs 0\r\n");
        string address = await client.AskAsync("CONFIG", "GET", "port");
        Task<Reply[]> counts = client.PipelineAsync([.. Enumerable.Repeat(new Request("INCR", "n"), 20_000)]);
        nodes.Single(node => address.Contains($"{node.Port}", StringComparison.Ordinal)).Process.Kill();
        Assert.That((await counts).Select(reply => reply.AsString),
            Is.EqualTo(Enumerable.Range(1, 20_000).Select(count => $"{count}")));

        proxy.Terminate();
        Assert.That(await worker.IsClosedAsync());
        Assert.That(await proxy.ExitAsync(), Is.Zero);
    }

    [Test]
    public async Task WithoutANode_ItListensAtOnce_ThenRefuses_AndServesOnceOneIsUp()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        TestNode node = cluster.Nodes[0];
        await node.TerminateAsync();
        using ServerProcess proxy = await StartAsync(node.Address, "--outage-timeout", "3");
        using TestClient early = await TestClient.ConnectAsync(_port);
        await proxy.PrintedAsync("Cannot use", node.Address, "refused");
        Assert.That(await early.IsClosedAsync());
        await Eventually.TrueAsync("connections to be refused", async () => !await IsListeningAsync());

        node.Start();
        await Eventually.TrueAsync("the proxy to listen again", IsListeningAsync);
        Assert.That(await AskAsync("INCR", "n"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task WithTls_ItExplainsAWrongAuthority_AndUsesRenewedFiles()
    {
        using TestAuthority authority = new("right");
        using TestAuthority other = new("wrong");
        ClientProfile profile = new(authority, authority.Issue("test"), "secret");
        using TestCluster cluster = await TestCluster.FormAsync(1, profile,
            [.. authority.ServerOptions("node"), "--tls-cluster", "yes", "--requirepass", "secret"]);
        string address = cluster.Nodes[0].Address;
        using (ServerProcess plain = await StartAsync(address))
            await plain.PrintedAsync("Cannot use", "TLS");

        (string certificate, string key) = other.IssueFiles("proxy");
        using ServerProcess proxy =
            await StartAsync(address, "--tls", "--cacert", other.CaFile, "--cert", certificate, "--key", key);
        await proxy.PrintedAsync("Cannot use", "--cacert");

        File.Copy(authority.CaFile, other.CaFile, overwrite: true);
        await proxy.PrintedAsync("Cannot use", "TLS failed", "if the other side has refused a certificate");

        (string renewed, string renewedKey) = authority.IssueFiles("proxy");
        File.Copy(renewed, certificate, overwrite: true);
        File.Copy(renewedKey, key, overwrite: true);
        await proxy.PrintedAsync("Using");
        using TestClient client = await TestClient.ConnectAsync(_port);
        Assert.That(await client.AskAsync("INCR", "n"), Does.StartWith("-NOAUTH"));
        await client.SendAsync("AUTH secret\r\nINCR n\r\nBLPOP jobs 0\r\n");
        client.EndSending();
        Assert.That((await client.ReadAsync(2)).Select(ReplyText.Of), Is.EqualTo(new[] { "+OK", ":1" }));
        Assert.That(await client.IsClosedAsync());
        Assert.That(proxy.Output, Does.Not.Contain("secret"));
    }

    [Test]
    public async Task AUnixSocket_IsServed()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        string path = Path.Combine(Path.GetTempPath(), $"proxy-{_port}.sock");
        using ServerProcess proxy = await StartAsync(cluster.Nodes[0].Address, "--unixsocket", path);
        await proxy.PrintedAsync(path);
        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        await socket.ConnectAsync(new UnixDomainSocketEndPoint(path));
        await socket.SendAsync("INCR n\r\n"u8.ToArray());
        byte[] reply = new byte[4];
        await new NetworkStream(socket).ReadExactlyAsync(reply).AsTask().WaitAsync(Eventually.Limit);
        Assert.That(reply, Is.EqualTo(":1\r\n"u8.ToArray()));
        proxy.Terminate();
        Assert.That(await proxy.ExitAsync(), Is.Zero);
        Assert.That(File.Exists(path), Is.False);
    }

    [Test]
    [Platform("Linux")]
    public async Task NearItsLimitOfFiles_ItTurnsClientsAway_SurvivesAHangUp_AndStillMoves()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        TestNode[] nodes = [cluster.Nodes[1], cluster.Nodes[2], cluster.Nodes[0]];
        using ServerProcess proxy = ServerProcess.Start(new Dictionary<string, string>(),
            ["proxy", .. nodes.Select(node => node.Address), "--port", $"{_port}"], 512, null);
        await proxy.PrintedAsync("Using");
        List<TestClient> crowd = [];
        List<string> replies = [];
        for (int i = 0; i < 300; i++)
        {
            crowd.Add(await TestClient.ConnectAsync(_port));
            bool isServed = replies is [] or [.., "+PONG"];
            replies.Add(isServed ? await crowd[i].AskAsync("PING") : ReplyText.Of((await crowd[i].ReadAsync(1))[0]));
        }

        Assert.That(replies.Distinct(), Is.EqualTo(new[] { "+PONG", "-ERR max number of clients reached" }));
        ExternalProcess.Run("sh", "-c", $"kill -HUP {proxy.Id}");
        nodes[0].Process.Kill();
        int served = replies.Count(reply => reply == "+PONG");
        for (int i = 0; i < served; i++)
            Assert.That(await crowd[i].AskAsync("INCR", "n"), Is.EqualTo($":{i + 1}"));

        crowd.ForEach(client => client.Dispose());
    }

    [Test]
    public async Task TheMetricsPort_ShowsReadiness_AndWhatAMoveHasCost()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false });
        int port = LoopbackPorts.Next();
        using (ServerProcess lost = await StartAsync($"127.0.0.1:{LoopbackPorts.Next()}", "--metrics-port", $"{port}"))
        {
            using HttpResponseMessage unready = await http.GetAsync($"http://127.0.0.1:{port}/ready");
            Assert.That(unready.StatusCode, Is.EqualTo(HttpStatusCode.ServiceUnavailable));
        }

        TestNode[] nodes = [cluster.Nodes[1], cluster.Nodes[2], cluster.Nodes[0]];
        using ServerProcess proxy =
            await StartAsync([.. nodes.Select(node => node.Address), "--metrics-port", $"{port}"]);
        using TestClient client = await TestClient.ConnectAsync(_port);
        string used = await client.AskAsync("CONFIG", "GET", "port");
        TestNode victim = nodes.Single(node => used.Contains($"{node.Port}", StringComparison.Ordinal));
        victim.Process.Stop();
        Assert.That(await client.AskAsync("INCR", "n"), Is.EqualTo(":1"));

        Assert.That(await http.GetStringAsync($"http://127.0.0.1:{port}/ready"), Is.EqualTo("ready\n"));
        string metrics = await http.GetStringAsync($"http://127.0.0.1:{port}/metrics");
        Assert.That(metrics, Does.Match(@"_moves_total\{.*""silent""\} 1\n").And.Match(@"_resent_calls_total\S* 1\n")
            .And.Match(@"_failed_calls_total\S* 0\n").And.Match(@"_clients\S* 1\n").And.Match(@"_seconds_count 1\n")
            .And.Match("_node\\{.*,node=").And.Not.Contain($"node=\"{victim.Address}"));

        // The manual, the dashboard and the alert use the same names.
        string[] files = ["metrics.md", "grafana-dashboard.json", "deploy/redis-raft.rules.yml"];
        Assert.That(NamesIn(File.ReadAllText(SourceTree.PathOf("docs", files[0]))), Is.EquivalentTo(NamesIn(metrics)));
        foreach (string file in files[1..])
            Assert.That(NamesIn(File.ReadAllText(SourceTree.PathOf("docs", file))), Is.SubsetOf(NamesIn(metrics)));

        static IEnumerable<string> NamesIn(string text) => Regex
            .Matches(text, @"(client_proxy_\w+?)(_bucket|_sum|_count)?\b").Select(name => name.Groups[1].Value).Distinct();
    }

    [TestCase("node1", "expected host:port")]
    [TestCase("redis://node1:6379", "expected host:port")]
    [TestCase("127.0.0.1:1 --protected-mode off", "expected yes or no")]
    [TestCase("127.0.0.1:1 --cacert ca.crt", "without --tls")]
    [TestCase("127.0.0.1:1 --tls --cacert missing.crt", "--cacert")]
    [TestCase("127.0.0.1:1 --password secret", "unknown option")]
    public async Task AMistake_IsExplained(string arguments, string message)
    {
        using ServerProcess proxy = ServerProcess.Start(["proxy", .. arguments.Split(' '), "--port", $"{_port}"]);
        Assert.That(await proxy.ExitAsync(), Is.EqualTo(1));
        Assert.That(proxy.Output, Does.Contain(message).And.Not.Contain("secret"));
    }

    [Test]
    [Platform("Linux")]
    public async Task AClientThatNeverReads_HoldsUpOnlyItself_AndIsClosed()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        using ServerProcess proxy = await StartAsync(cluster.Nodes[0].Address, "--outage-timeout", "5");
        await AskAsync("SET", "k", new string('x', 10_000));
        using Socket flood = new(SocketType.Stream, ProtocolType.Tcp);
        await flood.ConnectAsync(IPAddress.Loopback, _port);
        Task sending =
            SendUntilClosedAsync(flood, TestClient.Encode(Enumerable.Repeat(new Request("GET", "k"), 50_000)));
        using TestClient bystander = await TestClient.ConnectAsync(_port);
        int count = 0;
        await Eventually.TrueAsync("the client to be closed",
            async () => await bystander.AskAsync("INCR", "n") == $":{++count}" && sending.IsCompleted);
        Assert.That(await bystander.AskAsync("GET", "n"), Is.EqualTo($"${count}"));

        string peak = File.ReadLines($"/proc/{proxy.Id}/status")
            .Single(line => line.StartsWith("VmHWM", StringComparison.Ordinal));
        Assert.That(int.Parse(peak[6..^2], System.Globalization.CultureInfo.InvariantCulture) / 1024, Is.LessThan(350));
    }

    [Test]
    public async Task APipelineOfManyMegabytes_AndALargeValue_AreServed()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        using ServerProcess proxy = await StartAsync(cluster.Nodes[0].Address);
        using TestClient client = await TestClient.ConnectAsync(_port);
        string large = new('x', 32 << 20);
        Assert.That(await client.AskAsync("SET", "large", large), Is.EqualTo("+OK"));
        Assert.That((await client.CallAsync("GET", "large")).AsString == large);

        // Like many libraries, this client reads only after it has sent everything.
        const int count = 400_000;
        await client.AskAsync("SET", "k", new string('x', 200));
        await client.SendAsync(TestClient.Encode(Enumerable.Repeat(new Request("GET", "k"), count)));
        Assert.That((await client.ReadAsync(count)).Count(reply => reply.Text.Length == 200), Is.EqualTo(count));
        Assert.That(proxy.Output, Does.Not.Contain("Moving"));
    }

    private static async Task SendUntilClosedAsync(Socket socket, byte[] bytes)
    {
        try
        {
            for (int i = 0; i < 2000; i++)
                await socket.SendAsync(bytes);

            Assert.Fail("The proxy has taken 2 GB.");
        }
        catch (SocketException)
        {
            // The proxy has reset the connection.
        }
    }

    private async Task<ServerProcess> StartAsync(params string[] arguments)
    {
        ServerProcess proxy = ServerProcess.Start(["proxy", .. arguments, "--port", $"{_port}"]);
        await proxy.PrintedAsync("Ready to accept connections");
        return proxy;
    }

    private async Task<string> AskAsync(params string[] words)
    {
        using TestClient client = await TestClient.ConnectAsync(_port);
        return await client.AskAsync(words);
    }

    private async Task<bool> IsListeningAsync()
    {
        try
        {
            using TestClient client = await TestClient.ConnectAsync(_port);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
