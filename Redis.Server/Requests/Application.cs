using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server;

/// <summary>
/// Runs committed entries and confirmed reads, one at a time and in order. Nothing else touches the keyspace or writes
/// replies.
/// </summary>
internal sealed class Application : ApplyLoop<Work>, IApplyLoop, IScriptHost
{
    private readonly IApplicationHost _host;
    private readonly CommandRunner _runner;
    private readonly RespWriter _reply;
    private readonly ReplyFlushes _flushes = new();
    private readonly RespWriter _behindReply = new();
    private readonly RequestAnswers _answers;
    private readonly LateReplies _late;
    private readonly WaiterRights _waiterRights;
    private readonly Invalidations _invalidations;
    private readonly BusyReplies _busy;
    private long _nextDue = long.MaxValue;

    public Application(
        CommandRunner runner, CommandMeter meter, UserDirectory users, Func<long> clock, IApplicationHost host)
        : base("application", ApplyThreading.Inline)
    {
        Meter = meter;
        Lookahead = new Lookahead(runner.Prefetcher);
        _host = host;
        _runner = runner;
        _invalidations = runner.Context.Invalidations;
        _reply = runner.Context.Reply;
        _reply.ErrorWritten = meter.Statistics.CountError;
        _reply.MayGrowTo = length => _busy!.Running?.Client.MayReceive(length) != false;
        _reply.IsExpendable = true;
        runner.Context.CallMeter = meter;
        RespWriter late = new()
        {
            IsInBlocks = true,
            IsExpendable = true,
            ErrorWritten = _reply.ErrorWritten,
            MayGrowTo = length => _late!.Served?.Client.MayReceive(length) != false,
        };
        _late = new LateReplies(runner.Context.Databases.Blocked, late, _invalidations, AnswerLate,
            (stream, waiter) => _waiterRights!.NoteRefusal(stream, waiter), GoOnWaiting);
        runner.Context.Waiting.Replies = _late;
        _waiterRights = new WaiterRights(runner.Context, users, _late, host);
        _answers = new RequestAnswers(this, runner, clock, host);
        _busy = new BusyReplies(this, runner, meter, new RespWriter { ErrorWritten = _reply.ErrorWritten });
        ScriptAnswers = new ScriptAnswers(runner.Context.Scripts.Watch, host);
        runner.Context.Scripts.Watch.Host = this;
    }

    long IScriptHost.BusyThreshold => _host.BusyThreshold;

    long IScriptHost.Milliseconds => Platform.TickCount;

    bool IScriptHost.Leads => _host.Leads;

    public CommandMeter Meter { get; }

    public Lookahead Lookahead { get; }

    /// <summary>The answers in the log to scripts that run for long.</summary>
    public ScriptAnswers ScriptAnswers { get; }

    /// <summary>raft.log-delay-apply: a sleep before each entry. Any thread.</summary>
    public TimeSpan ApplyDelay { get; set; }

    /// <summary>Clients of this node whose commands wait. Application's turn only.</summary>
    public int BlockedClients => _late.Count;

    /// <summary>Those clients, by the entries of their commands. Application's turn only.</summary>
    public LateReplies LateReplies => _late;

    /// <summary>
    /// When the state next needs a tick although no client asks for anything: the deadline of a waiting command or the
    /// expiry of a key, in cluster time; long.MaxValue: never. Any thread.
    /// </summary>
    public long NextDueTime => Volatile.Read(ref _nextDue);

    /// <summary>Adds work; nothing happens before <see cref="ApplyLoop.Signal"/>.</summary>
    public void Add(in Work work)
    {
        if (work.Kind == WorkKind.Apply)
        {
            PayloadBlock.Retain(work.Entry.Payload); // the log may release it before it is applied
            ScriptAnswers.Committed(work.Entry);
        }

        Enqueue(work);
    }

    public override void Enqueue(Action action) => Enqueue(Work.Run(action));

    /// <summary>
    /// Runs an action once the replies have been sent that the running work writes, or posts (<see cref="Complete"/>).
    /// </summary>
    public void AfterReplies(Action action) => Post(() => Post(() =>
    {
        _flushes.FlushAll();
        action();
    }));

