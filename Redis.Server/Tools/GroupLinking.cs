using System.Diagnostics;

namespace Redis.Server.Tools;

/// <summary>Makes separate groups one sharded cluster, with RAFT.SHARDGROUP LINK.</summary>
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
    /// Links the leader's group to another group. LINK fails if the other group has created the link meanwhile, which
    /// counts as success, or while that group elects a leader, in which case LINK is retried.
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
