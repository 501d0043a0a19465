// Raft.Storage compiles this file too.
#if RAFT_CORE
namespace Raft.Core.Voters;
#else
using Raft.Core;

namespace Raft.Storage;
#endif

/// <summary>Whether one of the voters after a change can be counted on to acknowledge entries.</summary>
internal enum VoterFinding { Undecided, Acknowledges, Silent, Stalled }

/// <summary>
/// Voters may lose their votes only if a majority of the remaining ones can acknowledge entries. Otherwise nothing
/// could be committed any more, not even an entry that reverts the change.
/// </summary>
internal static class RemovalRule
{
    /// <summary>Returns whether the findings suffice for a decision, and the reason if that is a refusal.</summary>
    public static (bool IsSettled, string? Objection) Judge(
        ClusterConfiguration remaining, int[] losing, Func<int, VoterFinding> examine)
    {
        Dictionary<int, VoterFinding> findings = remaining.Members.Where(member => member.IsVoter)
            .ToDictionary(voter => voter.Id, voter => examine(voter.Id));
        if (remaining.HasMajority(voter => findings[voter.Id] == VoterFinding.Acknowledges))
            return (IsSettled: true, Objection: null);

        // Keep waiting while the undecided voters could still complete a majority.
        if (remaining.HasMajority(voter => findings[voter.Id] is VoterFinding.Acknowledges or VoterFinding.Undecided))
            return (IsSettled: false, Objection: null);

        IEnumerable<int> lost = findings.Keys.Where(id => findings[id] is VoterFinding.Silent or VoterFinding.Stalled);
        string cause = findings.ContainsValue(VoterFinding.Stalled)
            ? "would not acknowledge writes now. Check those for a stalled or full disk, or a long transfer"
            : "would not answer. Start or remove those first";
        return (IsSettled: true, $"without node {string.Join(", ", losing)} there would be no majority: "
            + $"of {findings.Count} voting members {string.Join(", ", lost)} {cause}");
    }
}
