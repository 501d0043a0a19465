using Raft.Storage;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>
/// A cluster over two data centers, with a witness on a small machine elsewhere and a learner for reports. It survives
/// the loss of either data center, and the primary one leads whenever it is healthy.
/// </summary>
internal static class TwoSites
{
    public const string Primary = "primary.example:7000";
    public const string Standby = "standby.example:7000";
    public const string Witness = "witness.example:7000";
    public const string Reports = "reports.example:7000";

    /// <summary>Completes the options of the node at one of the four addresses.</summary>
    public static RaftNodeOptions Configure(RaftNodeOptions options) => options with
    {
        ClusterName = "two-sites",
        Members = [Primary, Standby], // the voters with data bootstrap the cluster, and the others join it
        Role = options.Address switch
        {
            Witness => MemberRole.Witness,
            Reports => MemberRole.Learner,
            _ => MemberRole.Voter,
        },
        PreferredLeader = Primary,
        RemoveDeadAfter = TimeSpan.FromDays(1),
    };

    /// <summary>Moves leadership away before the primary is stopped. It returns by itself after the restart.</summary>
    public static Task PrepareMaintenanceAsync<TResult>(IRaftNode<TResult> node) =>
        node.HandOverToAsync(IdOf(node, Standby));

    /// <summary>Replaces a standby that is lost for good with the learner, which has the data already.</summary>
    public static async Task ReplaceStandbyAsync<TResult>(IRaftNode<TResult> node)
    {
        await node.ChangeRoleAsync(IdOf(node, Reports), MemberRole.Voter);
        await node.RemoveAsync(IdOf(node, Standby));
    }

    private static int IdOf<TResult>(IRaftNode<TResult> node, string address) =>
        node.Members.Single(member => member.Address == address).Id;
}
