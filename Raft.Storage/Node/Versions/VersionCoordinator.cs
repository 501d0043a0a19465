using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Decides when the leader raises the application version (<see cref="VersionState"/>). No member may get entries that
/// its build cannot apply, so the leader appends only a version that all members with data offer. This class also
/// decides whether reads and proposals wait for the new version (<see cref="DefersCalls"/>). Used under the consensus
/// lock.
/// </summary>
/// <remarks>
/// A member names its offer in the handshake, and the offer counts only while that connection is open and the member
/// replies. A member that is down therefore holds the version back, because it may return with any build. One that
/// restarts with a lower offer just as the entry is appended stops when it reaches the entry.
/// <para>
/// An offer also counts only once its member has replayed its log. Otherwise a build that fails in the replay would
/// leave the cluster with a version that the earlier build refuses, and neither build could run.
/// </para>
/// </remarks>
/// <param name="options">The node's settings.</param>
/// <param name="state">This node's committed and applied versions.</param>
/// <param name="offerOf">What a member offers; null while this node has no connection to it.</param>
/// <param name="reports">Tell which members have replayed their logs.</param>
/// <param name="logger">Gets the reason why the version cannot be raised yet.</param>
internal sealed class VersionCoordinator(
    RaftNodeOptions options, VersionState state, Func<int, int?> offerOf, VersionReports reports, ILogger logger)
{
    public const int NoVersion = 0;

    private (long Term, int Version) _proposed;
    private Blocker? _loggedBlocker;
    private volatile string? _waitReason;
    private long? _awaitsReplaysSince;
    private bool _hasReleasedCalls;

    private enum Cause
    {
        Unreachable,
        LowOffer,
        Replaying,
    }

    public VersionReports Reports => reports;

    /// <summary>
    /// Whether calls (reads and proposals) wait, because this node has just started with a new offer, and may be
    /// elected and raise the version. When all nodes are restarted at once, the leader's first call thus sees the new
    /// version. The wait ends once the offer is committed, or at ReleaseCalls.
    /// </summary>
    public bool DefersCalls => !_hasReleasedCalls && OwnOffer > CommittedVersion;

    /// <summary>Whether proposals wait. They also wait while the committed version is too old for this build.</summary>
    public bool DefersProposals => DefersCalls || IsCommittedVersionTooOld;

    /// <summary>Why the version is still too old for this build to take proposals, or null. Thread-safe.</summary>
    public string? Obstacle => IsCommittedVersionTooOld && _waitReason is { } reason
        ? $"This build applies no version before {options.OldestApplicationVersion}, which waits until {reason}."
        : null;

    public bool OffersNewVersion => OwnOffer > AppliedVersion;

    private int OwnOffer => options.ApplicationVersion;

    private int CommittedVersion => state.Required;

    private int AppliedVersion => state.Active;

    /// <summary>Whether this build has dropped the code of the committed version.</summary>
    private bool IsCommittedVersionTooOld => CommittedVersion < options.OldestApplicationVersion;

    /// <summary>
    /// What a joining node must offer. It will have to apply every committed version, even one that this node has not
    /// applied yet, and also a version that this leader has just appended.
    /// </summary>
    public int RequiredToJoin(RaftServer server) => Math.Max(CommittedVersion, ProposedIn(server));

    /// <summary>On a leader, chooses the version to append now, or postpones it, which may release the calls.</summary>
    /// <param name="server">This node's server.</param>
    /// <param name="isNewCluster">Whether the log has no command yet, so that there is nothing to replay.</param>
    /// <returns>The version, or <see cref="NoVersion"/>.</returns>
    public int ChooseOrPostpone(RaftServer server, bool isNewCluster = false)
    {
        Affinity.Require(ThreadRole.Consensus);

        // The applied version suffices here, although it lags behind the committed one during a replay. The leader
        // waits for its own replay below, and VersionState.Raise ignores an entry that repeats a version.
        int current = Math.Max(AppliedVersion, ProposedIn(server));
        if (OwnOffer <= current)
            return NoVersion;

        Blocker? blocker = FindPeerWithoutNewOffer(server, current, out int lowestOffer) ?? FindSilentPeer(server);
        if (blocker is not null)
        {
            ReleaseCallsAndReport(blocker.Value);
            return NoVersion;
        }

        if (isNewCluster)
            return lowestOffer;

        // The leader's own offer also counts only after its replay. ApplicationUpgrades tries again when that ends.
        if (!reports.Own.HasReplayed)
            return NoVersion;

        if (FindReplayingPeer(server, lowestOffer) is { } replaying)
        {
            PostponeForReplay(replaying, server.Options.ElectionTimeout);
            return NoVersion;
        }

        return lowestOffer;
    }

    /// <summary>Ends <see cref="DefersCalls"/> for good, because this node will not raise the version soon.</summary>
    public void ReleaseCalls() => _hasReleasedCalls = true;

    /// <summary>Records that the chosen version was appended, so that this term does not repeat it.</summary>
    public void OnProposed(RaftServer server, int version)
    {
        _proposed = (server.Term, version);
        _loggedBlocker = null;
    }

    /// <summary>The version that this node has appended as the leader of the current term, if any.</summary>
    private int ProposedIn(RaftServer server) =>
        server.Role == RaftRole.Leader && server.Term == _proposed.Term ? _proposed.Version : NoVersion;

    private static bool IsPeerWithData(RaftServer server, Member member) =>
        member.Id != server.NodeId && member.Role != MemberRole.Witness;

    private Blocker? FindPeerWithoutNewOffer(RaftServer server, int current, out int lowestOffer)
    {
        lowestOffer = OwnOffer;
        foreach (Member member in server.Configuration.Members)
        {
            if (!IsPeerWithData(server, member))
                continue;

            if (offerOf(member.Id) is not { } offer)
                return new Blocker(Cause.Unreachable, member.Id);

            if (offer <= current)
                return new Blocker(Cause.LowOffer, member.Id, offer);

            lowestOffer = Math.Min(lowestOffer, offer);
        }

        return null;
    }

    // A silent member's offer does not count: the connection to a machine without power stays open for a while.
    private static Blocker? FindSilentPeer(RaftServer server)
    {
        TimeSpan limit = server.Options.ElectionTimeout + server.Options.IdleHeartbeatInterval;
        foreach (PeerStatus peer in server.Status().Peers)
        {
            if (peer.Silence > limit && server.Configuration.Find(peer.Id) is { Role: not MemberRole.Witness })
                return new Blocker(Cause.Unreachable, peer.Id);
        }

        return null;
    }

    /// <summary>Finds a peer that has yet to replay its log with a build that offers the version.</summary>
    private Blocker? FindReplayingPeer(RaftServer server, int version)
    {
        foreach (Member member in server.Configuration.Members)
        {
            if (IsPeerWithData(server, member) && reports.Of(member.Id).ReadyVersion < version)
                return new Blocker(Cause.Replaying, member.Id, version);
        }

        return null;
    }

    private void ReleaseCallsAndReport(Blocker blocker)
    {
        ReleaseCalls();
        ReportOnce(blocker);
    }

    // Members that were restarted together end their replays at about the same time, so calls stay deferred briefly.
    private void PostponeForReplay(Blocker blocker, TimeSpan maxDeferral)
    {
        _awaitsReplaysSince ??= Platform.Timestamp;
        if (Platform.ElapsedSince(_awaitsReplaysSince.Value) > maxDeferral)
            ReleaseCalls();

        ReportOnce(blocker);
    }

    private void ReportOnce(Blocker blocker)
    {
        if (_loggedBlocker is { } logged && logged.NodeId == blocker.NodeId && logged.Version == blocker.Version)
            return;

        string reason = blocker.DescribeAwaited();
        _loggedBlocker = blocker;
        _waitReason = reason;
        logger.LogInformation("Application version {Version} waits until {Reason}", OwnOffer, reason);
    }

    /// <summary>What holds the next version back, and the member and version concerned, if any.</summary>
    private readonly record struct Blocker(Cause Cause, int NodeId = 0, int? Version = null)
    {
        public string DescribeAwaited() => Cause switch
        {
            Cause.Unreachable => $"node {NodeId} answers",
            Cause.LowOffer => $"node {NodeId} offers more than {Version}",
            _ => $"node {NodeId} has replayed its log",
        };
    }
}
