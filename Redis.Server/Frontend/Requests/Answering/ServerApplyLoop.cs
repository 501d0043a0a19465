using Raft.Core;
using Raft.Storage;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The server's apply loop. It executes committed entries, and passes the outcomes of proposals and reads to
/// <see cref="Responder"/>, which writes the replies. Work items run one at a time and in order, either inline on a
/// network thread or on a dedicated thread; whichever runs the loop is called the apply thread.
/// </summary>
internal sealed class ServerApplyLoop : ApplyLoop<Work>
{
    // The base class limits the entries that a network thread applies in one batch. This limits their requests.
    private const int MaxInlineRequests = 1024;

    private readonly IRequestSubmitter _submitter;
    private readonly CommandRunner _runner;
    private readonly CommandContext _context;
    private readonly CommandMeter _meter;
    private readonly PopReplies _pops;
    private long _nextDue = long.MaxValue;
    private int _isDefragmentQueued;
    private int _requestsInBatch;
    private long _allocatedBeforeBatch;

    // The number and byte offset of the next request within the entry that is being applied; zero between entries.
    // If that request is too slow to run inline, the dedicated thread continues there, before any other work.
    private (int Ordinal, int Offset) _nextRequest;

    public ServerApplyLoop(IGroupView group, IProposer proposer, IReadBarrier readBarrier, IRequestSubmitter submitter,
        IAnswerLog answerLog, CommandRunner runner, CommandMeter meter, UserDirectory users,
        ServerOptions options)
        : base("application", ApplyThreading.Inline)
    {
        _submitter = submitter;
        _runner = runner;
        _context = runner.Context;
        _meter = meter;
        Faults = options.Raft.Failures.FailKeys is { Length: > 0 } prefix ? new InjectedFaults(prefix) : null;
        Responder = new Responder(this, runner, meter, group, proposer, submitter, users);
        Blocked = new BlockedRequests(this, _context, Responder, users, group, proposer, readBarrier, submitter,
            options.Raft);
        _pops = PopReplies.Of(_context);
        MissedWrites = new MissedWrites(this, _pops);
        ScriptAnswers = new ScriptAnswers(Scripts.Of(_context).Monitor, group, answerLog, options.Raft);
        ScriptAnswers.Waiting += _pops.OnScriptWaits;
        Scripts.Of(_context).Monitor.Host =
            new ScriptHost(this, runner, Responder, ScriptAnswers, meter, group, options.Data);
        Observers.CallMeter = meter;
    }

    private enum RequestOutcome
    {
        /// <summary>It has run, and its reply is written.</summary>
        Applied,

        /// <summary>It has run, and waits in the replicated state.</summary>
        Blocked,

        /// <summary>It has not run, because it is too slow for a network thread.</summary>
        NeedsDedicatedThread,

        /// <summary>It is a script that was abandoned halfway.</summary>
        Abandoned,
    }

    public Responder Responder { get; }

    public MissedWrites MissedWrites { get; }

    public LocalObservers Observers => _runner.Observers;

    /// <summary>Raised on the apply thread.</summary>
    public event Action<ClusterConfiguration>? ConfigurationApplied;

    /// <summary>Raised on the apply thread after a batch with entries.</summary>
    public event Action? EntriesApplied;

    /// <summary>Null if the server has no sharding module.</summary>
    public IReplyRouter? Router { get; set; }

    /// <summary>The blocked commands of this node's clients. Apply thread only.</summary>
    public BlockedRequests Blocked { get; }

    /// <summary>The leader's decisions for a running script, such as whether it may continue.</summary>
    public ScriptAnswers ScriptAnswers { get; }

    /// <summary>Makes requests for certain keys fail on purpose; null unless raft.fail-keys is set.</summary>
    public InjectedFaults? Faults { get; }

    /// <summary>raft.log-delay-apply: a sleep before each entry. Thread-safe.</summary>
    public TimeSpan ApplyDelay { get; set; }

