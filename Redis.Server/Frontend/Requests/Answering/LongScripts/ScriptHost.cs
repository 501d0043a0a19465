using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps the node responsive during a long script. The script occupies the apply thread, so the script itself
/// periodically calls this class to answer other clients' requests. Most requests get BUSY, and a few, such as SCRIPT
/// KILL, are run. Writes that are already proposed wait for the script to end. Apply thread only.
/// </summary>
internal sealed class ScriptHost(ServerApplyLoop loop, CommandRunner runner, Responder responder, ScriptAnswers answers,
    CommandMeter meter, IGroupView group, DataSection options) : IScriptHost
{
    // The request queues (one per connection) of the clients that have work waiting for the apply thread.
    private readonly HashSet<RequestQueue> _waitingClients = [];

    // A separate writer for the replies to other clients, because the engine's writer holds the script's reply.
    private readonly RespWriter _reply = responder.CreateWriter(canBeDropped: false);
    // How many items of the apply loop's queue have been examined during the current script.
    private int _visitedCount;

    // Whether a request was left to wait through an outage, so that its client must be found again.
    private bool _hasPatientRequest;

    public long BusyThreshold => (long)options.BusyReplyThreshold.TotalMilliseconds;

    public long Milliseconds => Platform.TickCount;

    public bool IsLeader => group.State.Role == Raft.Core.RaftRole.Leader;

    public ScriptVerdict WaitForVerdict(long entry, int number) => answers.Await(entry, number, []).Verdict;

    public byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply) =>
        answers.Await(entry, number, localReply).Reply;

    public IReadOnlyList<byte[]> GetCommandArguments() => runner.GetRunningArguments();

    public void ServeOtherClients(bool isFirst)
    {
        Affinity.Require(ThreadRole.Apply);
        responder.Flush(); // replies from before the script
        FindWaitingClients(fromStart: isFirst || _hasPatientRequest);
        _hasPatientRequest = false;
        AnswerWaitingClients();
        FailScriptIfSkipped();
        responder.Flush();
    }

    private void FindWaitingClients(bool fromStart)
    {
        if (fromStart)
        {
            _visitedCount = 0;
            foreach (ref readonly Work work in loop.RestOfBatch)
                Visit(work);
        }

        loop.VisitQueued(ref _visitedCount, Visit);
    }

    private void AnswerWaitingClients()
    {
        foreach (RequestQueue queue in _waitingClients)
        {
            while (queue.Head is { } request && TryWriteReply(queue, request))
                responder.Finish(queue, request, _reply);
        }

        _waitingClients.Clear();
    }

    private void FailScriptIfSkipped()
    {
        // An operator has skipped the running script. The node is about to restart, so the script's client gets an
        // error now instead of the result.
        if (loop.IsRunningRequestSkipped && responder.Running is { Head: { } skipped } sender)
        {
            BeginReply(sender).Error(Errors.Skipped);
            responder.Finish(sender, skipped, _reply);
        }
    }

    /// <summary>Notes the client of a waiting work item, unless it is the client that runs the script.</summary>
    private void Visit(in Work work)
    {
        if (work.Queue is not { } queue || queue == responder.Running)
            return;

        _waitingClients.Add(queue);

        // Deliver a finished reply early. Its item runs again after the script, and then has no effect. A relayed
        // request is left alone: if it were redirected in between, the second run would give it the old reply.
        if (work.Kind == WorkKind.Resolve && queue.Find(work.Number) is { State: not RequestState.Relayed })
            queue.Resolve(work.Number, work.Entry.Payload);
    }

    private RespWriter BeginReply(RequestQueue queue)
    {
        _reply.Clear();
        _reply.Version = queue.ProtocolVersion;
        _reply.IsMuted = queue.WantsNoReply;
        return _reply;
    }

    /// <summary>
    /// Writes the reply to a request into <see cref="_reply"/>. Returns false if the request has to wait for the end of
    /// the script.
    /// </summary>
    private bool TryWriteReply(RequestQueue queue, ClientRequest request)
    {
        BeginReply(queue);
        bool mayRun = MayRun(request);
        if (!mayRun && WaitsThroughOutage(queue, request))
        {
            _hasPatientRequest = true;
            return false;
        }

        // These reads wait for a read index (Confirming) or for a log entry (Repeating). During a script they need not
        // wait: most reads get BUSY, and the few commands that are allowed do not read the dataset.
        if (request.State is RequestState.Confirming or RequestState.Repeating)
            request.MarkReady();

        switch (request.State)
        {
            // The reply already exists, and does not come from another shard group.
            case RequestState.Resolved when !request.WasRelayed:
                meter.RecordAnswered(request.Command, request.Reply.Span, request.IsFailedCall, queue);
                _reply.Raw(request.Reply.Span);
                return true;
            case RequestState.Ready when !mayRun:
                request.Refusal = Refusal.Busy;
                _reply.Raw(Scripts.Of(runner.Context).Monitor.BusyError);
                return true;
            case RequestState.Ready when request.Kind == RequestKind.Read:
                RunRead(request, queue.WatchesToExtend);
                return true;
            case RequestState.Ready:
                LocalResult result = queue.Client.ExecuteLocal(request, _reply);
                if (result == LocalResult.Replied)
                    return true;
                request.MarkDeferred();
                return false;
            default:
                return false;
        }
    }

    private bool MayRun(ClientRequest request) => request.Command switch
    {
        null => false,
        { RunsWhileBusyIf: not null } when loop.IsRunningRequestSkipped => false, // it would hide the coming restart
        { RunsWhileBusyIf: { } selects } => request is { Kind: RequestKind.Local, State: RequestState.Ready }
            && selects(RequestParser.ArgsOf(request.Payload.Span)),
        var command => command.Has(CommandFlags.AllowBusy) || command.RunsOnReceipt,
    };

    /// <summary>
    /// In an outage, BUSY would close the connection of a request such as SUBSCRIBE or EXEC. It waits instead, as it
    /// would without the script, until the script continues or the outage has expired.
    /// </summary>
    private bool WaitsThroughOutage(RequestQueue queue, ClientRequest request) =>
        request.State is RequestState.Ready or RequestState.Confirming or RequestState.Repeating
        && (group.Is(NodeCondition.CannotCommit) || answers.IsStalledByOutage)
        && OutageRules.IsPatient(request.Policy) && OutageRules.MayRepeatRead(queue, group);

    /// <summary>
    /// Runs SCRIPT KILL, FUNCTION KILL, FUNCTION STATS or WATCH. The command borrows the script's context, whose state
    /// is saved and restored. A WATCH that begins in the middle of a script also sees the script's remaining writes.
    /// EXEC may then abort needlessly, but it never runs when it should abort.
    /// </summary>
    private void RunRead(ClientRequest request, WatchSet? watches)
    {
        Envelope envelope = new(request.Payload.Span);
        CommandContext context = runner.Context;
        Databases databases = context.Databases;
        int database = context.Keyspace.Number;
        context.Select(envelope.Database);
        RespWriter reply = context.Reply;
        CurrentRequest script = context.Request;
        long rerunCutoff = databases.RerunCutoff;
        bool sawExpiredKey = databases.SawExpiredKey;
        context.Reply = _reply;
        context.Request = new CurrentRequest { Watches = watches };
        databases.RerunCutoff = 0;
        databases.SawExpiredKey = false;
        try
        {
            request.Command!.Handler!(context, RequestParser.ArgsOf(envelope.Request));
        }
        finally
        {
            context.Select(database);
            context.Reply = reply;
            context.Request = script;
            databases.RerunCutoff = rerunCutoff;
            databases.SawExpiredKey = sawExpiredKey;
        }
    }
}
