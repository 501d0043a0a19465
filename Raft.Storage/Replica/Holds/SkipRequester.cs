using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Holds;

/// <summary>
/// Tracks an operator's request to skip a committed entry that crashes or hangs the process, until the leader has
/// decided. <see cref="EntryHolds"/> sends it to the leader with this member's reports. Used under the consensus lock.
/// </summary>
/// <remarks>
/// At most one request is pending. The operator can also store a request in the file of a stopped member. After the
/// start, that stored request is made pending again and again until it is withdrawn.
/// </remarks>
internal sealed class SkipRequester(RaftReplica replica, ReplicaOptions options)
{
    private const int TimeoutInElectionTimeouts = 10;

    private HoldFile _file = null!;
    private PendingRequest? _pending;
    private long _repeatStoredRequestAt;

    public bool IsPending => _pending is not null;

    /// <summary>The request to send to the leader; the default value if there is none.</summary>
    public SkipRequest Undecided => _pending is { IsSkipped: false } ? _pending.Request : default;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Supplies the file with the stored request, before the member starts.</summary>
    public void Open(HoldFile file) => _file = file;

    /// <returns>The outcome, and the member that has caused a refusal, or 0.</returns>
    public Task<(SkipOutcome Outcome, int Member)> Begin(RaftServer server, long index, bool isForced) =>
        ReplacePending(server, index, isForced).Result.Task;

    public void OnHeartbeat(RaftServer server)
    {
        if (Now >= _pending?.Deadline)
            Abandon();

        if (_pending is null && _file.Requested is { } stored && server.Leader != 0 && Now >= _repeatStoredRequestAt)
        {
            PendingRequest repeated = ReplacePending(server, stored.Index, _file.IsForced);
            _repeatStoredRequestAt = repeated.Deadline;
        }
    }

    public bool Awaits(in SkipAnswer answer) => _pending?.Request.Id == answer.RequestId;

    /// <summary>
    /// If the awaited answer refuses the stored request, logs that, because no caller waits for it. A final refusal
    /// also withdraws that request.
    /// </summary>
    public void HandleRefusalOfStoredRequest(in SkipAnswer answer)
    {
        long index = _pending!.Request.Index;
        if (answer.Outcome == SkipOutcome.Skipped || _file.Requested?.Index != index)
            return;

        options.Logger.LogWarning(
            "Entry {Index} is not skipped: {Outcome} (node {Member})", index, answer.Outcome, answer.Member);
        bool maySucceedLater = answer.Outcome is SkipOutcome.MemberUnreachable or SkipOutcome.MemberTooOld;
        if (!maySucceedLater)
            WithdrawStoredRequest();
    }

    /// <summary>Only notes the success. CompleteIfSkipped reports it, after this member has acted on it.</summary>
    public void OnSkipCommitted(long skippedIndex)
    {
        if (_pending?.Request.Index == skippedIndex)
            _pending.IsSkipped = true;
    }

    public void CompleteIfSkipped()
    {
        if (_pending is { IsSkipped: true })
            Complete(SkipOutcome.Skipped, member: 0);
    }

    public void Abandon() => Complete(SkipOutcome.Unknown, member: 0);

    public void Complete(SkipOutcome outcome, int member)
    {
        _pending?.Result.SetResult((outcome, member));
        _pending = null;
    }

    public void WithdrawStoredRequest()
    {
        if (_file.Requested is null)
            return;

        _file.Requested = null;
        _file.Save();
    }

    private PendingRequest ReplacePending(RaftServer server, long index, bool isForced)
    {
        Abandon();
        long requestId = options.Random.NextInt64(1, long.MaxValue);
        long timeout = TimeoutInElectionTimeouts * (long)server.Options.ElectionTimeout.TotalMilliseconds;
        _pending = new PendingRequest(new SkipRequest(requestId, index, isForced), Now + timeout);
        return _pending;
    }

    private sealed class PendingRequest(SkipRequest request, long deadline)
    {
        public Completion<(SkipOutcome Outcome, int Member)> Result { get; } = new();

        public SkipRequest Request => request;

        public long Deadline => deadline;

        public bool IsSkipped { get; set; }
    }
}
