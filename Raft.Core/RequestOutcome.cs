namespace Raft.Core;

/// <summary>How a request has ended. <see cref="SimpleRaftServer.OutcomeReason"/> says why.</summary>
public enum RequestOutcome
{
    /// <summary>The request may or may not take effect, now or later. Do not report it as failed.</summary>
    Unknown,

    /// <summary>The request has taken effect and is applied, or the state may be read now.</summary>
    Succeeded,

    /// <summary>The request had no effect. Send it to <see cref="SimpleRaftServer.Leader"/>.</summary>
    NotLeader,

    /// <summary>The request had no effect, because the leader is busy, or no leader has confirmed the read.</summary>
    TryAgain,

    /// <summary>The request had no effect, and repeating it will not help until its cause is removed.</summary>
    Rejected,
}
