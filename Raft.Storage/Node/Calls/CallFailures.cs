using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Creates the exceptions of a <see cref="RaftNode{TResult}"/>'s calls, which name the likely cause.</summary>
internal sealed class CallFailures<TResult>(
    RaftNodeOptions options, NodeMember member, ClusterMembership cluster, StateMachineLoop<TResult> loop,
    Func<bool> isDisposed)
{
    /// <summary>
    /// The exception for a proposal or read that will not be retried. A local read (IsLocal) needs no majority. But
    /// after a restart it needs the earlier state, either kept in the state machine's own database (HasKeptState) or
    /// replayed from the log (HasRecovered).
    /// </summary>
    public Exception Describe(Request request) => request switch
    {
        { IsLocal: true } when !loop.HasKeptState && !member.HasRecovered =>
            Unavailable("the state was not recovered, for which a starting node needs a leader"),
        { IsLocal: true } => Unavailable("the state could not be read"),
        { IsRead: true } => Unavailable("no majority confirmed the read"),
        { MayBeApplied: true } => OutcomeUnknown("The entry"),
        { Reason: ProposeResult.NoRoom } => new RaftUnavailableException(
            "The cluster's disks are nearly full: nothing was done. Free some space; reads continue.", null),
        { Reason: ProposeResult.TooLarge } => TooLarge(request.Entry.Span),
        { Reason: ProposeResult.Overloaded } => Unavailable("the backlog of uncommitted entries did not shrink"),
        _ => Unavailable("no leader accepted the entry"),
    };

    public ArgumentException TooLarge(ReadOnlySpan<byte> payload) => new(
        $"An entry of {payload.Length} bytes is larger than MaxEntryBytes, {options.Raft.MaxEntryBytes}.",
        nameof(payload));

    public RaftUnavailableException Stopped()
    {
        Exception? cause = member.Ended.Exception?.InnerException;
        string reason = cause?.Message ?? (isDisposed() ? "it was disposed of." : "it left its cluster.");
        return RaftUnavailableException.Permanent($"This node has stopped: {reason}", cause);
    }

    public void ThrowIfDisposed()
    {
        if (isDisposed())
            throw Stopped();
    }

    /// <summary>For a call that had no effect. The reason continues a sentence such as "Within 10 s ...".</summary>
    public RaftUnavailableException Unavailable(string reason, bool isTransient = true)
    {
        if (member.Ended.IsCompleted || isDisposed())
            return Stopped();

        string message = $"Within {options.Timeout.TotalSeconds:0.###} s {reason}: nothing was done. {Diagnosis()}";
        return new RaftUnavailableException(message) { IsTransient = isTransient };
    }

    /// <summary>For a call that may still take effect. The subject, such as "The entry", begins the message.</summary>
    public RaftOutcomeUnknownException OutcomeUnknown(string subject) => new(
        $"{subject} was begun but not confirmed: it may take effect, now or later, or not. "
        + (member.Ended.IsCompleted ? Stopped().Message : Diagnosis()),
        member.Ended.Exception?.InnerException);

    /// <summary>The most likely reason why a call got no answer.</summary>
    private string Diagnosis()
    {
        if (member.Replica.Digests.IsDiverged)
            return "This node's state differs from the majority's, and is being reloaded.";
        if (cluster.WaitReason is { } obstacle)
            return $"This node is not ready: {obstacle}.";
        if (loop.Watchdog.Description is { } activity)
            return $"The state machine of this node is still {activity}.";
        return member.ApplicationUpgrades.Coordinator?.Obstacle
            ?? $"Is a majority of the members up, and reachable from {options.Address}?";
    }
}
