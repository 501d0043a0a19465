using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Digests;

/// <summary>
/// Whether this member's digest counts against other members. A fault in the transfer of the state gives all new
/// members the same wrong state, and they would outvote the member that has the right one. So only the member that
/// bootstrapped the cluster is "confirmed" from the start. Any other is confirmed once it has agreed with the
/// confirmed members, and requests a comparison for that purpose. Used under the consensus lock.
/// </summary>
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

        // The origin (the member that bootstrapped the cluster) also requests a comparison if members joined it under
        // an earlier release.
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

    /// <summary>Whether this member should ask the leader for a comparison now.</summary>
    public bool WantsComparison(RaftServer server)
    {
        bool isDue = _attemptsLeft > 0 && replica.Time.Milliseconds() >= _nextAttemptAt;
        if (!isDue || replica.Loop.AppliedIndex <= 0)
            return false;

        // A member with the role Voter is no voter until it has caught up. A witness has no state to compare.
        Member? self = server.Configuration.Find(server.NodeId);
        return self is { Role: MemberRole.Learner } or { Role: MemberRole.Voter, IsVoter: true };
    }

    /// <summary>Called when a comparison begins. No other is requested until it has ended or timed out.</summary>
    public void OnRequest() => _nextAttemptAt = replica.Time.Milliseconds() + StateDigests.MaxRoundMilliseconds;

    /// <summary>A comparison ends without a verdict when its leader is deposed.</summary>
    public void OnLeaderChanged() => _nextAttemptAt = long.MinValue;

    public void OnVerdict(RaftServer server, DigestVerdict verdict)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Members that differ may be repaired one at a time, each after a comparison of its own.
        bool awaitsRepair = verdict.Comparison.Outcome == ComparisonOutcome.MinorityDiffers
            && verdict.Comparison.Differing.Contains(server.NodeId) && verdict.Majority is null;
        _attemptsLeft = awaitsRepair ? MaxAttempts : Math.Max(0, _attemptsLeft - 1);
        TimeSpan pause = server.Options.ElectionTimeout + verdict.Cost;
        _nextAttemptAt = replica.Time.Milliseconds() + (long)pause.TotalMilliseconds;
    }

    /// <summary>Verifies only the first repair, so that a faulty snapshot format causes no endless reloading.</summary>
    public void OnRepaired()
    {
        _attemptsLeft = _wasRepaired || IsConfirmed ? 0 : MaxAttempts;
        _wasRepaired = true;
    }
}
