using Raft.Core;

namespace Redis.Server;

/// <summary>
/// Tracks since when members have been unreachable, and which of them have a successor: a node of the same kind, voter
/// or learner, that joined later. One successor replaces one member, so a removal never leaves fewer of a kind than
/// there were when the member disappeared.
/// </summary>
internal sealed class AbsentMembers
{
    private readonly SortedDictionary<int, Absence> _absences = [];
    private ClusterConfiguration _members = ClusterConfiguration.Empty;

    /// <summary>Takes the current members, and which of them can be reached.</summary>
    public void Update(ClusterConfiguration members, Func<int, bool> isReachable, long now)
    {
        _members = members;
        foreach (int id in _absences.Keys.Where(id => members.Find(id) is null || isReachable(id)).ToArray())
            _absences.Remove(id);

        foreach (Raft.Core.Member member in members.Members)
        {
            if (!_absences.ContainsKey(member.Id) && !isReachable(member.Id))
                _absences[member.Id] = new Absence(now, members.UsedIds[^1], IntendedSize(member));
        }
    }

    /// <summary>A member that has been absent since this time or longer, and has a successor; 0 if none.</summary>
    public int FindReplaced(long absentSince) => _absences.FirstOrDefault(absence =>
        absence.Value.Since <= absentSince
        && KindOf(_members.Find(absence.Key)!) is var kind
        && kind.Length > absence.Value.Size
        && kind.Any(other => other.Id > absence.Value.NewestId && !_absences.ContainsKey(other.Id))).Key;

    /// <summary>How many there are of a member's kind, not counting absent ones that have been replaced.</summary>
    private int IntendedSize(Raft.Core.Member member)
    {
        Raft.Core.Member[] kind = KindOf(member);
        int[] earlier =
            [.. kind.Where(other => _absences.ContainsKey(other.Id)).Select(other => _absences[other.Id].Size)];
        return Math.Clamp(earlier.DefaultIfEmpty(kind.Length).Min(), kind.Length - earlier.Length, kind.Length);
    }

    /// <summary>All learners for a learner, otherwise all that vote.</summary>
    private Raft.Core.Member[] KindOf(Raft.Core.Member member) => [.. _members.Members.Where(other =>
        member.Role == MemberRole.Learner ? other.Role == MemberRole.Learner : other.IsVoter)];

    /// <param name="Since">When its connection ended.</param>
    /// <param name="NewestId">The highest id that any node had then.</param>
    /// <param name="Size">How many members of its kind the cluster was meant to have then.</param>
    private readonly record struct Absence(long Since, int NewestId, int Size);
}