    /// <summary>Gives back a little of the memory that removed keys left.</summary>
    public void GiveBackMemory()
    {
        if (_runner.Context.Databases.HasHoles)
            Post(_runner.Context.Databases.GiveBackMemory);
    }

    /// <summary>
    /// Runs a data command here and now, past the log, and writes its reply (RAFT.DEBUG EXEC). Application's turn only.
    /// </summary>
    public void RunLocally(Command command, CommandArgs args, int database) =>
        _runner.RunLocally(command, args, database, LastApplied.Position, ClusterTime);

    /// <summary>Answers a request that was deferred, on the application's turn.</summary>
    public void Complete(RequestStream stream, Action<RespWriter> write) => Post(() =>
    {
        if (stream.TryPeek(out InFlightRequest head) && head.Kind == RequestKind.Deferred)
        {
            BeginReply(stream);
            write(_reply);
            EndReply(stream, default);
            _answers.Advance(stream, onLoan: false);
        }
    });

    /// <summary>Ends the watching of a client's keys. Application's turn only.</summary>
    public void Unwatch(WatchSet watches) => _runner.Context.Databases.Unwatch(watches);

    /// <summary>Commands that wait, of clients of all nodes. Any thread.</summary>
    public int Waiters => _runner.Context.Databases.Blocked.Count;

    /// <summary>Waiting commands that will change another key than the one they wait for. Any thread.</summary>
    public int Movers => _runner.Context.Databases.Blocked.Movers;

    /// <summary>
    /// Sends a client a message that it did not ask for. If its own request runs, the message comes behind the reply,
    /// as since Redis 7.2, or ahead of it. Application's turn only.
    /// </summary>
    public void Push(RequestStream stream, ReadOnlySpan<byte> message, bool isAhead)
    {
        if (stream == _busy.Running && !isAhead)
        {
            _behindReply.Raw(message);
            return;
        }

        stream.Output.Append(message);
        _flushes.Add(stream);
    }

    /// <summary>
    /// The request whose turn it is gets a reply: whoever writes it begins here. Application's turn only.
    /// </summary>
    public void BeginReply(RequestStream? stream)
    {
        EndRequest(); // one that waits has no reply yet
        _busy.Running = stream;
        _reply.Clear();
        _reply.LongestNow = int.MaxValue;
        _reply.IsMuted = stream is null || stream.WantsNoReply;
        _reply.Version = stream?.ProtocolVersion ?? _reply.Version;
    }

    /// <summary>Sends the reply, which ends the request. Application's turn only.</summary>
    /// <param name="stream">Whose.</param>
    /// <param name="bytes">What was kept of the request.</param>
    public void EndReply(RequestStream stream, ReadOnlyMemory<byte> bytes)
    {
        Send(stream, _reply);
        PayloadBlock.Release(bytes);
        Take(stream);
        EndRequest();
        stream.Client.Answered();
        if (_invalidations.HasUntold)
            _invalidations.TellOfOwnChanges();
    }

    /// <summary>
    /// Ends the wait of a client's command, if it waits: answers whether it did. One that is still on its way is ended
    /// as well, unless it is the client that has left: then what it finds decides. Application's turn only.
    /// </summary>
    public bool Unblock(RequestStream stream, UnblockReason reason) => _late.Unblock(stream, reason);

    /// <summary>The state is that of a snapshot. Application's turn, or before the first work.</summary>
    public void StartFrom(RaftSnapshot snapshot)
    {
        _runner.Context.Channels.DismissAll(); // they may have missed messages from before the snapshot
        ScriptAnswers.Resume(isWhole: true);
        _runner.Context.Observe(snapshot.Configuration);
    }

    /// <summary>The snapshot that was to replace the state does not come. Application's turn.</summary>
    public void StateStays() => ScriptAnswers.Resume(isWhole: !ScriptAnswers.IsStale);

    protected override void Dispose(bool disposing)
    {
        ScriptAnswers.Abandon();
        base.Dispose(disposing);
    }

