using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>Runs a <see cref="ProxyCore"/> with real time and sockets. One lock gives it one input at a time.</summary>
internal sealed class ProxyHost : IProxyNetwork, IDisposable
{
    private const long StartupTime = 1000;

    // How long a stop waits for clients to take their last replies.
    private static readonly TimeSpan LastRepliesTimeout = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly ProxyOptions _options;
    private readonly ProxyCore _core;
    private int _sendingLinks;

    public ProxyHost(ProxyOptions options, ILogger logger)
    {
        _options = options;
        Logger = logger;
        _core = new ProxyCore(options.Nodes, options.OutageTimeout, RandomSeed(), this, logger);
        if (options.Lost is { } lost)
            _core.Nodes.Inherit(lost);

        Thread = new HostThread(ProxyCore.TickInterval, () => Run(Tick));
        Thread.Start();
    }

    public ILogger Logger { get; }

    public HostThread Thread { get; }

    public IReadOnlyList<NodeName> Nodes => _options.Nodes;

    /// <inheritdoc cref="ProxyCore.IsDown"/>
    public bool IsDown => _core.IsDown;

    /// <summary>Whether this thread is within a call into the core.</summary>
    public bool IsInCore => _lock.IsHeldByCurrentThread;

    /// <summary>Reads the core's state under the lock.</summary>
    public T Read<T>(Func<ProxyCore, T> query)
    {
        using (Enter())
            return query(_core);
    }

    /// <summary>Serves a client, and takes ownership of its stream.</summary>
    /// <param name="stream">The connection.</param>
    /// <param name="socket">The socket that the stream owns.</param>
    /// <param name="rejection">An error that the client gets instead of being served.</param>
    public void Accept(Stream stream, Socket socket, byte[]? rejection)
    {
        PipeLink link = new(this, socket);
        using (Enter())
            link.Handler = _core.Accept(link, rejection);

        link.Start(stream);
    }

    /// <summary>Called within the core. See <see cref="ProxyCore.Accept"/>.</summary>
    public ILinkHandler? Accept(ILink client) => _core.Accept(client);

    /// <summary>Settles the calls in flight, for at most the outage timeout, and closes all connections.</summary>
    public async Task StopAsync()
    {
        Run(_core.BeginStop);
        await PollAsync(() => _core.IsSettled, _options.OutageTimeout).ConfigureAwait(false);
        Dispose();
        await PollAsync(() => Volatile.Read(ref _sendingLinks) == 0, LastRepliesTimeout).ConfigureAwait(false);
    }

    /// <summary>Closes all connections at once.</summary>
    public void Dispose()
    {
        Run(_core.Close);
        Thread.Stop();
    }

    /// <summary>Begins a call into the core. Disposing the result ends it.</summary>
    public Lock.Scope Enter()
    {
        Lock.Scope scope = _lock.EnterScope();
        _core.SetTime(new Moment(Environment.TickCount64, DateTime.UtcNow.Ticks / TimeSpan.TicksPerMillisecond));
        return scope;
    }

    /// <summary>
    /// Called within the core after an input. Each step towards the first node is taken at a tick, and a new
    /// multiplexer of the package waits for all of them.
    /// </summary>
    public void HastenStartup()
    {
        if (_core.Now < StartupTime && _core.Nodes.Current is null)
            Thread.TickSoon();
    }

    /// <summary>Counts the links whose output has not ended.</summary>
    public void CountSendingLink(int change) => Interlocked.Add(ref _sendingLinks, change);

    ILink IProxyNetwork.Connect(string host, string ip, int port, ILinkHandler handler)
    {
        PipeLink link = new(this, socket: null) { Handler = handler };
        _ = link.ConnectAsync(_options.Dialer, host, new IPEndPoint(IPAddress.Parse(ip), port));
        return link;
    }

    void IProxyNetwork.Resolve(string host, Action<IReadOnlyList<string>, string> onResolved) =>
        _ = ResolveAsync(host, onResolved);

    private async Task ResolveAsync(string host, Action<IReadOnlyList<string>, string> onResolved)
    {
        await Thread;
        string[] ips = [];
        string failure = "it has no address";
        try
        {
            IPAddress[] addresses = IPAddress.TryParse(host, out IPAddress? literal)
                ? [literal] : await Dns.GetHostAddressesAsync(host).ConfigureAwait(false);
            ips = [.. addresses.Select(static address => address.ToString())];
        }
        catch (Exception exception) when (exception is SocketException or ArgumentException)
        {
            failure = exception.Message;
        }

        Run(() =>
        {
            onResolved(ips, failure);
            HastenStartup();
        });
    }

    /// <summary>
    /// A GUID is as random as RandomNumberGenerator's bytes, apart from its version and variant, and saves the 6 MB
    /// that OpenSSL takes.
    /// </summary>
    private static byte[] RandomSeed()
    {
        byte[] guid = Guid.NewGuid().ToByteArray(bigEndian: true);
        return [.. guid[..6], .. guid[9..]];
    }

    private void Tick()
    {
        if (!_core.IsClosed)
            _core.Tick();
    }

    /// <summary>A bug in the proxy must not end the process, which may be the application's.</summary>
    private void Run(Action input)
    {
        try
        {
            using (Enter())
                input();
        }
        catch (Exception exception)
        {
            Logger.LogError(exception, "Internal error in the proxy");
        }
    }

    private async Task PollAsync(Func<bool> isDone, TimeSpan limit)
    {
        for (long end = Environment.TickCount64 + (long)limit.TotalMilliseconds; Environment.TickCount64 < end;)
        {
            using (Enter())
            {
                if (isDone())
                    return;
            }

            await Task.Delay(ProxyCore.TickInterval / 5).ConfigureAwait(false);
        }
    }
}
