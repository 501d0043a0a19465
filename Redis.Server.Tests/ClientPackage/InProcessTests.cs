using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using StackExchange.Redis;

namespace Redis.Server.Tests.ClientPackage;

/// <summary>The package for StackExchange.Redis, with a node that runs in this process.</summary>
[Category("Threads")]
internal sealed class InProcessTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly TestAuthority _authority = new("ours");
    private readonly int _port = LoopbackPorts.Next();
    private readonly int _tlsPort = LoopbackPorts.Next();
    private Node _node = null!;

    [OneTimeSetUp]
    public async Task StartAsync() => _node = await StartNodeAsync(_port, _directory,
        ["--tls-port", $"{_tlsPort}", .. _authority.ServerOptions("node"), "--tls-auth-clients", "no"]);

    [OneTimeTearDown]
    public async Task StopAsync() => await _node.DisposeAsync();

    [Test]
    public async Task CallsLargeValuesAndMessages_Pass()
    {
        await using ConnectionMultiplexer redis = await ConnectAsync(Options($"127.0.0.1:{_port}"));
        IDatabase database = redis.GetDatabase();
        byte[] large = new byte[3 << 20];
        new Random(1).NextBytes(large);
        ChannelMessageQueue news = await redis.GetSubscriber().SubscribeAsync(RedisChannel.Literal("news"));

        await database.StringSetAsync("large", large);
        await redis.GetSubscriber().PublishAsync(news.Channel, "hello");

        byte[]? read = await database.StringGetAsync("large");
        ChannelMessage message = await news.ReadAsync().AsTask().WaitAsync(Eventually.Limit);
        Assert.That(large.SequenceEqual(read));
        Assert.That((string?)message.Message, Is.EqualTo("hello"));
    }

    /// <summary>Both directions exceed what the proxy takes before it pauses the connection.</summary>
    [Test]
    public async Task APipelineOfLargeValues_PassesInOrder()
    {
        await using ConnectionMultiplexer redis = await ConnectAsync(Options($"127.0.0.1:{_port}"));
        string[] values = [.. Enumerable.Range(0, 60).Select(number => new string((char)('A' + number), 300_000))];

        RedisValue[] replaced =
            await Task.WhenAll(values.Select(value => redis.GetDatabase().StringGetSetAsync("pipeline", value)));

        Assert.That(replaced.Skip(1).Select(value => $"{value}").SequenceEqual(values[..^1]));
    }

    [Test]
    public async Task MultiplexersOfTheSameNodes_ShareOneProxy_WhoseMetricsArePublished()
    {
        string nodes = $"127.0.0.1:{_port},localhost:{_port}";
        await using ConnectionMultiplexer first = await ConnectAsync(Options(nodes));
        await using ConnectionMultiplexer second = await ConnectAsync(Options($"localhost:{_port},127.0.0.1:{_port}"));

        ILookup<string, long> samples = Scrape(nodes);

        long connections = first.GetCounters().Interactive.SocketCount + first.GetCounters().Subscription.SocketCount;
        Assert.That(samples["client_proxy.clients"], Is.EqualTo(new[] { 2 * connections }));
        Assert.That(samples["client_proxy.node"], Is.EqualTo(new[] { 1 }));
    }

    /// <summary>In an outage, the proxy ends with the library's connections, and each attempt starts another.</summary>
    [Test]
    public async Task Metrics_OutlastTheProxy_AndShowAnOutage()
    {
        string nodes = $"127.0.0.1:{_port},127.0.0.1:{LoopbackPorts.Next()}";
        ConfigurationOptions options = Options(nodes);
        ConcurrentQueue<Socket> sockets = new();
        bool isCutOff = false;
        options.BeforeSocketConnect = (_, _, socket) =>
            sockets.Enqueue(isCutOff ? throw new SocketException((int)SocketError.HostUnreachable) : socket);
        await using (ConnectionMultiplexer first = await ConnectAsync(options))
        {
            await using ConnectionMultiplexer other = await ConnectAsync(Options($"localhost:{_port},allowAdmin=true"));
            Task<RedisResult> pop = first.GetDatabase().ExecuteAsync("BLPOP", "jobs", 0);
            await Eventually.TrueAsync("the pop to block", async () =>
                (await other.GetServers()[0].InfoRawAsync())!.Contains("blocked_clients:1", StringComparison.Ordinal));
            Array.ForEach([.. sockets], socket => socket.Dispose());
            await other.GetDatabase().ListRightPushAsync("jobs", "job");
            await pop;
        }

        await Eventually.TrueAsync(
            "the proxy to stop", () => Task.FromResult(!Scrape(nodes).Contains("client_proxy.ready")));
        long resent = Scrape(nodes)["client_proxy.resent.calls"].Single();
        isCutOff = true;
        options.AbortOnConnectFail = false;
        options.ConnectTimeout = 300;
        await using ConnectionMultiplexer second = await ConnectAsync(options);

        ILookup<string, long> samples = Scrape(nodes);
        Assert.That(samples["client_proxy.ready"], Is.EqualTo(new[] { 0 }));
        Assert.That(samples["client_proxy.node"], Is.Empty);
        Assert.That(samples["client_proxy.resent.calls"].Single(), Is.EqualTo(resent).And.Positive);
    }

    /// <summary>The second multiplexer must not ride on the first one's connections.</summary>
    [Test]
    public async Task TheApplicationsCheckOfACertificate_Decides_EvenBesideAMultiplexerThatAcceptsIt(
        [Values] bool isEvent)
    {
        await using ConnectionMultiplexer trusting = await ConnectAsync(TlsOptions(accepts: true, isEvent));
        Assert.That(await trusting.GetDatabase().StringIncrementAsync($"secure{isEvent}"), Is.EqualTo(1));

        await Assert.ThatAsync(() => ConnectAsync(TlsOptions(accepts: false, isEvent)),
            Throws.InstanceOf<RedisConnectionException>());
    }

    /// <summary>The end of the last connection ends the proxy, as it does in any long outage.</summary>
    [Test]
    [Category("Long")]
    public async Task ConnectingAgainInAnOutage_DoesNotLeadToAnotherCluster()
    {
        using TemporaryDirectory directory = new();
        int port = LoopbackPorts.Next();
        string nodes = $"127.0.0.1:{port},127.0.0.1:{_port}";
        using SharedLog log = new();
        ConfigurationOptions options = Options(nodes);
        options.LoggerFactory = log;
        ConcurrentQueue<Socket> sockets = new();
        options.BeforeSocketConnect = (_, _, socket) => sockets.Enqueue(socket);
        ConnectionMultiplexer first;
        await using (await StartNodeAsync(port, directory, []))
        {
            await (await ConnectAsync(Options($"127.0.0.1:{port}"))).DisposeAsync(); // the node serves
            first = await ConnectAsync(options);
        }

        // A node leaves its connections to the end of its process.
        foreach (Socket socket in sockets)
            socket.Dispose();

        await log.SeenAsync($"Cannot use 127.0.0.1:{port}");
        await first.DisposeAsync();
        await Eventually.TrueAsync(
            "the proxy to stop", () => Task.FromResult(!Scrape(nodes).Contains("client_proxy.node")));
        options.ConnectTimeout = 1500;

        await Assert.ThatAsync(
            () => ConnectionMultiplexer.ConnectAsync(options), Throws.InstanceOf<RedisConnectionException>());
    }

    public void Dispose()
    {
        _authority.Dispose();
        _directory.Dispose();
    }

    private static async Task<Node> StartNodeAsync(int port, TemporaryDirectory directory, string[] options)
    {
        string[] arguments =
        [
            "--port", $"{port}", "--bind", "127.0.0.1", "--dir", directory.Path, "--raft.standalone", "yes", .. options,
        ];
        Node node = new(
            CommandLine.Parse(ModuleList.All, arguments, TextReader.Null), NullLoggerFactory.Instance, sink: null);
        await node.StartAsync();
        await node.Loaded.WaitAsync(Eventually.Limit);
        return node;
    }

    private static ConfigurationOptions Options(string nodes) =>
        ConfigurationOptions.Parse($"{nodes},connectTimeout=30000,connectRetry=1,protocol=resp2");

    private static Task<ConnectionMultiplexer> ConnectAsync(ConfigurationOptions options) =>
        ConnectionMultiplexer.ConnectAsync(options.UseRedisOnRaft());

    private static ILookup<string, long> Scrape(string nodes)
    {
        ConcurrentQueue<(string Name, long Value)> samples = new();
        using MeterListener listener = new();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Name == "RedisOnRaft.ClientProxy")
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) =>
        {
            if (nodes.Equals(tags[0].Value))
                samples.Enqueue((instrument.Name, value));
        });
        listener.Start();
        listener.RecordObservableInstruments();
        return samples.ToLookup(sample => sample.Name, sample => sample.Value);
    }

    private ConfigurationOptions TlsOptions(bool accepts, bool isEvent)
    {
        ConfigurationOptions options = Options($"127.0.0.1:{_tlsPort},ssl=true");
        options.ConnectTimeout = accepts ? options.ConnectTimeout : 500; // the library can miss a quick failure
        RemoteCertificateValidationCallback check = (_, _, _, _) => accepts;
        if (isEvent)
            options.CertificateValidation += check;
        else
            options.SslClientAuthenticationOptions = _ => new() { RemoteCertificateValidationCallback = check };

        return options;
    }

    private sealed class SharedLog : ILoggerFactory, ILogger
    {
        private readonly ConcurrentQueue<string> _lines = new();

        public Task SeenAsync(string start) => Eventually.TrueAsync(
            start, () => Task.FromResult(_lines.Any(line => line.StartsWith(start, StringComparison.Ordinal))));

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => _lines.Enqueue(formatter(state, exception));

        public void Dispose() => _lines.Clear();
    }
}