    ScriptVerdict IScriptHost.AskVerdict(long entry, int number) => ScriptAnswers.Await(entry, number);

    byte[]? IScriptHost.AskReply(long entry, int number, byte[] own) => ScriptAnswers.AwaitReply(entry, number, own);

    /// <summary>What was answered before the script does not wait for its end, and what need not is answered.</summary>
    void IScriptHost.ServeOthers(bool isFirst)
    {
        _flushes.FlushAll();
        _busy.Serve(isFirst, RestOfBatch);
    }

    IReadOnlyList<byte[]> IScriptHost.CommandWords() => _runner.RunningWords();

    protected override void OnBatchStarting(bool isInline)
    {
        Meter.Pause();
        if (_answers.Unfinished is { } unfinished)
        {
            _answers.Unfinished = null;
            _answers.Advance(unfinished, isInline);
        }
    }

    protected override int Prefetch(ReadOnlySpan<Work> upcoming) => Lookahead.Cover(upcoming);

    protected override WorkResult Execute(in Work work, bool isInline) =>
        !Do(work, isInline) ? WorkResult.NeedsDedicatedThread
        : _answers.Unfinished is null ? WorkResult.Done : WorkResult.EndBatch;

    protected override void OnBatchCompleted(bool hasApplied)
    {
        EndRequest();
        if (_invalidations.HasUntold)
        {
            _invalidations.TellOfOwnChanges();
            _invalidations.Broadcast();
        }

        _flushes.FlushAll();
        if (hasApplied)
        {
            Volatile.Write(ref _nextDue, _runner.Context.NextDueTime);
            _host.Progressed();
        }
    }

    /// <summary>Answers false when the item takes long and the thread is on loan: nothing was done then.</summary>
    private bool Do(in Work work, bool onLoan)
    {
        switch (work.Kind)
        {
            case WorkKind.Apply when ScriptAnswers.IsStale:
                Skip(work);
                return true;
            case WorkKind.Apply:
                return Apply(work, onLoan);
            case WorkKind.ReleaseReads:
                work.Stream!.ReleasedReads = work.Number;
                _answers.Advance(work.Stream, onLoan);
                return true;
            case WorkKind.Advance:
                _answers.Advance(work.Stream!, onLoan);
                return true;
            case WorkKind.LoseWrite:
                work.Stream!.LoseWrite(work.Number);
                _answers.Advance(work.Stream, onLoan);
                return true;
            case WorkKind.LoseReads:
                work.Stream!.LoseReads(work.Number);
                _answers.Advance(work.Stream, onLoan);
                return true;
            case WorkKind.Resolve:
                work.Stream!.Resolve(work.Number, work.Entry.Payload);
                _answers.Advance(work.Stream, onLoan);
                return true;
            default:
                work.Action!();
                Meter.Pause();
                return true;
        }
    }

    private bool Apply(in Work work, bool onLoan)
    {
        if (ApplyDelay > TimeSpan.Zero)
        {
            if (onLoan)
                return false;

            Platform.Sleep((int)Math.Ceiling(ApplyDelay.TotalMilliseconds));
            Meter.Pause();
        }

        LogEntry entry = work.Entry;
        RequestStream? stream = work.Stream;
        bool isAnsweredLater = false;
        if (stream is not null)
            _answers.AdvanceTo(entry, stream, work.Request);

        BeginReply(stream);
        _runner.Context.Waiting.Run = work.Number;
        _runner.Context.Proposals.Add(work.Number, work.Proposal);
        if (entry.Type != EntryType.Application)
        {
            _runner.Observe(entry);
            if (entry.Type == EntryType.Configuration)
            {
                ClusterConfiguration members = ClusterConfiguration.Decode(entry.Payload.Span);
                _runner.Context.Observe(members);
                _host.ConfigurationApplied(members);
            }
        }
        else if (!_runner.Prepare(entry.Payload) && onLoan)
        {
            return false;
        }
        else
        {
            _runner.Apply(entry, stream);
            if (!ScriptAnswers.Applied(entry))
            {
                Skip(work);
                return true;
            }

            isAnsweredLater = stream is not null
                && (_runner.IsUndecided ? TryAgain(stream, entry) : _answers.IsAskedElsewhere(stream, entry.Payload));
        }

        SetApplied(entry.Id, entry.Time);
        if (stream is not null && entry.Type == EntryType.Application && _runner.Context.Waiting.IsWaiting)
        {
            stream.DeferHead(_runner.Context.Slots is null ? default : entry.Payload.ToArray());
            _late.Add(entry.Id.Position, stream);
            _waiterRights.Look(entry.Id.Position, stream);
        }
        else if (stream is null && _runner.Context.Waiting.IsWaiting)
        {
            _late.Orphans?.OnWaiterWithoutClient(work.Number);
        }
        else if (stream is not null && !isAnsweredLater
            && !(_runner.Context.Slots is not null && _host.TryHoldReply(stream, _reply)))
        {
            EndReply(stream, default);
            _answers.Advance(stream, onLoan);
        }

        PayloadBlock.Release(entry.Payload);
        work.Action?.Invoke();
        return true;
    }

