using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Digests;

/// <summary>
/// Decides whether this member's digest has a vote when the leader compares all members' digests. A fault in the
/// transfer of the state gives all new members the same wrong state, and they would outvote the member that has the
/// right one. So only confirmed members count. Used under the consensus lock.
/// </summary>
/// <remarks>
/// The origin, the member that bootstrapped the cluster, is confirmed from the start. Any other member is confirmed
/// once its digest matches that of the confirmed members, which lasts across restarts.
/// </remarks>
internal sealed class StateConfirmation(RaftReplica replica, ILogger logger)
{
    /// <summary>The empty file in the data directory of a confirmed member.</summary>
    public const string FileName = "raft.confirmed";

    // A member may miss a comparison while it catches up. The limit is for state machines that never have a digest.
    private const int MaxAttempts = 3;

    private int _attemptsLeft;
    private long _nextAttemptAt = long.MinValue;
    private bool _wasRepaired;

    public bool IsConfirmed { get; private set; }

    private DataDirectory Directory => replica.Files!.Directory;

    public void Start(RaftServer server, bool isOrigin)
    {
        IsConfirmed = Directory.Disk.Exists(Directory.PathOf(FileName));

        // An origin that has peers but no marker file may have gained them under a release without confirmation. It
        // requests a comparison too.
        bool isSettled = IsConfirmed || (isOrigin && server.Configuration.Members.Count <= 1);
        if (isOrigin)
            Confirm();

        _attemptsLeft = isSettled ? 0 : MaxAttempts;
    }

    public void Confirm()
    {
        Affinity.Require(ThreadRole.Consensus);
        _attemptsLeft = 0;
        if (IsConfirmed)
            return;

        IsConfirmed = true;
        try
        {
            Directory.CreateMarker(FileName);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("The state will be compared again at the next start: {Reason}", exception.Message);
        }
    }

    public bool WantsComparison(RaftServer server)
    {
        bool isDue = _attemptsLeft > 0 && replica.Time.Milliseconds() >= _nextAttemptAt;
        if (!isDue || replica.Loop.AppliedIndex <= 0)
            return false;

        // Role is what a member is meant to be, and IsVoter whether it votes yet. A future voter is still catching up,
        // and waits. A witness has no state to compare.
        Member? self = server.Configuration.Find(server.NodeId);
        return self is { Role: MemberRole.Learner } or { Role: MemberRole.Voter, IsVoter: true };
    }

    /// <summary>Called when a comparison begins. No other is requested until it has ended or timed out.</summary>
    public void OnRequest() => _nextAttemptAt = replica.Time.Milliseconds() + StateDigests.MaxRoundMilliseconds;

    /// <summary>A comparison ends without a verdict when its leader is deposed.</summary>
    public void OnLeaderChanged() => _nextAttemptAt = long.MinValue;

    /// <summary>Called with the leader's result of a comparison. It normally uses up one attempt.</summary>
    public void OnVerdict(RaftServer server, DigestVerdict verdict, bool isAdvisory)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Sometimes the leader repairs only one member per comparison, and withholds the majority's digest from the
        // others that differ. They must keep requesting comparisons until they are repaired.
        bool awaitsRepair = !isAdvisory && verdict.Comparison.Outcome == ComparisonOutcome.MinorityDiffers
            && verdict.Comparison.Differing.Contains(server.NodeId) && verdict.Majority is null;
        _attemptsLeft = awaitsRepair ? MaxAttempts : Math.Max(0, _attemptsLeft - 1);

        TimeSpan pause = server.Options.ElectionTimeout + verdict.Cost;
        _nextAttemptAt = replica.Time.Milliseconds() + (long)pause.TotalMilliseconds;
    }

    /// <summary>
    /// Lets an unconfirmed member try again, but only after its first repair. A faulty snapshot format would otherwise
    /// make it reload for ever.
    /// </summary>
    public void OnRepaired()
    {
        _attemptsLeft = _wasRepaired || IsConfirmed ? 0 : MaxAttempts;
        _wasRepaired = true;
    }
}
