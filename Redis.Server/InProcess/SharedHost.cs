using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;

namespace Redis.Server.InProcess;

/// <summary>
/// A running proxy. All connections of the process to the same nodes, with the same <see cref="DialSettings"/>, share
/// one, and so move together. It starts with the first of them and stops after the last.
/// </summary>
internal sealed class SharedHost : ILogger
{
    // Nobody waits for the replies any more, so this is only for the last writes, and for the release of their tokens.
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ExitTimeout = TimeSpan.FromSeconds(1);

    private static readonly Lock ListLock = new();
    private static readonly List<SharedHost> Running = [];
    private static readonly ProxyMetrics Metrics = new();

    private readonly HashSet<NodeName> _nodes;
    private volatile User[] _users;
    private volatile DialSettings _agreed;
    private volatile ILogger _logger;

    // Otherwise a program that exits just after its last write would leave that reply stored at the nodes.
    static SharedHost() => AppDomain.CurrentDomain.ProcessExit +=
        static (_, _) => SpinWait.SpinUntil(static () => !IsAnyReleasing(), ExitTimeout);

    private SharedHost(NodeName[] nodes, DialSettings dialing, User first)
    {
        _nodes = [.. nodes];
        _users = [first];
        _agreed = dialing;
        _logger = first.Logger;
        ProxyOptions options = new(nodes) { Dialer = DialSettings.CreateDialer(Agree), Lost = first.Settings.Lost };
        Host = new ProxyHost(options, this);
        Metrics.Add(Host);
    }

    public ProxyHost Host { get; }

    /// <summary>Each call needs one of <see cref="ReleaseAsync"/>.</summary>
    public static SharedHost Acquire(NodeName[] nodes, NodeSettings settings)
    {
        User user = new(settings, settings.CreateLogger());
        DialSettings dialing = settings.ReadDialSettings();
        lock (ListLock)
        {
            SharedHost? shared = Running.Find(
                one => one._users.Length > 0 && one._nodes.SetEquals(nodes) && one.Agree() == dialing);
            if (shared is not null)
            {
                shared.SetUsers([.. shared._users, user]);
                return shared;
            }

            // The proxy outlives the request that has happened to connect, so it must not keep that request's context.
            using (ExecutionContext.SuppressFlow())
                Running.Add(new SharedHost(nodes, dialing, user));

            return Running[^1];
        }
    }

    public async Task ReleaseAsync(NodeSettings settings)
    {
        settings.Lost = Host.Read(static core => core.Nodes.Lost);
        lock (ListLock)
        {
            List<User> users = [.. _users];
            users.RemoveAt(users.FindIndex(user => user.Settings == settings));
            SetUsers([.. users]);
            if (users.Count > 0)
                return;
        }

        Metrics.Remove(Host);
        await Host.StopAsync().WaitAsync(StopTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Host.Dispose();
        lock (ListLock)
            Running.Remove(this);
    }

    IDisposable? ILogger.BeginScope<TState>(TState state) => _logger.BeginScope(state);

    bool ILogger.IsEnabled(LogLevel logLevel) => _logger.IsEnabled(logLevel);

    void ILogger.Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) => _logger.Log(logLevel, eventId, state, exception, formatter);

    private static bool IsAnyReleasing()
    {
        SharedHost[] running;
        lock (ListLock)
            running = [.. Running];

        return running.Any(static shared => shared.Host.Read(static core => core.IsReleasing));
    }

    /// <summary>Each event is logged once, by the first user that has a logger.</summary>
    private void SetUsers(User[] users)
    {
        _users = users;
        _logger = Array.Find(users, static user => user.Logger.IsEnabled(LogLevel.Error))?.Logger ?? _logger;
    }

    /// <summary>
    /// The settings for the next link. An application may change its options while it is connected, but that must not
    /// switch off another one's check of a certificate. So a change applies once all users have made it.
    /// </summary>
    private DialSettings Agree()
    {
        if (_users.Select(static user => user.Settings.ReadDialSettings()).Distinct().ToArray() is [var common])
            _agreed = common;

        return _agreed;
    }

    private sealed record User(NodeSettings Settings, ILogger Logger);
}
