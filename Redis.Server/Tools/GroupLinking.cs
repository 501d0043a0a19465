using System.Diagnostics;

namespace Redis.Server.Tools;

/// <summary>
/// Joins separate Raft groups into one sharded cluster. RAFT.SHARDGROUP LINK tells one group about another.
/// </summary>
internal static class GroupLinking
{
    private static readonly TimeSpan LinkTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Links each group with every group that it does not know yet.</summary>
    /// <param name="access">The credentials for all nodes.</param>
    /// <param name="addresses">One node of each group.</param>
    /// <exception cref="IOException">A group does not reply, or rejects the link.</exception>
    public static void LinkAll(NodeAccess access, IReadOnlyList<string> addresses)
    {
        MappedGroup[] groups = [.. addresses.Select(address => ClusterMap.AskGroup(access, [address]))];
        foreach (MappedGroup group in groups)
        {
            using LeaderLink leader = new(access, group.Addresses);
            foreach (MappedGroup other in groups.Where(other => other.Id != group.Id))
                Link(leader, other);
        }
    }

    /// <summary>
    /// Links the leader's group to another group. LINK can fail for two harmless reasons. If the other group has
    /// created the link meanwhile, that counts as success. If the other group is electing a leader (CLUSTERDOWN), LINK
    /// is retried.
    /// </summary>
    private static void Link(LeaderLink leader, MappedGroup other)
    {
        long start = Stopwatch.GetTimestamp();
        while (!IsLinked() && leader.Call("RAFT.SHARDGROUP", "LINK", other.Addresses[0]) is { IsError: true } error
            && !IsLinked())
        {
            if (!error.Text.Contains("CLUSTERDOWN", StringComparison.Ordinal)
                || Stopwatch.GetElapsedTime(start) > LinkTimeout)
            {
                throw new NodeRefusalException(leader.Address, error.Text);
            }

            Thread.Sleep(RetryInterval);
        }

        bool IsLinked() => leader.Call("CLUSTER", "NODES").Text.Contains(other.Id, StringComparison.Ordinal);
    }
}