    /// <summary>
    /// Whether applying may have to wait for a snapshot, so that it must not run on a network thread. Apply thread
    /// only.
    /// </summary>
    public bool IsSlowed { get; set; }

    /// <summary>The bytes that all batches with entries have allocated. Apply thread only.</summary>
    public long AllocatedBytes { get; private set; }

    /// <summary>
    /// For INFO: how many entries since the last snapshot began only completed blocked clients' pops, or reported
    /// numbers of subscribers. Apply thread only.
    /// </summary>
    public long BookkeepingEntries => _runner.BookkeepingEntries;

    /// <summary>
    /// For INFO: the requests applied since the last snapshot began, beyond one for each entry. Apply thread only.
    /// </summary>
    public long JoinedRequests { get; private set; }

    /// <summary>Whether only some requests of an entry have been applied. No other work runs meanwhile.</summary>
    public bool IsWithinEntry => _nextRequest.Ordinal > 0;

    /// <summary>
    /// Whether reads must not run, because a snapshot is replacing the state or has yet to. DiscardsEntries means that
    /// this node has run a request that the group then skipped. Apply thread only.
    /// </summary>
    public bool IsStateIncomplete => IsInstallingSnapshot || IsDiverged || DiscardsEntries || HasAbandonedScript;

    /// <summary>Whether an operator has skipped the request that is being applied. Thread-safe.</summary>
    public bool IsRunningRequestSkipped { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>
    /// The cluster time at which the next key expires or blocked command times out; long.MaxValue if there is none.
    /// Thread-safe.
    /// </summary>
    public long NextDueTime => Volatile.Read(ref _nextDue);

    /// <summary>The number of blocked commands of all nodes. Thread-safe.</summary>
    public int WaiterCount => _context.Databases.Blocked.Count + _context.Databases.Blocked.Reservations.Count;

    /// <summary>Whether a script has stopped halfway. The state is then "stale" until a snapshot replaces it.</summary>
    private bool HasAbandonedScript => ScriptAnswers.IsStale;

    /// <summary>Queues work, which runs after the next <see cref="ApplyLoop.Signal"/>.</summary>
    public void Add(in Work work)
    {
        if (work.Kind == WorkKind.Apply)
        {
            PayloadBlock.Retain(work.Entry.Payload); // the log may release it before it is applied

            // A paused script blocks the loop, so an answer must reach it without waiting in the queue.
            ScriptAnswers.OnCommitted(work.Entry);
        }

        Enqueue(work);
    }

    public override void Enqueue(Action action) => Enqueue(Work.Run(action));

    /// <summary>
    /// Finishes a request whose handler deferred its reply: runs <paramref name="write"/> on the apply thread.
    /// </summary>
    public void Complete(RequestQueue queue, Action<RespWriter> write) => Post(() => Responder.Complete(queue, write));

    /// <summary>
    /// Runs an action once the replies of the current work item have been sent. The action is posted twice, so that it
    /// also runs after any replies that the current item posts later.
    /// </summary>
    public void AfterReplies(Action action) => Post(() => Post(() =>
    {
        Responder.Flush();
        action();
    }));

    /// <summary>If deletions have fragmented the keyspace's memory, queues one small step of defragmentation.</summary>
    public void GiveBackMemory()
    {
        // While keys expire, the clock ticks faster than a step runs. Steps must not pile up ahead of the requests.
        if (!_context.Databases.IsFragmented || Interlocked.Exchange(ref _isDefragmentQueued, 1) != 0)
            return;

        Post(() =>
        {
            _context.Databases.Defragment();
            Volatile.Write(ref _isDefragmentQueued, 0);
        });
    }

    /// <summary>Runs a data command on this node only, bypassing the log. Apply thread only.</summary>
    public void RunLocally(Command command, CommandArgs args, int database)
    {
        Affinity.Require(ThreadRole.Apply);
        _runner.RunLocally(command, args, database, LastApplied.Position, ClusterTime);
    }

    /// <summary>Stops watching a client's keys. Apply thread only.</summary>
    public void Unwatch(WatchSet watches)
    {
        Affinity.Require(ThreadRole.Apply);
        _context.Databases.Unwatch(watches);
    }

    /// <summary>Called on the apply thread when a snapshot of the present state begins.</summary>
    public void OnSnapshotCaptured()
    {
        Affinity.Require(ThreadRole.Apply);
        _runner.BookkeepingEntries = JoinedRequests = 0;
    }

    /// <summary>
    /// Called when a snapshot has replaced the state, either on the apply thread or before the loop runs its first work
    /// item.
    /// </summary>
    public void OnSnapshotInstalled(RaftSnapshot snapshot)
    {
        Observers.Channels.DisconnectAll(); // subscribers may have missed messages that the snapshot covers
        _runner.BookkeepingEntries = JoinedRequests = 0;
        ScriptAnswers.Resume(isStateComplete: true); // clears HasAbandonedScript
        _context.Observe(snapshot.Configuration); // tells the engine the members and voters
        MissedWrites.OnSnapshotInstalled();
    }

    /// <summary>
    /// Called when a received snapshot was rejected. If a script was abandoned for it, the state stays incomplete, with
    /// only part of the script's writes, so Resume throws. Apply thread only.
    /// </summary>
    public void OnSnapshotRejected() => ScriptAnswers.Resume(isStateComplete: !HasAbandonedScript);

    protected override void Dispose(bool disposing)
    {
        ScriptAnswers.Abandon(isStopping: true);
        base.Dispose(disposing);
    }

    protected override void OnBatchStarting(bool isInline)
    {
        // Pausing the meter keeps the time spent between commands out of the command statistics.
        _meter.Pause();
        _requestsInBatch = 0;
        _allocatedBeforeBatch = GC.GetAllocatedBytesForCurrentThread();

        // If the previous batch ended at a request that was too slow to run inline, serve that client first.
        if (Responder.LeftForDedicatedThread is { } queue)
        {
            Responder.LeftForDedicatedThread = null;
            Responder.Advance(queue, isInline);
        }
    }

    // Loads the next items' keys into the processor's cache, and returns the number of items covered. It takes the
    // first item, and further ones up to a total of MaxKeys requests.
    private protected override int Prefetch(ReadOnlySpan<Work> upcoming)
    {
        int count = 0;
        int requests = 0;
        for (; count < upcoming.Length; count++)
        {
            requests += upcoming[count].CountRequests();
            if (count > 0 && requests > Engine.Values.Prefetch.MaxKeys)
                break;
        }

        if (!KeyPrefetcher.IsWorthwhile(requests))
            return count;

        foreach (ref readonly Work work in upcoming[..count])
        {
            if (work.Kind == WorkKind.Apply && work.Entry.Type == EntryType.Application)
                _runner.Prefetcher.NoteEntry(work.Entry.Payload.Span, work.Entry.Id.Position);
            else if (work.Kind == WorkKind.ConfirmReads && work.Queue!.Head is { State: RequestState.Confirming } read)
                _runner.Prefetcher.Note(read.Payload.Span, default);
        }

        _runner.Prefetcher.Fetch();
        return count;
    }

    protected override WorkResult Execute(in Work work, bool isInline)
    {
        MeasureEntries(work.Kind == WorkKind.Apply); // the time spent on entries helps to schedule snapshots
        switch (work.Kind)
        {
            case WorkKind.Apply:
                if (!TryApply(work, isInline))
                    return WorkResult.NeedsDedicatedThread;

                break;
            case WorkKind.ConfirmReads:
                // A batch that has requested another read index may be confirmed after a later one.
                work.Queue!.ConfirmedThrough = Math.Max(work.Queue.ConfirmedThrough, work.Number);
                break;
            case WorkKind.FailWrite:
                work.Queue!.ResolveLostWrite(work.Number, work.Reply);
                break;
            case WorkKind.Resolve:
                work.Queue!.Resolve(work.Number, work.Reply);
                break;
        }

        // Answer the client's requests in order, until one has to wait.
        if (work.Queue is { } queue)
            Responder.Advance(queue, isInline);

        if (work.Action is { } action)
        {
            action();
            _meter.Pause();
        }

        return Responder.LeftForDedicatedThread is null ? WorkResult.Done : WorkResult.EndBatch;
    }

    protected override void OnBatchCompleted(bool hasApplied)
    {
        Responder.EndBatch();
        if (hasApplied)
        {
            Volatile.Write(ref _nextDue, _runner.NextDueTime);
            AllocatedBytes += GC.GetAllocatedBytesForCurrentThread() - _allocatedBeforeBatch;
            EntriesApplied?.Invoke();
        }
    }

    /// <summary>
    /// Applies an entry. Returns false if the loop runs inline on a network thread, and the entry or the rest of its
    /// requests is too slow for that thread.
    /// </summary>
    private bool TryApply(in Work work, bool isInline)
    {
        Affinity.Require(ThreadRole.Apply);
        if (HasAbandonedScript || DiscardsEntries)
        {
            Discard(work);
            return true;
        }

        if (ApplyDelay > TimeSpan.Zero)
        {
            if (isInline)
                return false;

            Platform.Sleep((int)Math.Ceiling(ApplyDelay.TotalMilliseconds));
            _meter.Pause();
        }

        if (isInline && (_requestsInBatch >= MaxInlineRequests || IsSlowed))
            return false;

        RecordProposalId(work);
        if (work.Entry.Type == EntryType.Application)
            return TryApplyApplicationEntry(work, isInline);

        Responder.BeginReply(null); // there is no client, so any reply is discarded
        ApplyRaftEntry(work.Entry);
        SetApplied(work.Entry.Id, work.Entry.Time);
        PayloadBlock.Release(work.Entry.Payload);
        return true;
    }

    private void RecordProposalId(in Work work)
    {
        // If the command blocks, its waiter records this session.
        _context.State.Waiting.SessionId = work.Proposal.Session;

        // Snapshots record each session's latest proposal, so that a resent one is not applied twice.
        AppliedProposalsPart.Of(_context).Add(work.Proposal.Session, work.Proposal.Sequence);
    }

    /// <summary>
    /// Applies an application entry, and returns false as TryApply does. An entry that needs a newer release stops the
    /// node. CancelCommand keeps that from counting as a crash, because after repeated crashes in one entry, a node
    /// waits for an operator.
    /// </summary>
    private bool TryApplyApplicationEntry(in Work work, bool isInline)
    {
        NewerEntries.Check(work.Entry.Index, work.Entry.Payload.Span); // even if it is skipped
        try
        {
            return TryApplyRequests(work, isInline);
        }
        catch (UnknownEntryException unknown)
        {
            CancelCommand();
            throw NewerEntries.Refusal(work.Entry.Index, unknown.Message);
        }
    }

    /// <summary>Applies and answers each request of an entry as if it had an entry of its own.</summary>
    private bool TryApplyRequests(in Work work, bool isInline)
    {
        RequestQueue? queue = work.Queue;
        ReadOnlySpan<byte> payload = work.Entry.Payload.Span;
        do
        {
            // Narrow the entry to its next request. This moves the offset past that request.
            (int ordinal, int offset) = _nextRequest;
            LogEntry entry =
                work.Entry with { Payload = work.Entry.Payload[PipelinePayload.Next(payload, ref offset)] };

            // The queue is set if a client of this node sent the write. AdvanceTo answers that client's earlier
            // requests.
            ClientRequest? request =
                queue is null ? null : Responder.AdvanceTo(queue, work.Number + ordinal, entry.Time);
            Responder.BeginReply(queue);
            RequestOutcome outcome = ApplyRequest(work, entry, request, ordinal, isInline);
            if (outcome == RequestOutcome.NeedsDedicatedThread)
                return false;
            if (outcome == RequestOutcome.Abandoned)
            {
                Discard(work);
                return true;
            }

            _requestsInBatch++;
            bool isLastRequest = offset >= payload.Length;
            _nextRequest = isLastRequest ? default : (ordinal + 1, offset);
            RecordProgress(entry, isLastRequest);
            if (request is not null && outcome == RequestOutcome.Applied)
                AnswerWrite(queue!, request, entry);
        }
        while (IsWithinEntry);

        PayloadBlock.Release(work.Entry.Payload);
        return true;
    }

    /// <summary>
    /// Runs one request in the engine. From BeginCommand to EndCommand or CancelCommand, the base class attributes a
    /// crash to this request, so that an operator can skip it.
    /// </summary>
    /// <remarks>
    /// ConfirmCommand returns normally after a skip, and undoes nothing. If the command had already run, a later work
    /// item sets DiscardsEntries, and the node reloads its state.
    /// </remarks>
    private RequestOutcome ApplyRequest(
        in Work work, in LogEntry entry, ClientRequest? request, int ordinal, bool isInline)
    {
        bool isSkipped = !BeginCommand(entry.Index, ordinal);
        PreparedRequest prepared;
        if (isSkipped)
        {
            ScriptAnswers.OnSkipped(entry.Index, ordinal); // later scripts must not take this request's answers
            _runner.PrepareSkipped(entry.Payload, out prepared);
        }
        else
        {
            // For a client of this node, reuse the command and arguments that were parsed on arrival.
            _runner.Prepare(
                entry.Payload, request?.Command, request is null ? default : request.Arguments, out prepared);
        }

        bool injectsFault = !isSkipped && Faults is not null && Faults.Concerns(entry.Payload.Span);
        if (isInline && (!prepared.IsQuick || injectsFault))
        {
            CancelCommand();
            return RequestOutcome.NeedsDedicatedThread;
        }

        RunCommand(work, entry, prepared, ordinal);
        if (injectsFault)
            Faults!.Raise(entry.Payload.Span);

        ConfirmCommand(entry.Index, ordinal);
        bool hasBlocked = _context.State.Waiting.IsWaiting;
        if (hasBlocked)
            RegisterWaiter(work, request, entry);

        _runner.EndApply();
        ScriptAnswers.OnApplied(entry);
        if (HasAbandonedScript)
        {
            CancelCommand();
            return RequestOutcome.Abandoned;
        }

        EndCommand();
        return hasBlocked ? RequestOutcome.Blocked : RequestOutcome.Applied;
    }

    /// <summary>Runs the command. The reply to another node's pop is captured, in case that node misses it.</summary>
    private void RunCommand(in Work work, in LogEntry entry, in PreparedRequest prepared, int ordinal)
    {
        bool capturesReply = work.Queue is null && _pops.TryBeginReply(entry.Payload.Span, prepared, MayBeMissed(work));
        _runner.BeginApply(prepared, entry.Id.Position, entry.Time, work.Queue, ordinal);

        // MayBeMissed is evaluated again, because answers may have arrived while a script ran. An undecided EXEC has
        // not run (see TryProposeExecAgain), so it has no reply to keep.
        if (capturesReply)
            _pops.EndReply(work.Proposal, entry.Id.Position, ordinal, MayBeMissed(work) && !_runner.IsUndecided);
    }

    /// <summary>
    /// The applied index advances only with an entry's last request, because WATCH relies on having seen all changes up
    /// to it. A client may get an earlier reply before that, but its next read is queued after this entry.
    /// </summary>
    private void RecordProgress(in LogEntry entry, bool isLastRequest)
    {
        if (isLastRequest)
        {
            SetApplied(entry.Id, entry.Time);
        }
        else
        {
            JoinedRequests++;
            ReportProgress(); // so that the loop does not count as stalled
        }
    }

    /// <summary>
    /// Connects a command that has blocked with its client. This must precede EndApply, which may already serve the
    /// command. For example, a key that expires in this entry wakes an XREAD on the stream of key changes.
    /// </summary>
    private void RegisterWaiter(in Work work, ClientRequest? request, in LogEntry entry)
    {
        if (request is null)
            Blocked.Reconciler.OnWaiterWithoutClient(work.Proposal.Session); // it is at another node, or gone
        else
            Blocked.Add(entry.Id.Position, work.Queue!, request, entry.Payload);
    }

    /// <summary>
    /// Whether the node that proposed the entry may receive it inside a snapshot, and so never compute its replies.
    /// That can happen even to a leader that has committed the entry, if it is deposed while a script waits for an
    /// answer that comes later in the log.
    /// </summary>
    private bool MayBeMissed(in Work work) => work.MayBeMissed || ScriptAnswers.HasUnapplied;

    /// <summary>Applies an entry of Raft itself: a new leader's no-op, or a configuration change.</summary>
    private void ApplyRaftEntry(in LogEntry entry)
    {
        // Observe applies the entry in the engine. An operator's skip omits just that, because Raft has acted on the
        // entry already. Like EndApply, Observe may serve blocked commands, and so must follow ConfirmCommand.
        bool isSkipped = !BeginCommand(entry.Index, ordinal: 0);
        ConfirmCommand(entry.Index, ordinal: 0);
        if (!isSkipped)
            _runner.Observe(entry);

        EndCommand();
        if (entry.Type == EntryType.Configuration)
        {
            ClusterConfiguration members = ClusterConfiguration.Decode(entry.Payload.Span);
            _context.ApplyConfiguration(members);
            ConfigurationApplied?.Invoke(members);
        }
    }

    /// <summary>
    /// Sends the reply to the write that was just applied, unless the write is proposed again or is redirected,
    /// or its reply must be delayed.
    /// </summary>
    private void AnswerWrite(RequestQueue queue, ClientRequest write, in LogEntry entry)
    {
        if (_runner.IsUndecided)
        {
            if (TryProposeExecAgain(queue, write, entry))
                return;

            _context.Reply.NullArray(); // the reply of an aborted EXEC
        }
        else if (TryLeaveToSharding(queue, entry))
        {
            return;
        }

        // A write that gives the default user a password is answered after a short delay, so that all nodes require the
        // password from connections that are opened after the reply.
        if (!Responder.TryDelayNewPassword(queue, write, entry.Time))
            Responder.EndReply(queue, write);
    }

    /// <summary>
    /// Handles an "undecided" EXEC, which did not run because only this node had tracked its watched keys. All nodes
    /// track them from this entry on, and so can decide a second attempt. Returns false if a key has already changed.
    /// </summary>
    private bool TryProposeExecAgain(RequestQueue queue, ClientRequest exec, in LogEntry entry)
    {
        exec.Assert(exec.Watches is not null, "only a transaction with watched keys is undecided");
        if (exec.Watches!.AbortsExec)
            return false;

        queue.Blocking.ForgetProposed(exec.Number); // this entry no longer stands for the request
        _submitter.ProposeAgain(queue, WatchedPayload.NextAttempt(entry.Payload.Span, entry.Index));
        return true;
    }

    /// <summary>
    /// Redirects a write that belongs to another shard group, or holds its reply until all groups have its change.
    /// </summary>
    private bool TryLeaveToSharding(RequestQueue queue, in LogEntry entry) => _context.State.Slots is not null
        && (Responder.TryRedirect(queue, entry.Payload) || Router?.TryHoldReply(queue, _context.Reply) == true);

    /// <summary>Drops an entry, because a snapshot that includes the entry is about to replace the state.</summary>
    private void Discard(in Work work)
    {
        if (work.Queue is { } queue)
            MissedWrites.OnEntryDiscarded(work, queue, firstUnapplied: _nextRequest.Ordinal);

        _nextRequest = default;
        PayloadBlock.Release(work.Entry.Payload);
    }
}
