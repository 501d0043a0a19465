using System.Net;
using System.Net.Sockets;

namespace Raft.Storage.Links;

/// <summary>
/// Remembers the addresses of host names, so that nodes can reconnect while name servers are slow or down. Thread-safe.
/// </summary>
/// <remarks>
/// Every use looks the name up again, because a node may have moved. Callers share a lookup, and it outlives those that
/// give up, so that their next attempt finds its result.
/// </remarks>
/// <param name="lookUp">Queries the name servers.</param>
/// <param name="time">Monotonic clock.</param>
internal sealed class NameCache(Func<string, Task<IPAddress[]>> lookUp, TimeProvider time)
{
    /// <summary>How long a lookup may take before the previous result is used.</summary>
    public static readonly TimeSpan StaleAfter = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// How long a lookup may take before a hint is used: the address from which the host has connected to this node.
    /// </summary>
    public static readonly TimeSpan HintAfter = TimeSpan.FromSeconds(1);

    /// <summary>By default, glibc tries each of up to three name servers twice, for five seconds.</summary>
    public static readonly TimeSpan LookupTimeout = TimeSpan.FromSeconds(30);

    private const int MaxNames = 4096;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Name> _names = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>
    /// The cache of this process. A lookup blocks its thread, so each gets a thread of its own. A few slow lookups
    /// would otherwise starve the thread pool.
    /// </summary>
    public static NameCache Shared { get => Platform.Simulation?.Names ?? field; } = new(
        static host => Task.Factory.StartNew(() => Dns.GetHostAddresses(host), CancellationToken.None,
            TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
            TaskScheduler.Default),
        TimeProvider.System);

    /// <summary>Returns the current addresses or, if no name server answers promptly, the last known ones.</summary>
    /// <exception cref="SocketException">The name does not exist, or no address is known.</exception>
    public async Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation)
    {
        (Name name, Task<IPAddress[]> lookup, long startedAt) = Begin(host);
        while (!lookup.IsCompleted)
        {
            TimeSpan age = time.GetElapsedTime(startedAt);
            if (age >= StaleAfter)
            {
                if (name.Addresses is { } stale)
                    return stale;

                if (age >= HintAfter && name.Hint is { } hint)
                    return hint;
            }

            if (age >= LookupTimeout)
                throw new SocketException((int)SocketError.TryAgain);

            TimeSpan untilNextCheck = age < StaleAfter ? StaleAfter - age : StaleAfter;

            // A wait of less than a millisecond would end at once, and this loop would spin.
            double wait = Math.Ceiling(untilNextCheck.TotalMilliseconds);
            await ((Task)lookup).WaitAsync(TimeSpan.FromMilliseconds(wait), time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
        }

        // A successful lookup has set Addresses. If it failed and nothing is known, the await throws its error.
        return name.Addresses ?? name.Hint ?? await lookup.ConfigureAwait(false);
    }

    /// <summary>Returns the current addresses, however long the name servers take.</summary>
    /// <exception cref="SocketException">The lookup failed.</exception>
    public Task<IPAddress[]> LookUpAsync(string host) => Platform.Share(Begin(host).Lookup);

    /// <summary>
    /// If a name without known addresses is being looked up, waits for that and returns whether it has succeeded.
    /// Otherwise returns false.
    /// </summary>
    public async Task<bool> WaitForFirstLookupAsync(string host)
    {
        Task? lookup;
        lock (_lock)
            lookup = _names.GetValueOrDefault(host) is { Addresses: null } name ? name.Lookup : null;

        if (lookup is null)
            return false;

        await lookup.WaitAsync(LookupTimeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return lookup.IsCompletedSuccessfully;
    }

    /// <summary>Whether the last answer of a name server for the host had this address.</summary>
    public bool HasResolvedTo(string host, IPAddress address)
    {
        lock (_lock)
            return _names.GetValueOrDefault(host)?.Addresses?.Contains(address) == true;
    }

    /// <inheritdoc cref="TcpDialer.AddHint"/>
    public void AddHint(string host, IPAddress address)
    {
        lock (_lock)
            GetOrAddLocked(host).Hint = [address];
    }

    /// <summary>Starts a lookup of the name, or joins the one that is running.</summary>
    private (Name Name, Task<IPAddress[]> Lookup, long StartedAt) Begin(string host)
    {
        lock (_lock)
        {
            Name name = GetOrAddLocked(host);
            if (name.Lookup is not { IsCompleted: false })
            {
                name.StartedAt = time.GetTimestamp();
                name.Lookup = RefreshAsync(host, name);

                // Observe the exception, because all callers may have left by the time that the lookup fails.
                _ = name.Lookup.ContinueWith(static failed => failed.Exception, CancellationToken.None,
                    TaskContinuationOptions.OnlyOnFaulted | TaskContinuationOptions.ExecuteSynchronously,
                    TaskScheduler.Default);
            }

            return (name, name.Lookup, name.StartedAt);
        }
    }

    private Name GetOrAddLocked(string host)
    {
        if (_names.TryGetValue(host, out Name? name))
            return name;

        if (_names.Count == MaxNames)
            _names.Remove(_names.MinBy(static pair => pair.Value.StartedAt).Key);

        return _names[host] = new Name();
    }

    private async Task<IPAddress[]> RefreshAsync(string host, Name name)
    {
        try
        {
            IPAddress[] addresses = await lookUp(host).ConfigureAwait(false);
            name.Addresses = addresses;
            return addresses;
        }
        catch (SocketException exception)
            when (exception.SocketErrorCode is SocketError.HostNotFound or SocketError.NoData)
        {
            // The name is gone. Its address may now belong to another machine, which must not be sent a password.
            name.Addresses = null;
            name.Hint = null;
            throw;
        }
    }

    private sealed class Name
    {
        public IPAddress[]? Addresses { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public IPAddress[]? Hint { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public Task<IPAddress[]>? Lookup { get; set; }

        public long StartedAt { get; set; }
    }
}
