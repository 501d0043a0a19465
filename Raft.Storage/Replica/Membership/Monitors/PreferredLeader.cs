using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Transfers leadership to the member at <see cref="MembershipOptions.PreferredLeader"/>, once that member has been
/// healthy and up to date for a probation period.
/// </summary>
/// <remarks>
/// Every transfer pauses writes, so a preferred node that keeps crashing or resigning must not get leadership back at
/// once. The probation period doubles whenever that node loses its leadership or a transfer to it fails. The period is
/// reset once the node has led for ten minutes. Every node counts the doublings, because any of them may be the next
/// leader. A node that is too weak for a leader's load looks healthy as a follower. So if it limps again after its
/// return, it stays a follower for an hour.
/// </remarks>
internal sealed class PreferredLeader(MembershipContext context, LeadershipTransfer transfer)
{
    private const int ProbationInElectionTimeouts = 3;
    private const int MaxDoublings = 7;
    private const long ResetMilliseconds = 10 * 60 * 1000;
    private const long CooldownMilliseconds = 60 * 60 * 1000;

    private Task _transferring = Task.CompletedTask;
    private int _preferredId;
    private int _doublings;
    private long? _healthySince;
    private long? _leadingSince;
    private long _committedAtLastCheck;

    // Set if the preferred node limped when it last lost its leadership.
    private (int Node, long MayReturnAt)? _lastLimp;

    /// <summary>Called periodically on each node. The time is in monotonic milliseconds.</summary>
    public void Check(RaftStatus status, long now)
    {
        if (!_transferring.IsCompleted)
            return;

        Member? preferred = FindPreferred(status);
        ResetIfChanged(preferred?.Id ?? 0);
        if (preferred is null)
            return;

        TrackLeadership(leads: status.Leader == preferred.Id, now);
        long probation = ProbationMilliseconds();
        TrackHealth(status, preferred, now);
        bool hasPassedProbation = _healthySince is { } since && now - since >= probation;
        bool isInCooldown = _lastLimp is { } limp && limp.Node == preferred.Id && now < limp.MayReturnAt;
        if (hasPassedProbation && !isInCooldown)
            Transfer(preferred, now);
    }

    private Member? FindPreferred(RaftStatus status)
    {
        string address = context.Options.PreferredLeader;
        if (address.Length == 0)
            return null;

        // After a node has lost its disk and rejoined, its old and its new id share the address for a while. The higher
        // id is the live member.
        return status.Configuration.Members.Where(member => HostPort.AreSame(member.Address, address)).MaxBy(m => m.Id);
    }

    private void ResetIfChanged(int preferredId)
    {
        if (preferredId == _preferredId)
            return;

        _preferredId = preferredId;
        _doublings = 0;
        _healthySince = null;
        _leadingSince = null;
    }

    private long ProbationMilliseconds()
    {
        TimeSpan timeout = context.Read(static server => server.Options.ElectionTimeout, otherwise: TimeSpan.Zero);
        return ((long)timeout.TotalMilliseconds * ProbationInElectionTimeouts) << _doublings;
    }

    private void TrackHealth(RaftStatus status, Member preferred, long now)
    {
        if (CanTakeOver(status, preferred) && ProbeRecovery(preferred.Id))
            _healthySince ??= now;
        else
            _healthySince = null;

        // Under load, a follower always lags a little. So it need only reach this index by the next check.
        _committedAtLastCheck = status.Cursors.Committed;
    }

    private void TrackLeadership(bool leads, long now)
    {
        if (leads)
        {
            _leadingSince ??= now;
            if (now - _leadingSince >= ResetMilliseconds)
            {
                _doublings = 0;
                _lastLimp = null;
            }
        }
        else if (_leadingSince is not null)
        {
            _leadingSince = null;
            _doublings = Math.Min(_doublings + 1, MaxDoublings);
            TrackLimping(now);
        }
    }

    private void TrackLimping(long now)
    {
        bool limps = context.Read(_ => context.Replica.Limping.IsRecovering(_preferredId), otherwise: false);
        if (!limps || !context.Options.ReplacesSlowLeader)
        {
            _lastLimp = null;
        }
        else if (_lastLimp?.Node != _preferredId)
        {
            // The first time is only remembered. The cooldown applies from the second time on.
            _lastLimp = (_preferredId, MayReturnAt: now);
        }
        else
        {
            _lastLimp = (_preferredId, MayReturnAt: now + CooldownMilliseconds);
            context.Logger.LogWarning(
                "The preferred leader, node {NodeId}, was slow again after its return, so it stays a follower for an "
                + "hour", _preferredId);
        }
    }

    /// <summary>
    /// Whether the preferred member could take over now. Always false on a follower, because only a leader has the
    /// status of its peers.
    /// </summary>
    private bool CanTakeOver(RaftStatus status, Member preferred)
    {
        if (!preferred.CanLead() || !status.IsConfigurationCommitted || status.IsTransferring)
            return false;

        // The member must have lost neither its disk (IsWiped) nor entries that it had acknowledged (HasForgotten).
        PeerStatus? peer = status.Peers.FirstOrDefault(one => one.Id == preferred.Id);
        if (peer is null || peer.IsWiped || peer.HasForgotten)
            return false;

        bool keepsUp = peer.Silence < context.SilenceLimit && peer.Match >= _committedAtLastCheck;
        if (!keepsUp || !context.Mesh.IsConnected(peer.Id))
            return false;

        // A leader with a skewed clock would resign again. An offset within the tolerance is reported as 0.
        return context.Replica.Clocks.OffsetOf(peer.Id) == 0;
    }

    /// <summary>
    /// Returns false if a member has limped, and has yet to prove healthy. In that case it also requests more
    /// measurements, which an idle cluster would not take.
    /// </summary>
    private bool ProbeRecovery(int node) =>
        !context.Options.ReplacesSlowLeader || context.Read(_ => ProbeRecoveryLocked(node), otherwise: false);

    private bool ProbeRecoveryLocked(int node)
    {
        if (!context.Replica.Limping.IsRecovering(node))
            return true;

        context.Replica.Limping.RequestEchoes();
        return false;
    }

    private void Transfer(Member preferred, long now)
    {
        context.Logger.LogInformation(
            "Transferring leadership to the preferred leader, node {NodeId} at {Address}",
            preferred.Id, preferred.Address);
        _transferring = transfer.TransferAsync(preferred.Id);

        // Assume that the transfer succeeds. If the next check finds another leader, the preferred node is treated as
        // having lost its leadership.
        _healthySince = null;
        _leadingSince = now;
    }
}
