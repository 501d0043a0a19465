using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Other clusters that were recently found where the members of this one are. That happens when a majority loses its
/// disks and bootstraps an empty cluster beside the nodes that still have the data. Any thread.
/// </summary>
/// <param name="ticks">A monotonic clock, in milliseconds.</param>
/// <param name="logger">Gets a warning when a cluster is found.</param>
internal sealed class ForeignClusters(Func<long> ticks, ILogger logger)
{
    private const int Retention = 30_000;
    private const int MaxCount = 16;
    private const int MaxTextLength = 300;

    private readonly Lock _lock = new();
    private readonly SortedDictionary<string, (string Address, long SeenAt)> _found = new(StringComparer.Ordinal);

    public int Count => Recent().Length;

    /// <summary>One line for INFO and status; empty if there are none.</summary>
    public string Warning => string.Join("; ", Recent());

    /// <summary>A member of another cluster has dialed this node, or answered at the name of raft.bootstrap.</summary>
    public void Note(string clusterId, string address)
    {
        // Both come from the other side, and go into the log and INFO.
        if (!Words.IsOne(clusterId) || !HostPort.TryParse(address, out _, out _)
            || clusterId.Length + address.Length > MaxTextLength)
        {
            return;
        }

        lock (_lock)
        {
            Expire();
            bool isNew = !_found.ContainsKey(clusterId);
            if (isNew && _found.Count == MaxCount)
                return;

            _found[clusterId] = (address, ticks());
            if (!isNew)
                return;
        }

        logger.LogWarning("{Warning}", Describe(clusterId, address));
    }

    private static string Describe(string clusterId, string address) =>
        $"The node at {address} belongs to another cluster, {clusterId}, and shares addresses with this one. "
        + "Check which of the two has your data";

    private string[] Recent()
    {
        lock (_lock)
        {
            Expire();
            return [.. _found.Select(cluster => Describe(cluster.Key, cluster.Value.Address))];
        }
    }

    private void Expire()
    {
        long oldest = ticks() - Retention;
        foreach (string id in _found.Keys.Where(id => _found[id].SeenAt < oldest).ToArray())
            _found.Remove(id);
    }
}
