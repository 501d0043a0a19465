using System.Collections.Concurrent;
using Redis.Server.Proxy;

namespace Redis.Server.InProcess;

/// <summary>
/// The running proxies of one set of options. Connections to the same nodes share a proxy, which starts with the first
/// of them and stops after the last.
/// </summary>
internal sealed class SharedHosts(NodeSettings settings)
{
    // Nobody waits for the replies any more, so this is only for the last writes, and for the release of their tokens.
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ExitTimeout = TimeSpan.FromSeconds(1);

    private static readonly ConcurrentDictionary<ProxyHost, bool> Running = new();

    private readonly Lock _lock = new();
    private readonly List<Entry> _entries = [];

    // Otherwise a program that exits just after its last write would leave that reply stored at the nodes.
    static SharedHosts() => AppDomain.CurrentDomain.ProcessExit += static (_, _) => SpinWait.SpinUntil(
        static () => !Running.Keys.Any(static host => host.Read(static core => core.IsReleasing)), ExitTimeout);

    public ProxyHost Acquire(NodeName[] nodes, bool usesTls)
    {
        lock (_lock)
        {
            Entry? entry = _entries.Find(one => one.UsesTls == usesTls && one.Nodes.SequenceEqual(nodes));
            if (entry is null)
            {
                entry = new Entry(nodes, usesTls, Start(nodes, usesTls));
                _entries.Add(entry);
            }

            entry.Connections++;
            return entry.Host;
        }
    }

    public async Task ReleaseAsync(ProxyHost host)
    {
        lock (_lock)
        {
            Entry entry = _entries.Single(one => one.Host == host);
            if (--entry.Connections > 0)
                return;

            _entries.Remove(entry);
        }

        await host.StopAsync().WaitAsync(StopTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        host.Dispose();
        Running.TryRemove(host, out _);
    }

    private ProxyHost Start(NodeName[] nodes, bool usesTls)
    {
        // The proxy outlives the request that has happened to connect, so it must not keep that request's context.
        using (ExecutionContext.SuppressFlow())
        {
            ProxyHost host = new(
                new ProxyOptions(nodes) { Dialer = settings.CreateDialer(usesTls) }, settings.CreateLogger());
            Running[host] = true;
            return host;
        }
    }

    private sealed record Entry(NodeName[] Nodes, bool UsesTls, ProxyHost Host)
    {
        public int Connections { get; set; }
    }
}
