using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Membership;

/// <summary>
/// Checks on the leader, by <see cref="RemovalRule"/>, that voters can safely be removed, demoted or replaced. The
/// hosting program may object too. <c>gaining</c> and <c>losing</c> are the ids of the members that gain and lose a
/// vote, and <c>round</c> is the round of heartbeats that was started for this check.
/// </summary>
/// <remarks>
/// A machine that has just failed still looks healthy, and its last replies may be in flight. So only replies to a new
/// round of heartbeats count. Those replies need no disk, so the disks are checked as well.
/// </remarks>
internal sealed class QuorumCheck(MembershipContext context, int[] gaining, int[] losing, long round)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly DiskSurvey _disks = new(context.Replica);
    private readonly long _began = Platform.Timestamp;

    /// <summary>Checks that one member can lose its vote.</summary>
    /// <returns>The reason to refuse the change. Null if the change is safe, or if this node no longer leads.</returns>
    public static Task<string?> RunAsync(MembershipContext context, int nodeId) => RunAsync(context, [], [nodeId]);

    /// <summary>The same for several members that gain and lose their votes together.</summary>
    public static async Task<string?> RunAsync(MembershipContext context, int[] gaining, int[] losing)
    {
        if (await context.CheckVotersAsync(gaining, losing).ConfigureAwait(false) is { } refusal)
            return refusal;

        long round = 0;
        context.Step(server => round = server.BeginRound());
        if (round == 0)
            return null; // this node is not the leader

        QuorumCheck check = new(context, gaining, losing, round);
        while (true)
        {
            (bool isSettled, string? objection) = context.Read(check.Evaluate, otherwise: (true, null));
            if (isSettled)
                return objection;

            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
    }

    private (bool IsSettled, string? Objection) Evaluate(RaftServer server)
    {
        // The check applies only while this node leads and all the members that are to lose a vote have one.
        if (server.Role != RaftRole.Leader || !losing.All(id => server.Configuration.Find(id) is { IsVoter: true }))
            return (IsSettled: true, Objection: null);

        return RemovalRule.Judge(AfterChange(server.Configuration), losing, id => Examine(server, id));
    }

    private ClusterConfiguration AfterChange(ClusterConfiguration members)
    {
        ClusterConfiguration remaining = members;
        foreach (Member member in members.Members)
        {
            if (gaining.Contains(member.Id))
                remaining = remaining.With(member with { IsVoter = true });
            else if (losing.Contains(member.Id))
                remaining = remaining.Without(member.Id);
        }

        return remaining;
    }

    private VoterFinding Examine(RaftServer server, int id)
    {
        if (PeerOf(server, id) is not { } peer)
            return ExamineDisk(server, id); // this leader

        return gaining.Contains(id) ? ExamineNewVoter(server, peer) : ExamineRemainingVoter(server, peer);
    }

    /// <summary>
    /// Counts a new voter even if it does not answer. Raft itself then refuses the change, with a result that makes the
    /// sender retry.
    /// </summary>
    private VoterFinding ExamineNewVoter(RaftServer server, PeerStatus peer) =>
        IsInContact(server, peer) ? ExamineDiskOfPeer(server, peer) : VoterFinding.Acknowledges;

    private VoterFinding ExamineRemainingVoter(RaftServer server, PeerStatus peer)
    {
        if (!context.Mesh.IsConnected(peer.Id))
            return VoterFinding.Silent;

        // The answers of a member that has lost its disk (IsWiped) do not count.
        if (peer.AnsweredRound >= round && !peer.IsWiped)
            return ExamineDiskOfPeer(server, peer);

        bool hasTimedOut = Platform.ElapsedSince(_began) > server.Options.ElectionTimeout;
        return hasTimedOut ? VoterFinding.Silent : VoterFinding.Undecided;
    }

    // A member stores each part of a snapshot before it answers, so its disk works.
    private VoterFinding ExamineDiskOfPeer(RaftServer server, PeerStatus peer) =>
        peer.State == PeerState.Snapshot ? VoterFinding.Acknowledges : ExamineDisk(server, peer.Id);

    private VoterFinding ExamineDisk(RaftServer server, int id) => _disks.PollMember(server, id) switch
    {
        null => VoterFinding.Undecided,
        DiskState.Healthy => VoterFinding.Acknowledges,

        // A member with a full disk still acknowledges, but writes that add data are refused if the majority depends on
        // it. So it counts only if no healthy voter leaves, because the change then makes nothing worse.
        DiskState.Full when !losing.Any(voter => IsHealthy(server, voter)) => VoterFinding.Acknowledges,
        _ => VoterFinding.Stalled,
    };

    private bool IsHealthy(RaftServer server, int id)
    {
        if (PeerOf(server, id) is { } peer && !IsInContact(server, peer))
            return false;

        return context.Replica.Acknowledgers.StateOf(server, id) == DiskState.Healthy;
    }

    private bool IsInContact(RaftServer server, PeerStatus peer) =>
        context.Mesh.IsConnected(peer.Id) && peer.Silence < server.Options.ElectionTimeout;

    private static PeerStatus? PeerOf(RaftServer server, int id) =>
        server.Status().Peers.FirstOrDefault(peer => peer.Id == id);
}
