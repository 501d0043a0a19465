using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Decides when the leader raises the application version (<see cref="VersionState"/>), which numbers the embedding
/// program's logic. No member may get entries that its build cannot apply, so the leader appends only a version that
/// all members with data offer. A member's offer is the newest version that its build can apply: with offers of 3, 3
/// and 2, an active version of 1 rises to 2. Used under the consensus lock.
/// </summary>
/// <remarks>
/// <code>
/// options.ApplicationVersion         this node's offer
/// options.OldestApplicationVersion   the oldest version whose code this build still has
/// ProposedIn(server)                 appended by this leader, but perhaps not committed yet
/// state.Required                     known to be committed, even from before a restart
/// state.Active                       applied; below Required while a restarted node replays its log
/// </code>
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
    // Takes the place of a member's id if the obstacle is the cluster's protocol.
    private const int NoMember = 0;

    private (long Term, int Version) _proposed;

    // What was last logged as holding the version back.
    private (int Member, int? Offer)? _loggedObstacle;
    private volatile string? _waitReason;
    private long? _awaitsReplaysSince;
    private bool _hasReleasedCalls;

    public VersionReports Reports => reports;

    /// <summary>
    /// Whether calls (reads and proposals) wait, because this node has just started with a new offer, and may be
    /// elected and raise the version. When all nodes are restarted at once, the leader's first call thus sees the new
    /// version. The wait ends once the offer is applied, or at ReleaseCalls.
    /// </summary>
    public bool DefersCalls => !_hasReleasedCalls && options.ApplicationVersion > state.Required;

    /// <summary>Whether proposals wait. They also wait while this build lacks the code of the active version.</summary>
    public bool DefersProposals => DefersCalls || LacksActiveVersion;

    /// <summary>Why a build without the code of the active version takes no proposals, or null. Thread-safe.</summary>
    public string? Obstacle => LacksActiveVersion && _waitReason is { } reason
        ? $"This build applies no version before {options.OldestApplicationVersion}, which waits until {reason}."
        : null;

    private bool LacksActiveVersion => state.Required < options.OldestApplicationVersion;

    /// <summary>Whether this build offers more than is active.</summary>
    public bool IsPending => options.ApplicationVersion > state.Active;

    /// <summary>What a joining node must offer. That includes a version that this leader has just appended.</summary>
    public int RequiredToJoin(RaftServer server) => Math.Max(state.Required, ProposedIn(server));

    /// <summary>
    /// On a leader: the version to append now; 0 if there is none. This is not a pure query: if a member holds the
    /// version back, it logs why and calls ReleaseCalls, at once or after a short wait for that member's replay.
    /// </summary>
    /// <param name="server">This node's server.</param>
    /// <param name="protocol">The version of the library's wire protocol that all members speak.</param>
    /// <param name="isNewCluster">Whether the log has no command yet, so that there is nothing to replay.</param>
    public int FindNext(RaftServer server, int protocol, bool isNewCluster = false)
    {
        Affinity.Require(ThreadRole.Consensus);
        int current = Math.Max(state.Active, ProposedIn(server));
        int common = options.ApplicationVersion;
        if (common <= current)
            return 0;

        if (protocol < NodeCodec.ApplicationVersionsVersion)
            return Postpone(NoMember, offer: null);

        foreach (Member member in server.Configuration.Members)
        {
            if (member.Id == server.NodeId || member.Role == MemberRole.Witness)
                continue;

            int? offer = offerOf(member.Id);
            if (offer is not { } offered || offered <= current)
                return Postpone(member.Id, offer);

            common = Math.Min(common, offered);
        }

        // A silent member's offer does not count: the connection to a machine without power stays open for a while.
        TimeSpan limit = server.Options.ElectionTimeout + server.Options.IdleHeartbeatInterval;
        foreach (PeerStatus peer in server.Status().Peers)
        {
            if (peer.Silence > limit && server.Configuration.Find(peer.Id) is { Role: not MemberRole.Witness })
                return Postpone(peer.Id, offer: null);
        }

        bool mayRaise = isNewCluster || HaveAllReplayed(server, common);
        return mayRaise ? common : 0;
    }

    /// <summary>
    /// Ends <see cref="DefersCalls"/> for good, because this node will not raise the version soon. On a follower,
    /// NodeUpgrades calls this as soon as a leader is known.
    /// </summary>
    public void ReleaseCalls() => _hasReleasedCalls = true;

    /// <summary>Records that the result of FindNext was appended, so that this term does not repeat it.</summary>
    public void OnProposed(RaftServer server, int version)
    {
        _proposed = (server.Term, version);
        _loggedObstacle = null;
    }

    /// <summary>The version that this node has appended as the leader of the current term; 0 if none.</summary>
    private int ProposedIn(RaftServer server) =>
        server.Role == RaftRole.Leader && server.Term == _proposed.Term ? _proposed.Version : 0;

    /// <summary>
    /// Whether all members with data have replayed their logs with a build that offers the version. An earlier release
    /// sends no report, and is not awaited. If a peer lags, this logs it, and in time releases the deferred calls.
    /// </summary>
    private bool HaveAllReplayed(RaftServer server, int version)
    {
        // Replayed is 0 until a member has replayed its log, and then the version that it offers.
        if (reports.Own.Replayed == 0)
            return false;

        foreach (Member member in server.Configuration.Members)
        {
            if (member.Id == server.NodeId || member.Role == MemberRole.Witness)
                continue;

            if (reports.Of(member.Id).Replayed >= version || reports.IsEarlierRelease(member.Id))
                continue;

            // Members that were restarted together end their replays at about the same time. Calls wait for a slower
            // member for at most an election timeout.
            _awaitsReplaysSince ??= Platform.Timestamp;
            if (Platform.ElapsedSince(_awaitsReplaysSince.Value) > server.Options.ElectionTimeout)
                ReleaseCalls();

            if (_loggedObstacle != (member.Id, version))
                LogWait(member.Id, version, $"node {member.Id} has replayed its log");

            return false;
        }

        return true;
    }

    /// <summary>Releases the deferred calls, and logs a new obstacle. Returns 0: no version to append.</summary>
    private int Postpone(int member, int? offer)
    {
        ReleaseCalls();
        if (_loggedObstacle != (member, offer))
            LogWait(member, offer, DescribeAwaited(member, offer));

        return 0;
    }

    private static string DescribeAwaited(int member, int? offer)
    {
        if (member == NoMember)
        {
            return "all members have run this release of Raft.Storage without "
                + nameof(RaftNodeOptions.AllowDowngrade);
        }

        return offer is null ? $"node {member} answers" : $"node {member} offers more than {offer}";
    }

    private void LogWait(int member, int? offer, string reason)
    {
        _loggedObstacle = (member, offer);
        _waitReason = reason;
        logger.LogInformation("Application version {Version} waits until {Reason}", options.ApplicationVersion, reason);
    }
}
