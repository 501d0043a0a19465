using System.Globalization;
using System.Text.Json.Nodes;

namespace Redis.Server.Tools;

/// <summary>
/// A row in the output of the <c>status</c> subcommand: a configured member, and the reply from its address.
/// </summary>
/// <param name="Id">Node id.</param>
/// <param name="Address">host:port.</param>
/// <param name="IsVoting">Whether it is a voter, according to the node that was queried first.</param>
/// <param name="Info">The member's INFO raft; null if it did not reply.</param>
/// <param name="Failure">The reason why <paramref name="Info"/> is null; otherwise empty.</param>
internal sealed record MemberStatus(long Id, string Address, bool IsVoting, RaftInfo? Info, string Failure)
{
    private const int MinAddressWidth = 22;
    private const int MinRoleWidth = 10;

    /// <summary>Whether another node answers at the member's address.</summary>
    public bool IsImpostor { get; private init; }

    /// <summary>The width of a column for these addresses.</summary>
    public static int WidthOf(IEnumerable<string> addresses) =>
        addresses.Select(one => one.Length).Append(MinAddressWidth).Max();

    /// <summary>The width of the column of roles, which grows for "pre-candidate".</summary>
    public static int RoleWidthOf(IEnumerable<MemberStatus> members) =>
        members.Select(member => member.Info?.Role.Length ?? 0).Append(MinRoleWidth).Max();

    /// <summary>The headings of the table.</summary>
    public static string Headings(int width, int roleWidth) =>
        $"{"node",-5} {"address".PadRight(width)} {"role".PadRight(roleWidth)} {"vote",-5} "
        + $"{"applied",10} {"behind",8} {"log",10} {"snapshot",10} {"fsync avg",10} {"disk free",10}";

    /// <summary>Creates a row. The node at the member's address may turn out to be a different one.</summary>
    /// <param name="member">The expected member.</param>
    /// <param name="clusterId">The expected cluster.</param>
    /// <param name="answer">The reply, if there was one.</param>
    /// <param name="refusal">The error reply, if there was one.</param>
    public static MemberStatus Create(RaftMember member, string clusterId, RaftInfo? answer, string refusal)
    {
        long id = long.Parse(member.Id, CultureInfo.InvariantCulture);
        string failure = FailureOf(id, clusterId, answer, refusal);
        return new MemberStatus(id, member.Address, member.IsVoting, failure.Length == 0 ? answer : null, failure)
        {
            IsImpostor = answer is not null && failure.Length > 0,
        };
    }

    private static string RoleOf(RaftInfo info, bool isCurrentLeader)
    {
        if (info.IsLeader && !isCurrentLeader)
            return "deposed"; // another node leads in a later term
        return info.IsLearner ? "learner" : info.Role;
    }

    private static string FailureOf(long id, string clusterId, RaftInfo? answer, string refusal)
    {
        if (answer is null)
            return refusal.Length > 0 ? refusal : "no answer";

        string cluster = answer.Field("raft_dbid");
        if (cluster.Length == 0)
            return "a node without a cluster answers there";
        if (cluster != clusterId)
            return $"a node of another cluster, {cluster}, answers there";
        return answer.NodeId != id ? $"node {answer.NodeId} answers there" : "";
    }

    /// <summary>
    /// How many entries up to <paramref name="lastIndex"/> the member has not applied; null without a reply.
    /// </summary>
    public long? Lag(long lastIndex) =>
        Info is null ? null : Math.Max(0, lastIndex - Info.Number("raft_last_applied_index"));

    public string ToLine(bool isCurrentLeader, long lastIndex, int width, int roleWidth)
    {
        if (Info is null)
            return $"{Id,-5} {Address.PadRight(width)} {Failure}";

        string role = RoleOf(Info, isCurrentLeader);
        string vote = Info.IsVoting ? "yes" : "no";
        long freeBytes = Info.Number("raft_disk_free_bytes");
        string free = freeBytes >= 0 ? InfoText.HumanBytes(freeBytes) : "unknown";
        return $"{Id,-5} {Address.PadRight(width)} {role.PadRight(roleWidth)} {vote,-5} "
            + $"{Info.Number("raft_last_applied_index"),10} {Lag(lastIndex),8} "
            + $"{InfoText.HumanBytes(Info.Number("raft_file_size")),10} {Info.Number("raft_snapshot_last_idx"),10} "
            + $"{Info.SyncMicroseconds + " µs",10} {free,10}";
    }

    public JsonObject ToJson(bool isCurrentLeader, long lastIndex) => new()
    {
        ["id"] = Id,
        ["address"] = Address,
        ["voting"] = Info is null ? IsVoting : Info.IsVoting,
        ["leader"] = isCurrentLeader,
        ["answers"] = Info is not null,
        ["trouble"] = Failure.Length == 0 ? null : Failure,
        ["behind"] = Lag(lastIndex),
        ["info"] = Info is null
            ? null
            : new JsonObject(Info.Fields.Select(field => KeyValuePair.Create(field.Key, (JsonNode?)field.Value))),
    };
}
