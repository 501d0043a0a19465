using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net.WebSockets;
using System.Text;
using System.Text.Json.Nodes;
using NUnit.Framework;
using Raft.Core.Tests.Packages;

namespace Redis.Server.Tests.ClientPackage;

/// <summary>Two instances of docs/examples/clients/Shop. One takes the orders, and the other one is watched.</summary>
[Platform("Linux")]
[NonParallelizable]
internal sealed class ShopExampleTests : IDisposable
{
    private static readonly string Shop = SourceTree.PathOf("docs", "examples", "clients", "Shop");

    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly string _seller = $"http://127.0.0.1:{LoopbackPorts.Next()}";
    private readonly string _watched = $"http://127.0.0.1:{LoopbackPorts.Next()}";
    private readonly ConcurrentQueue<int> _announced = new();
    private volatile bool _isDone;
    private volatile int _orders;

    /// <summary>The package is neither restored nor built again, because other tests are using it.</summary>
    [OneTimeSetUp]
    public Task BuildAsync() => DotNetCli.RunInSourcesAsync(
        Shop, "dotnet", "build", "-c", DotNetCli.Configuration, "--no-dependencies", "-p:RestoreRecursive=false");

    [Test]
    public async Task ARollingRestartAndCrashes_CostNoRequest_NoMessage_AndNoInvalidation()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        using ExternalProcess seller = await StartAsync(_seller, cluster);
        using ExternalProcess watched = await StartAsync(_watched, cluster);
        using ClientWebSocket browser = await JoinHubAsync(cluster);
        _ = CollectAsync(browser);
        Task customer = BuyAsync();
        await AwaitOrdersAsync(customer);

        foreach (bool crashes in (bool[])[false, true])
        {
            foreach (TestNode node in cluster.Nodes)
            {
                if (crashes)
                    node.Process.Kill();
                else
                    node.Process.Terminate();

                await node.Process.ExitAsync();
                await AwaitOrdersAsync(customer);
                node.Start();
                await node.ReadyAsync();
                await Eventually.TrueAsync("the node to be ready",
                    async () => (await node.AskAsync("RAFT.HEALTH")).Contains(" ready", StringComparison.Ordinal));
                await AwaitOrdersAsync(customer);
            }
        }

        _isDone = true;
        await customer;
        await Eventually.TrueAsync("all announcements", () => Task.FromResult(_announced.Count >= _orders));
        Assert.That(_announced, Is.EqualTo(Enumerable.Range(1, _orders)));
    }

    public void Dispose() => _http.Dispose();

    private async Task<ExternalProcess> StartAsync(string url, TestCluster cluster)
    {
        string program = Path.Combine(Shop, "bin", DotNetCli.Configuration, "net11.0", "Shop.dll");
        string nodes = string.Join(',', cluster.Nodes.Select(node => node.Address));
        ExternalProcess shop = ExternalProcess.Start(
            new ProcessStartInfo("dotnet", [program, "--urls", url, "--ConnectionStrings:Redis", nodes])
            {
                WorkingDirectory = Shop,
                Environment = { ["OTEL_EXPORTER_OTLP_ENDPOINT"] = null },
            });
        await Eventually.TrueAsync("the shop to listen", async () =>
        {
            Task<string> health = _http.GetStringAsync($"{url}/health");
            await ((Task)health).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return health is { IsCompletedSuccessfully: true, Result: "Healthy" };
        });
        return shop;
    }

    private async Task BuyAsync()
    {
        for (int order = 1; !_isDone; _orders = order++)
        {
            using HttpResponseMessage priced =
                await _http.PutAsync($"{_seller}/items/tea?price={order}&stock=5", content: null);
            priced.EnsureSuccessStatusCode();
            using HttpResponseMessage bought = await _http.PostAsync($"{_seller}/items/tea/orders", content: null);
            Assert.That(await bought.Content.ReadAsStringAsync(), Is.EqualTo($"{order}"));
            Assert.That(await _http.GetStringAsync($"{_watched}/health"), Is.EqualTo("Healthy"));
            await Eventually.TrueAsync("the other instance to forget the old price",
                async () => await _http.GetStringAsync($"{_watched}/items/tea/price") == $"{order}");
        }
    }

    private async Task AwaitOrdersAsync(Task customer)
    {
        int goal = _orders + 20;
        await Eventually.TrueAsync("further orders", () => Task.FromResult(customer.IsCompleted || _orders >= goal));
        if (customer.IsCompleted)
            await customer;
    }

    // SignalR's JSON protocol ends each message with a record separator.
    private async Task<ClientWebSocket> JoinHubAsync(TestCluster cluster)
    {
        ClientWebSocket socket = new();
        await socket.ConnectAsync(new Uri($"ws{_watched[4..]}/orders"), _http, CancellationToken.None);
        await socket.SendAsync("{\"protocol\":\"json\",\"version\":1}\u001e"u8.ToArray(), WebSocketMessageType.Text,
            endOfMessage: true, CancellationToken.None);
        await socket.ReceiveAsync(new byte[64], CancellationToken.None);

        // The hub subscribes after its handshake.
        await Eventually.TrueAsync("the hub to subscribe", async () =>
            (await Task.WhenAll(cluster.Nodes.Select(node => node.AskAsync("PUBSUB", "CHANNELS"))))
                .Any(channels => channels.Contains("OrdersHub:all", StringComparison.Ordinal)));
        return socket;
    }

    private async Task CollectAsync(ClientWebSocket socket)
    {
        byte[] buffer = new byte[4096];
        for (string text = ""; socket.State == WebSocketState.Open;)
        {
            int count = (await socket.ReceiveAsync(buffer, CancellationToken.None)).Count;
            string[] messages = (text + Encoding.UTF8.GetString(buffer, 0, count)).Split('\u001e');
            text = messages[^1];
            foreach (string message in messages[..^1])
            {
                if (JsonNode.Parse(message)!["arguments"] is { } arguments)
                    _announced.Enqueue((int)arguments[1]!);
            }
        }
    }
}
