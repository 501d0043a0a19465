using System.Text;
using Microsoft.Extensions.Logging;
using NUnit.Framework;
using Redis.Server.Proxy;
using ProxyMoment = Redis.Server.Proxy.Moment;

namespace Redis.Server.Tests.Proxy;

/// <summary>A healthy node, to which new connections are slow or fail. Times are in milliseconds.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class HandshakeTests : IProxyNetwork, ILogger
{
    private const long Never = int.MaxValue;

    private readonly ProxyCore _core;
    private readonly List<Link> _links = [];
    private readonly Queue<Action> _lookups = new();
    private readonly List<string> _log = [];
    private long _now;
    private long _handshakeTime;
    private string? _tlsFailure;

    public HandshakeTests() => _core = new ProxyCore(
        [new NodeName("10.0.0.1", 6379)], ProxyCore.DefaultOutageTimeout, new byte[Tokens.SeedLength], this, this);

    /// <summary>The package lets its connection fail once all addresses have.</summary>
    [Test]
    public void ASlowHandshake_IsNoFailure_AndTakesItsTimeOnceForTheProbeAndOnceForAClient(
        [Values(100, 3000, 9000, 15_000)] long time)
    {
        _handshakeTime = time;

        RunUntil(() => _core.Nodes.HasReachedNode || _core.Nodes.HaveAllFailed, time + 200);
        Assert.That(_core.Nodes.HasReachedNode);
        Link client = Ping();
        RunUntil(() => client.Output.Length > 0, time + 200);

        Assert.That(client.Output, Is.EqualTo("+PONG\r\n"));
        Assert.That(_links.Count(link => !link.IsClosed), Is.EqualTo(2));
    }

    [Test]
    public void ALostConnection_IsReplacedAfterTwoSeconds_AndThenClosed()
    {
        _handshakeTime = Never;
        RunUntil(() => _links.Count > 0, 200);
        _handshakeTime = 0;

        RunUntil(() => _core.IsReady, 2200);

        Assert.That(_core.IsReady);
        Assert.That(_links.Select(link => link.IsClosed), Is.EqualTo([true, false]));
    }

    [Test]
    public void AnAddressThatNeverAnswers_HasTwoConnectionsAtMost_AndIsNamedAtTheOutage()
    {
        _handshakeTime = Never;

        RunUntil(() => _links.Count(link => !link.IsClosed) > 2, 60_000);

        Assert.That(_links.Count(link => !link.IsClosed), Is.AtMost(2));
        Assert.That(_links[0].IsClosed);
        Assert.That(_log, Has.One.EndsWith("refusing clients. 10.0.0.1:6379: it does not answer"));
    }

    [Test]
    public void ACertificateThatOnlyNewConnectionsSee_IsLoggedOnce()
    {
        RunUntil(() => _core.IsReady, 200);
        _tlsFailure = "it is for another name";

        Ping();
        RunUntil(() => false, 10_000);

        Assert.That(_log, Has.One.EndsWith("10.0.0.1:6379: it is for another name"));
    }

    ILink IProxyNetwork.Connect(string host, string ip, int port, ILinkHandler handler)
    {
        _links.Add(new Link { Handler = handler, OpensAt = _now + _handshakeTime, TlsFailure = _tlsFailure });
        return _links[^1];
    }

    void IProxyNetwork.Resolve(string host, Action<IReadOnlyList<string>, string> onResolved) =>
        _lookups.Enqueue(() => onResolved([host], ""));

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    void ILogger.Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) => _log.Add(formatter(state, exception));

    private Link Ping()
    {
        Link client = new();
        _core.Accept(client)!.OnReceived("*1\r\n$4\r\nPING\r\n"u8);
        return client;
    }

    private void RunUntil(Func<bool> isDone, long limit)
    {
        for (long end = _now + limit; _now < end && !isDone();)
        {
            _now += (long)ProxyCore.TickInterval.TotalMilliseconds;
            _core.SetTime(new ProxyMoment(_now, _now));
            _core.Tick();
            while (_lookups.TryDequeue(out Action? answer))
                answer();

            foreach (Link link in _links.FindAll(link => link.OpensAt <= _now))
                link.Answer();
        }
    }

    private sealed class Link : ILink
    {
        public ILinkHandler? Handler { get; init; }

        public long OpensAt { get; init; }

        public string? TlsFailure { get; init; }

        public string Output { get; private set; } = "";

        public bool IsClosed { get; private set; }

        public long Unsent => 0;

        public bool IsPaused { get; set; }

        public void Answer()
        {
            if (IsClosed || Output.Length == 0)
                return;

            bool isPing = Output.Contains("PING", StringComparison.Ordinal);
            Output = "";
            if (TlsFailure is not null)
                Handler!.OnTlsFailed(TlsFailure);
            else
                Handler!.OnReceived(isPing ? "+PONG\r\n"u8 : "+process open 13 cluster - leader ready\r\n"u8);
        }

        public void Send(ReadOnlySpan<byte> bytes) => Output += Encoding.ASCII.GetString(bytes);

        public void Flush()
        {
        }

        public void EndOutput() => IsClosed = true;

        public void Close() => IsClosed = true;

        public void Abort() => IsClosed = true;
    }
}
