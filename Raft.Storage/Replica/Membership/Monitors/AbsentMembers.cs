using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Finds unreachable members that have been replaced and can therefore be removed. A member is replaced once it has a
/// successor: a node with the same role (voter, learner or witness) that joined after the member became unreachable.
/// Each successor replaces only one member, so a removal never shrinks a role below its former size.
/// </summary>
internal sealed class AbsentMembers
{
    private readonly SortedDictionary<int, Absence> _absences = [];
    private ClusterConfiguration _members = ClusterConfiguration.Empty;

    public void Update(ClusterConfiguration members, Func<int, bool> isReachable, long now)
    {
        // An absence does not outlast a change of role. The intended size that it recorded was that of the old role,
        // and a member that was promoted has answered, if only between two updates.
        foreach (int id in _absences.Keys.Where(id => !KeepsRole(id) || isReachable(id)).ToArray())
            _absences.Remove(id);

        _members = members;
        foreach (Member member in members.Members)
        {
            if (!_absences.ContainsKey(member.Id) && !isReachable(member.Id))
                _absences[member.Id] = new Absence(now, members.UsedIds[^1], IntendedSize(member));
        }

        bool KeepsRole(int id) => _members.Find(id) is { } before && members.Find(id) is { } after
            && before.Role == after.Role && before.IsVoter == after.IsVoter;
    }

    /// <summary>
    /// Returns the id of a member that can be removed, or 0. The member must have been unreachable since
    /// <paramref name="absentSince"/> or earlier. Its role must have more members than intended. At least one member
    /// with that role must be reachable, and must have joined after the absence began.
    /// </summary>
    public int FindReplaced(long absentSince)
    {
        foreach ((int id, var absence) in _absences)
        {
            if (absence.Since > absentSince)
                continue;

            Member[] sameRole = MembersWithRoleOf(_members.Find(id)!);
            bool hasSuccessor = sameRole.Any(other => other.Id > absence.NewestId && !_absences.ContainsKey(other.Id));
            if (sameRole.Length > absence.Size && hasSuccessor)
                return id;
        }

        return 0;
    }

    /// <summary>
    /// How many members with the given member's role the cluster should have. Normally this is the current number of
    /// such members. But if some are already absent, that number may count both an absent member and its successor. In
    /// that case the method uses the smallest intended size that was recorded when one of those absences began.
    /// </summary>
    private int IntendedSize(Member member)
    {
        Member[] sameRole = MembersWithRoleOf(member);
        int[] recordedSizes =
            [.. sameRole.Where(other => _absences.ContainsKey(other.Id)).Select(other => _absences[other.Id].Size)];
        if (recordedSizes.Length == 0)
            return sameRole.Length;

        // Members may have been added or removed since those sizes were recorded.
        int presentMembers = sameRole.Length - recordedSizes.Length;
        return Math.Clamp(recordedSizes.Min(), presentMembers, sameRole.Length);
    }

    /// <summary>The members with the same role, except new members that have yet to be promoted to voters.</summary>
    private Member[] MembersWithRoleOf(Member member) =>
        [.. _members.Members.Where(other => other.Role == member.Role && other.HasIntendedRole())];

    /// <param name="Since">When the member became unreachable.</param>
    /// <param name="NewestId">The highest node id at that time. A member with a higher id joined later.</param>
    /// <param name="Size">The intended number of members with its role at that time.</param>
    private readonly record struct Absence(long Since, int NewestId, int Size);
}
