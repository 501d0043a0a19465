namespace Raft.Storage.Membership;

/// <summary>
/// Caches the DNS resolution of the seeds. A DNS name with several addresses is replaced by those addresses, because
/// dialing the name would always reach the same node, usually this one. Thread-safe.
/// </summary>
/// <param name="seeds">The configured addresses.</param>
/// <param name="resolve">Returns all addresses that a seed resolves to.</param>
/// <param name="time">Monotonic clock.</param>
internal sealed class SeedAddresses(
    IReadOnlyList<string> seeds, Func<string, Task<IReadOnlyList<string>>> resolve, TimeProvider time)
{
    private const int MaxAgeMilliseconds = 1000;

    private volatile IReadOnlyList<string>? _resolved;
    private long _nextLookup; // when the result goes stale; long.MaxValue while a lookup is running

    /// <summary>
    /// Returns the result of the last lookup. If the result is stale, starts another lookup in the background.
    /// </summary>
    public IReadOnlyList<string> Latest()
    {
        long due = Interlocked.Read(ref _nextLookup);
        if (time.Milliseconds() >= due && Interlocked.CompareExchange(ref _nextLookup, long.MaxValue, due) == due)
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
            Interlocked.Exchange(ref _nextLookup, time.Milliseconds() + MaxAgeMilliseconds);
        }
    }

    private async Task<IReadOnlyList<string>> ExpandAsync(string address) =>
        await resolve(address).ConfigureAwait(false) is { Count: > 1 } all ? all : [address];
}
