using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>A shard group as CLUSTER NODES shows it.</summary>
/// <param name="Id">The group's cluster id.</param>
/// <param name="Nodes">Node ids and addresses; the leader is first, if there is one.</param>
/// <param name="Slots">Slot ranges such as 0-8191, and markers such as [42->-…] for migrating slots.</param>
internal sealed record MappedGroup(string Id, IReadOnlyList<(string Id, string Address)> Nodes,
    IReadOnlyList<string> Slots)
{
    /// <summary>Whether a slot is migrating to or from this group.</summary>
    public bool IsMoving => Slots.Any(slot => slot[0] == '[');

    public IReadOnlyList<string> Addresses => [.. Nodes.Select(node => node.Address)];

    /// <summary>Converts to a <see cref="ShardGroup"/> with the given slots.</summary>
    public ShardGroup With(IReadOnlyList<SlotRange> ranges) =>
        new(Id, ranges, [.. Nodes.Select(node => new ShardNode(node.Id, node.Address))]);

    /// <summary>Parses the reply to CLUSTER NODES. The replying node's group comes first.</summary>
    public static IReadOnlyList<MappedGroup> Parse(string text, out bool isFromLeader)
    {
        // The words of a line: [0] node id, which begins with the group's id; [1] host:port@cport; [2] flags; [8] and
        // later, slots.
        string[][] lines = [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))];
        string[] own = Array.Find(lines, words => words[2].StartsWith("myself", StringComparison.Ordinal)) ?? [];
        isFromLeader = own.Length > 0 && Leads(own);
        return
        [
            .. lines.GroupBy(words => words[0][..ShardGroup.IdLength])
                .OrderByDescending(group => IsOwn(group.Key))
                .Select(group => new MappedGroup(group.Key,
                    [.. group.OrderByDescending(Leads).Select(IdAndAddress)],
                    [.. group.SelectMany(words => words.Skip(8))])),
        ];

        bool IsOwn(string groupId) => own.Length > 0 && own[0].StartsWith(groupId, StringComparison.Ordinal);

        static (string Id, string Address) IdAndAddress(string[] words) => (words[0], words[1].Split('@')[0]);

        static bool Leads(string[] words) => words[2].Contains("master", StringComparison.Ordinal);
    }
}

/// <summary>
/// Discovers all shard groups of a cluster for the command-line tools. Each group's description comes from that group's
/// own leader.
/// </summary>
internal static class ClusterMap
{
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Returns all groups, ordered by id. A group without slots is omitted if it does not reply.</summary>
    /// <param name="access">The credentials for all nodes.</param>
    /// <param name="known">
    /// The starting points: one list of node addresses per group. These groups need not know each other yet.
    /// </param>
    /// <exception cref="IOException">A group has no leader, or its nodes do not reply.</exception>
    public static IReadOnlyList<MappedGroup> Discover(NodeAccess access,
        params IReadOnlyList<IReadOnlyList<string>> known)
    {
        Dictionary<string, MappedGroup> found = new(StringComparer.Ordinal);
        HashSet<string> unreachable = [];
        // The ids of the starting groups are unknown, and left empty.
        Queue<MappedGroup> pending = new(
            known.Select(nodes => new MappedGroup("", [.. nodes.Select(address => ("", address))], [])));
        while (pending.TryDequeue(out MappedGroup? group))
        {
            // A starting group does not count, because its slots are still unknown.
            bool hasNoSlots = group is { Id.Length: > 0, Slots: [] };
            if (found.ContainsKey(group.Id) || (hasNoSlots && unreachable.Contains(group.Id)))
                continue;

            IReadOnlyList<MappedGroup> all;
            try
            {
                all = AskLeader(access, group.Addresses, hasNoSlots ? ReplyTimeout : LeaderTimeout);
            }
            catch (IOException) when (hasNoSlots)
            {
                unreachable.Add(group.Id);
                continue;
            }

            found[all[0].Id] = all[0];
            foreach (MappedGroup other in all.Skip(1))
                pending.Enqueue(other);
        }

        return [.. found.Values.OrderBy(group => group.Id, StringComparer.Ordinal)];
    }

    /// <summary>Queries the leader of the one group that these nodes belong to.</summary>
    /// <exception cref="IOException">The group has no leader, or its nodes do not reply.</exception>
    public static MappedGroup AskGroup(NodeAccess access, IReadOnlyList<string> addresses) =>
        AskLeader(access, addresses, LeaderTimeout)[0];

    /// <summary>Returns the leader's view of all groups, its own first.</summary>
    private static IReadOnlyList<MappedGroup> AskLeader(NodeAccess access, IReadOnlyList<string> addresses,
        TimeSpan timeout)
    {
        using LeaderLink link = new(access, addresses) { ReplyTimeout = ReplyTimeout, RetryTimeout = timeout };
        return link.Find<IReadOnlyList<MappedGroup>>(minAttempts: addresses.Count, client =>
        {
            RespReply reply = client.Call("CLUSTER", "NODES");
            if (reply is { IsError: true, Text: ReportedRole.NoClusterSupport })
            {
                // A node that presents itself as a standalone Redis still answers a client with the tools' name.
                // HELLO sets that name, because unlike CLIENT SETNAME it needs no permission.
                client.Call("HELLO", "2", "SETNAME", ReportedRole.ToolName);
                reply = client.Call("CLUSTER", "NODES");
                if (reply is { IsError: true, Text: ReportedRole.NoClusterSupport })
                    throw new NotANodeException(link.Address);
            }

            if (reply.IsError)
                throw new NodeRefusalException(link.Address, reply.Text);

            // The list is empty if this node has just joined, and knows no members yet.
            IReadOnlyList<MappedGroup> all = MappedGroup.Parse(reply.Text, out bool isFromLeader);
            string? presumedLeader = null;
            if (all.Count > 0)
            {
                link.Addresses = all[0].Addresses; // try the others too, because this node may be partitioned
                presumedLeader = link.Addresses[0];
            }

            string failure = $"{link.Address} knows no leader of its group";
            return (Result: isFromLeader ? all : null, failure, presumedLeader);
        });
    }
}
