using System.Globalization;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>A group's line in the output of <c>status</c> for a sharded cluster.</summary>
/// <param name="Id">The group's cluster id.</param>
/// <param name="Leader">The leader's address; empty if there is no reachable leader.</param>
/// <param name="Nodes">The number of members.</param>
/// <param name="Slots">The number of slots that the group serves.</param>
/// <param name="Leaving">The number of those slots that are migrating to another group.</param>
/// <param name="Keys">The number of keys.</param>
internal sealed record GroupStatus(string Id, string Leader, int Nodes, int Slots, int Leaving, long Keys)
{
    /// <summary>The addresses of its nodes; given only if there is no reachable leader.</summary>
    public IReadOnlyList<string> Addresses { get; private init; } = [];

    public static string Headings(int width) =>
        $"{"group",-32} {"leader".PadRight(width)} {"nodes",5} {"slots",6} {"leaving",8} {"keys",12}";

    public string ToLine(int width) => Leader.Length == 0
        ? $"{Id,-32} {"none answers".PadRight(width)} {Nodes,5} {Slots,6}"
        : $"{Id,-32} {Leader.PadRight(width)} {Nodes,5} {Slots,6} {Leaving,8} {Keys,12}";

    /// <summary>Queries all shard groups that a node knows. Returns an empty list if there is only one group.</summary>
    public static IReadOnlyList<GroupStatus> Query(string host, int port, NodeAccess access, TimeSpan timeout)
    {
        IReadOnlyList<IGrouping<string, string[]>> groups = NodesAt(host, port, access, timeout);
        return groups.Count > 1 ? [.. groups.Select(group => Query([.. group], access, timeout))] : [];
    }

    /// <summary>
    /// Finds the leader among one group's nodes and asks it for the status. Each node is given as the fields of its
    /// line in CLUSTER NODES.
    /// </summary>
    private static GroupStatus Query(List<string[]> nodes, NodeAccess access, TimeSpan timeout)
    {
        // The first field is the node's name, which begins with its group's id.
        string id = nodes[0][0][..ShardGroup.IdLength];
        foreach (string address in nodes.Select(AddressOf))
        {
            (string host, int port) = HostPort.Parse(address);
            RaftInfo? info = RaftInfo.Query(host, port, timeout, access);
            if (info is not { IsLeader: true } || info.Field("raft_dbid") != id)
                continue;
            if (NodesAt(host, port, access, timeout).FirstOrDefault(group => group.Key == id) is not { } own)
                continue;

            string[] slots = SlotsOf(own);
            return new GroupStatus(id, address, own.Count(), CountOf(slots),
                slots.Count(slot => slot.Contains("->-", StringComparison.Ordinal)),
                KeysAt(host, port, access, timeout));
        }

        return new GroupStatus(id, Leader: "", nodes.Count, CountOf(SlotsOf(nodes)), Leaving: 0, Keys: 0)
        {
            Addresses = [.. nodes.Select(AddressOf)],
        };
    }

    /// <summary>The fields of each line of CLUSTER NODES, by group id.</summary>
    private static IReadOnlyList<IGrouping<string, string[]>> NodesAt(string host, int port, NodeAccess access,
        TimeSpan timeout) =>
    [
        .. Call(host, port, access, timeout, "CLUSTER", "NODES").Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .GroupBy(words => words[0][..ShardGroup.IdLength]),
    ];

    private static long KeysAt(string host, int port, NodeAccess access, TimeSpan timeout) =>
        long.TryParse(Call(host, port, access, timeout, "DBSIZE"), NumberStyles.None, CultureInfo.InvariantCulture,
            out long keys) ? keys : 0;

    /// <summary>The reply's text; empty after an error or a timeout.</summary>
    private static string Call(string host, int port, NodeAccess access, TimeSpan timeout,
        params IReadOnlyList<string> words)
    {
        try
        {
            using RespClient connection = access.Connect(host, port, timeout);
            return connection.Call(words) is { IsError: false } reply ? reply.Text : "";
        }
        catch (IOException)
        {
            return "";
        }
    }

    // The second field is "host:port@cluster-port".
    private static string AddressOf(string[] node) => node[1].Split('@')[0];

    // The slots follow eight fixed fields. Each is "slot", "first-last", or a migration such as "[slot->-node]".
    private static string[] SlotsOf(IEnumerable<string[]> nodes) => [.. nodes.SelectMany(node => node.Skip(8))];

    private static int CountOf(IEnumerable<string> slots) => slots.Where(slot => slot[0] != '[').Sum(slot =>
    {
        int[] ends = [.. slot.Split('-').Select(end => int.Parse(end, CultureInfo.InvariantCulture))];
        return ends[^1] - ends[0] + 1;
    });
}
