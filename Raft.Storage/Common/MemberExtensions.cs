using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>Queries about members and configurations.</summary>
internal static class MemberExtensions
{
    /// <summary>Whether a node was once a member, and no longer is.</summary>
    public static bool HasRemoved(this ClusterConfiguration members, int nodeId) =>
        members.Find(nodeId) is null && members.UsedIds.Contains(nodeId);

    /// <summary>Drops the records of removed nodes from a table by node id.</summary>
    internal static void ForgetRemoved<T>(this IDictionary<int, T> table, ClusterConfiguration members)
    {
        foreach (int nodeId in table.Keys.Where(members.HasRemoved).ToArray())
            table.Remove(nodeId);
    }

    internal static bool CanLead(this Member member) => member.IsVoter && member.Role != MemberRole.Witness;

    /// <summary>
    /// Whether a member has its intended role. False for a new member that is still catching up before it becomes a
    /// voter.
    /// </summary>
    internal static bool HasIntendedRole(this Member member) => member.IsVoter || member.Role == MemberRole.Learner;
}