    /// <summary>An entry is not applied here, because a snapshot that holds it replaces the state.</summary>
    private void Skip(in Work work)
    {
        PayloadBlock.Release(work.Entry.Payload);
        if (work.Stream is { } stream)
        {
            stream.LoseWrite(work.Request);
            _answers.Advance(stream, onLoan: false);
        }

        work.Action?.Invoke();
    }

    /// <summary>
    /// Continues a transaction whose entry was undecided (<see cref="ReplicatedWatches"/>): proposes it again, or writes
    /// the null reply and returns false if a watched key has changed.
    /// </summary>
    private bool TryAgain(RequestStream stream, in LogEntry entry)
    {
        stream.TryPeek(out InFlightRequest exec);
        if (exec.Watches!.AbortsExec)
        {
            _reply.NullArray();
            return false;
        }

        stream.ForgetEntry(stream.Taken + 1);
        _host.ProposeAgain(stream, WatchedPayload.NextAttempt(entry.Payload.Span, entry.Index));
        return true;
    }

    /// <summary>A command that waited has its reply; what its client asked meanwhile gets its turn.</summary>
    private void AnswerLate(RequestStream stream, RespWriter reply)
    {
        if (SlotRefusal.IsOne(reply.Head) && stream.TryPeek(out InFlightRequest request) && !request.Bytes.IsEmpty
            && _host.TryRedirect(stream, reply.Head, request.Bytes))
        {
            return; // what it waits for comes elsewhere
        }

        Send(stream, reply);
        Take(stream);
        stream.Client.Answered();
        Enqueue(Work.Advance(stream));
    }

    /// <summary>This node was taken for gone, and ended waits of its clients are to go on.</summary>
    private void GoOnWaiting(RequestStream stream, BlockedClient waiter)
    {
        stream.TryPeek(out InFlightRequest head);
        stream.ChangeHead(RequestKind.Write, head.Bytes);
        stream.ForgetEntry(stream.Taken + 1);
        _host.Resume(stream, [.. stream.UserHeader ?? [], .. ResumedPayload.Build(waiter, _runner.Context.Version)]);
    }

    /// <summary>No request runs any more: its client gets what was held back until then.</summary>
    private void EndRequest()
    {
        RequestStream? stream = _busy.Running;
        _busy.Running = null;
        if (_behindReply.Length > 0)
        {
            Push(stream!, _behindReply.Written, isAhead: false);
            _behindReply.Clear();
        }
    }

    private void Take(RequestStream stream)
    {
        if (stream.Take() is { } watches)
            Unwatch(watches);
    }

    private void Send(RequestStream stream, RespWriter reply)
    {
        if (reply.IsCutOff)
        {
            stream.Client.CutOff(reply.LacksMemory);
            _flushes.Add(stream);
        }
        else if (reply.Length > 0)
        {
            stream.Client.Respond(reply);
            _flushes.Add(stream);
        }
    }
}
