using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Where raft.bootstrap says that members may be, for the search for one that has moved. A name of several nodes is
/// replaced by their addresses: dialing the name would always reach the same node, usually this one. Any thread.
/// </summary>
/// <param name="named">The addresses of raft.bootstrap.</param>
/// <param name="resolve">Returns all addresses behind one of them.</param>
/// <param name="ticks">A monotonic clock, in milliseconds.</param>
internal sealed class BootstrapAddresses(
    Func<IReadOnlyList<string>> named, Func<string, Task<IReadOnlyList<string>>> resolve, Func<long> ticks)
{
    private const int MaxAge = 1000;

    private volatile IReadOnlyList<string>? _resolved;
    private long _nextLookup;

    public BootstrapAddresses(RaftSection options)
        : this(
            () => options.BootstrapName is { } name ? [name.Address] : options.Bootstrap,
            address => HostNames.ResolveAsync(address, CancellationToken.None),
            () => Platform.TickCount)
    {
    }

    /// <summary>The result of the last lookup. Starts another one if that is old, and does not wait for it.</summary>
    public IReadOnlyList<string> Latest()
    {
        long due = Interlocked.Read(ref _nextLookup);
        if (ticks() >= due && Interlocked.CompareExchange(ref _nextLookup, long.MaxValue, due) == due)
            _ = RefreshAsync();

        return _resolved ?? named();
    }

    private async Task RefreshAsync()
    {
        try
        {
            _resolved = [.. (await Task.WhenAll(named().Select(ExpandAsync)).ConfigureAwait(false))
                .SelectMany(addresses => addresses)];
        }
        finally
        {
            Interlocked.Exchange(ref _nextLookup, ticks() + MaxAge);
        }
    }

    private async Task<IReadOnlyList<string>> ExpandAsync(string address) =>
        await resolve(address).ConfigureAwait(false) is { Count: > 1 } all ? all : [address];
}
