using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Tracks since when members have been unreachable, and which of them have a successor: a node of the same kind (voter,
/// learner or witness) that joined later. One successor replaces one member, so removing an absent member never leaves
/// fewer members of its kind than there were when it became unreachable.
/// </summary>
internal sealed class AbsentMembers
{
    private readonly SortedDictionary<int, Absence> _absences = [];
    private ClusterConfiguration _members = ClusterConfiguration.Empty;

    /// <summary>Records the current members, and which of them are reachable.</summary>
    public void Update(ClusterConfiguration members, Func<int, bool> isReachable, long now)
    {
        _members = members;
        foreach (int id in _absences.Keys.Where(id => members.Find(id) is null || isReachable(id)).ToArray())
            _absences.Remove(id);

        foreach (Member member in members.Members)
        {
            if (!_absences.ContainsKey(member.Id) && !isReachable(member.Id))
                _absences[member.Id] = new Absence(now, members.UsedIds[^1], IntendedSize(member));
        }
    }

    /// <summary>
    /// Returns the id of a member that has a successor and became unreachable at or before the given time; 0 if there
    /// is none.
    /// </summary>
    public int FindReplaced(long absentSince) => _absences.FirstOrDefault(absence =>
        absence.Value.Since <= absentSince
        && SameKindAs(_members.Find(absence.Key)!) is var kind
        && kind.Length > absence.Value.Size
        && kind.Any(other => other.Id > absence.Value.NewestId && !_absences.ContainsKey(other.Id))).Key;

    /// <summary>
    /// How many members of the given member's kind the cluster should have: the current number, not counting absent
    /// members that already have a successor.
    /// </summary>
    private int IntendedSize(Member member)
    {
        Member[] kind = SameKindAs(member);
        int[] earlier =
            [.. kind.Where(other => _absences.ContainsKey(other.Id)).Select(other => _absences[other.Id].Size)];
        return Math.Clamp(earlier.DefaultIfEmpty(kind.Length).Min(), kind.Length - earlier.Length, kind.Length);
    }

    /// <summary>The members with the same role, except those that still wait for their promotion.</summary>
    private Member[] SameKindAs(Member member) =>
        [.. _members.Members.Where(other => other.Role == member.Role && other.HasIntendedRole())];

    /// <param name="Since">When the member became unreachable.</param>
    /// <param name="NewestId">The highest id in use at that time.</param>
    /// <param name="Size">The intended number of members of its kind at that time.</param>
    private readonly record struct Absence(long Since, int NewestId, int Size);
}
