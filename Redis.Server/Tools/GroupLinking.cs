using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>Joins separate Raft groups into one sharded cluster.</summary>
internal static class GroupLinking
{
    private static readonly TimeSpan LinkTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Links each group with every group that it does not know yet.</summary>
    /// <exception cref="IOException">A group does not reply, or rejects the link.</exception>
    public static void LinkAll(NodeAccess access, IReadOnlyList<string> addresses)
    {
        MappedGroup[] groups = [.. addresses.Select(address => ClusterMap.AskGroup(access, [address]))];
        foreach (MappedGroup group in groups)
        {
            using LeaderLink leader = new(access, group.Addresses);
            foreach (MappedGroup other in groups.Where(other => other.Id != group.Id))
            {
                if (!IsLinked() && Link(leader, other.Addresses[0], IsLinked) is { } error)
                    throw new NodeRefusalException(leader.Address, error);

                bool IsLinked() => leader.Call("CLUSTER", "NODES").Text.Contains(other.Id, StringComparison.Ordinal);
            }
        }
    }

    /// <summary>
    /// Links the leader's group to the group at an address, and returns null or the error reply. LINK fails if the
    /// other group has created the link meanwhile, which counts as success. It also fails while that group elects a
    /// leader, and is then retried.
    /// </summary>
    public static string? Link(LeaderLink leader, string address, Func<bool> isLinked)
    {
        long start = Platform.Timestamp;
        while (true)
        {
            RespReply reply = leader.Call("RAFT.SHARDGROUP", "LINK", address);
            if (!reply.IsError || isLinked())
                return null;

            bool isElecting = reply.Text.Contains("CLUSTERDOWN", StringComparison.Ordinal);
            if (!isElecting || Platform.ElapsedSince(start) > LinkTimeout)
                return reply.Text;

            Platform.Sleep(RetryInterval);
        }
    }
}
