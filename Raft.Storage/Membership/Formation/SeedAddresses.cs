namespace Raft.Storage.LowLevel;

/// <summary>
/// A cache of the addresses behind the seeds, for finding members that have moved. A name of several nodes is replaced
/// by their addresses, because dialing the name would always reach the same node, usually this one. Any thread.
/// </summary>
/// <param name="seeds">The configured addresses.</param>
/// <param name="resolve">Returns all addresses behind one of them.</param>
/// <param name="ticks">A monotonic clock, in milliseconds.</param>
internal sealed class SeedAddresses(
    IReadOnlyList<string> seeds, Func<string, Task<IReadOnlyList<string>>> resolve, Func<long> ticks)
{
    private const int MaxAgeMilliseconds = 1000;

    private volatile IReadOnlyList<string>? _resolved;
    private long _nextLookup;

    /// <summary>Returns the result of the last lookup. If that is old, starts another one in the background.</summary>
    public IReadOnlyList<string> Latest()
    {
        long due = Interlocked.Read(ref _nextLookup);
        if (ticks() >= due && Interlocked.CompareExchange(ref _nextLookup, long.MaxValue, due) == due)
            _ = RefreshAsync();

        return _resolved ?? seeds;
    }

    private async Task RefreshAsync()
    {
        try
        {
            _resolved = [.. (await Task.WhenAll(seeds.Select(ExpandAsync)).ConfigureAwait(false))
                .SelectMany(addresses => addresses)];
        }
        finally
        {
            Interlocked.Exchange(ref _nextLookup, ticks() + MaxAgeMilliseconds);
        }
    }

    private async Task<IReadOnlyList<string>> ExpandAsync(string address) =>
        await resolve(address).ConfigureAwait(false) is { Count: > 1 } all ? all : [address];
}
