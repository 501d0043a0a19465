using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>The result of one attempt to run a read.</summary>
internal enum ReadOutcome
{
    Answered,

    /// <summary>The request holds an error, which the caller sends.</summary>
    Refused,

    /// <summary>The caller runs the read again at once.</summary>
    RunAgain,

    /// <summary>The read waits for a log entry, the dedicated apply thread or another shard group.</summary>
    Waiting,
}

/// <summary>Runs each read once its read index is confirmed and applied. Apply thread only.</summary>
/// <remarks>
/// A read must not change the state, so in two cases it waits for a log entry and then runs again. First, a key may
/// have expired by the leader's clock but not yet by cluster time, the timestamp of the last applied entry. The read
/// then waits for a tick, an entry that only advances cluster time. Second, the read may have a result to cache (the
/// estimate of PFCOUNT, the script of EVAL_RO). A leader then proposes the read as an entry ("write-back"). The second
/// attempt (marked by UsesClusterTime) judges expiry by cluster time alone, and so do the reads that shared its wait.
/// </remarks>
internal sealed class ReadRunner(ServerApplyLoop loop, CommandRunner runner, CommandMeter meter, Responder responder,
    IGroupView group, ReadRetries retries, IRequestSubmitter submitter, UserDirectory users)
{
    private static readonly Refusal Loading = Refusal.Loading.With("Redis is loading the dataset in memory");

    private readonly CommandContext _context = runner.Context;
    private readonly AsOfReader _asOf = new(runner);

    // Consecutive reads of one client form a batch. They share one key prefetch and one reading of the leader's clock,
    // which is valid for all of them, because they all arrived before it was taken.
    private long _lastInBatch; // a request number
    private long _leaderTime;
    private bool _isLeader;

    /// <summary>
    /// Runs a client's oldest request, a read. <paramref name="isInline"/> means that a network thread is doing the
    /// apply work, and must not run anything slow.
    /// </summary>
    public ReadOutcome Run(RequestQueue queue, ClientRequest read, bool isInline)
    {
        Affinity.Require(ThreadRole.Apply);
        if (loop.IsStateIncomplete)
        {
            // A snapshot must replace the data first. INFO commandstats omits this error.
            read.ResolveUncounted(Loading);
            return ReadOutcome.Refused;
        }

        if (read.Number > _lastInBatch)
            BeginBatch(queue, read.Number);

        responder.BeginReply(queue);
        runner.Prepare(read.Payload, read.Command, read.Arguments, out PreparedRequest prepared);
        bool isInPast = AsOfReader.IsInPast(prepared);
        if (isInline && (!prepared.IsQuick || isInPast))
            return DeferToDedicatedThread(queue);

        if (isInPast)
            return RunInPast(queue, read, prepared);

        if (runner.IsWritingFunction(prepared) && CanConvertToWrite(queue))
            return ConvertToWrite(queue, read);

        // A node-local command, such as CLIENT KILL, may have side effects, so its transaction must not run twice.
        bool runsOnce = read.OriginalCommands is not null;
        if (NeedsTickFirst(read, runsOnce) && retries.TryWaitForTick(queue, read, _isLeader))
            return ReadOutcome.Waiting;

        // A reply that grows beyond this length is discarded, which sets ExceedsInlineLimit.
        _context.Reply.InlineLimit = isInline ? Responder.MaxInlineReply : int.MaxValue;
        if (IsAbortedByWatch(read, loop.ClusterTime))
            WriteAbortedExec();
        else if (!TryExecute(queue, read, prepared, isByClusterTime: read.UsesClusterTime || runsOnce))
            return ScheduleRetry(queue, read);
        else if (responder.TryRedirect(queue, read.Payload))
            return ReadOutcome.Waiting; // its key belongs to another shard group, which answers it

        if (!prepared.AsOf.IsEmpty)
            _asOf.AddPosition(PositionAt(loop.ClusterTime));

        responder.EndReply(queue, read);
        return ReadOutcome.Answered;
    }

    /// <summary>
    /// Answers a read that cannot wait, because a later write of its client is about to be applied. Expiry is judged at
    /// the given time, which is that of the write's entry.
    /// </summary>
    public void AnswerAsOf(long time, RequestQueue queue, ClientRequest read)
    {
        Affinity.Require(ThreadRole.Apply);
        read.Assert(!loop.IsStateIncomplete, "a read sees one complete state");
        if (read.State != RequestState.Ready)
            read.MarkReady();

        responder.BeginReply(queue);
        runner.Prepare(read.Payload, read.Command, read.Arguments, out PreparedRequest prepared);
        if (AsOfReader.IsInPast(prepared))
        {
            _asOf.Read(prepared, loop.LastApplied.Position, PositionAt(time), queue, read.Watches, UserOf(queue));
        }
        else if (IsAbortedByWatch(read, time))
        {
            WriteAbortedExec();
        }
        else
        {
            runner.Read(prepared, loop.LastApplied.Position, clusterTime: time, now: time,
                isByClusterTime: true, queue);
            if (!prepared.AsOf.IsEmpty)
                _asOf.AddPosition(PositionAt(time));
        }

        responder.EndReply(queue, read);
    }

    /// <summary>Makes the next read begin a new batch, with a new timestamp.</summary>
    public void EndBatch() => _lastInBatch = 0;

    private ProxyPosition PositionAt(long time) => new(group.Self.ClusterHash, loop.AppliedIndex, time);

    private PastUser UserOf(RequestQueue queue) =>
        new(queue.Client.UserName, users.RightsSince(queue.Client.UserName, group));

    private ReadOutcome RunInPast(RequestQueue queue, ClientRequest read, in PreparedRequest prepared)
    {
        _context.State.Slots?.BeginRequest(); // the read may end before it asks for its slot
        ProxyPosition present = PositionAt(loop.ClusterTime);
        _asOf.Read(prepared, loop.LastApplied.Position, present, queue, read.Watches, UserOf(queue));
        if (responder.TryRedirect(queue, read.Payload))
            return ReadOutcome.Waiting;

        responder.EndReply(queue, read);
        return ReadOutcome.Answered;
    }

    private void BeginBatch(RequestQueue queue, long first)
    {
        // LastPublished is the newest request that the network thread has handed to the apply thread.
        long limit = Math.Min(queue.LastPublished, first + Prefetch.MaxKeys - 1);
        long last = first;
        while (last < limit && queue[last + 1].Kind == RequestKind.Read)
            last++;

        if (KeyPrefetcher.IsWorthwhile((int)(last - first + 1)))
        {
            for (long number = first; number <= last; number++)
                runner.Prefetcher.Note(queue[number].Payload.Span, default);

            runner.Prefetcher.Fetch();
        }

        _lastInBatch = last;
        _leaderTime = group.ReadTime();
        _isLeader = group.State.Role == RaftRole.Leader;
    }

    /// <summary>Runs the command. Returns false if its reply was discarded, so that it must run again.</summary>
    private bool TryExecute(RequestQueue queue, ClientRequest read, in PreparedRequest prepared, bool isByClusterTime)
    {
        // If the next request is a confirmed read of this batch, the command statistics can time the two together.
        bool isFollowedByRead = read.Number < _lastInBatch && read.Number < queue.ConfirmedThrough;
        meter.NextCommand = isFollowedByRead ? queue[read.Number + 1].Command : null;
        bool hasReply = runner.Read(prepared, loop.LastApplied.Position, loop.ClusterTime, _leaderTime,
            isByClusterTime, queue, skipsWriteBack: !_isLeader);
        meter.NextCommand = null;
        return hasReply;
    }

    private ReadOutcome ScheduleRetry(RequestQueue queue, ClientRequest read)
    {
        if (_context.Reply.ExceedsInlineLimit)
            return DeferToDedicatedThread(queue);

        bool isWaiting = _context.Request.NeedsWriteBack
            ? retries.TryWaitForWriteBack(queue, read)
            : retries.TryWaitForTick(queue, read, _isLeader);
        return isWaiting ? ReadOutcome.Waiting : ReadOutcome.RunAgain;
    }

    private ReadOutcome DeferToDedicatedThread(RequestQueue queue)
    {
        responder.LeftForDedicatedThread = queue;
        return ReadOutcome.Waiting;
    }

    /// <summary>Whether the read is an EXEC whose watched keys have changed or expired.</summary>
    private static bool IsAbortedByWatch(ClientRequest read, long now) =>
        read.Watches is { } watches && (watches.AbortsExec || watches.EarliestExpiry < now);

    private void WriteAbortedExec()
    {
        _context.Reply.Clear(); // decoding the request may have written an error
        _context.Reply.NullArray();
    }

    /// <summary>
    /// Whether a transaction must wait for a tick before it starts. It must if a watched key has expired by the
    /// leader's clock. A transaction that cannot run twice must also wait if any key has expired.
    /// </summary>
    private bool NeedsTickFirst(ClientRequest read, bool runsOnce)
    {
        if (read.UsesClusterTime)
            return false;

        bool hasExpiredKey = read.Watches?.EarliestExpiry < _leaderTime
            || (runsOnce && _context.Databases.EarliestExpiry < _leaderTime);
        return hasExpiredKey && loop.ClusterTime < _leaderTime;
    }

    /// <summary>False if a write of this client already waits for its entry.</summary>
    private static bool CanConvertToWrite(RequestQueue queue) => !queue.HasProposal;

    /// <summary>
    /// Proposes an FCALL that was classified as a read, but whose function has since been replaced by one that may
    /// write. The client's requests stay in order, because its later writes are held back during such an FCALL.
    /// </summary>
    private ReadOutcome ConvertToWrite(RequestQueue queue, ClientRequest read)
    {
        if (group.RefusalFor(Need.LeaderOrForwarding) is { } refusal)
            read.Resolve(refusal);
        else
            ProposeAsWrite(queue, read);

        return read.State == RequestState.Resolved ? ReadOutcome.Refused : ReadOutcome.Waiting;
    }

    private void ProposeAsWrite(RequestQueue queue, ClientRequest read)
    {
        ReadOnlySpan<byte> request = read.Payload.Span;
        RequestHeaders headers = RequestHeaders.Take(ref request);
        read.MarkProposed();

        // The policy says what the client gets if the node cannot commit. The FCALL now counts as a script that writes,
        // unless it has no Command, as when another node has relayed it.
        read.Classify(read.Command is null ? OutagePolicy.Plain : OutagePolicy.Pop);
        headers.IsResp3 = queue.IsResp3Pop(read);
        submitter.ProposeAgain(queue, headers.Wrap(request));
    }
}
