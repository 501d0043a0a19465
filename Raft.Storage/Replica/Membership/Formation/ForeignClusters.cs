using Microsoft.Extensions.Logging;

namespace Raft.Storage.Membership;

/// <summary>
/// Tracks other clusters that were recently seen at this cluster's addresses, to warn the operator. For example, a
/// majority of the nodes lose their disks and bootstrap a new, empty cluster, while the remaining nodes still have the
/// old cluster's data. Thread-safe.
/// </summary>
/// <param name="time">Monotonic clock.</param>
/// <param name="logger">Gets a warning for each new cluster.</param>
internal sealed class ForeignClusters(TimeProvider time, ILogger logger)
{
    private const int RetentionMilliseconds = 30_000;
    private const int MaxCount = 16;
    private const int MaxTextLength = 300;

    private readonly Lock _lock = new();
    private readonly SortedDictionary<string, (string Address, long SeenAt)> _found = new(StringComparer.Ordinal);

    /// <summary>One warning for each foreign cluster.</summary>
    public IReadOnlyList<string> Warnings
    {
        get
        {
            lock (_lock)
            {
                Expire();
                return [.. _found.Select(cluster => Describe(cluster.Key, cluster.Value.Address))];
            }
        }
    }

    /// <summary>
    /// Records that a member of another cluster has connected, or has replied at one of the configured seed addresses.
    /// </summary>
    public void Add(string clusterId, string address)
    {
        // Validate both strings: they come from the other node, and end up in the log and in line-based status output.
        bool isValidId = clusterId.Length > 0 && !clusterId.Any(c => char.IsWhiteSpace(c) || char.IsControl(c));
        bool isTooLong = clusterId.Length + address.Length > MaxTextLength;
        if (!isValidId || !HostPort.TryParse(address, out _, out _) || isTooLong)
            return;

        lock (_lock)
        {
            Expire();
            bool isNew = !_found.ContainsKey(clusterId);
            if (isNew && _found.Count == MaxCount)
                return;

            _found[clusterId] = (address, time.Milliseconds());
            if (!isNew)
                return;
        }

        logger.LogWarning("{Warning}", Describe(clusterId, address));
    }

    private static string Describe(string clusterId, string address) =>
        $"The node at {address} belongs to another cluster, {clusterId}, and shares addresses with this one. "
        + "Check which of the two has your data";

    private void Expire()
    {
        long oldest = time.Milliseconds() - RetentionMilliseconds;
        foreach (string id in _found.Keys.Where(id => _found[id].SeenAt < oldest).ToArray())
            _found.Remove(id);
    }
}
