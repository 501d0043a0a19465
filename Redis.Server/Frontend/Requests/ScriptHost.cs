using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// Keeps the node responsive during a long script. Between two instructions of the script, this class answers other
/// clients' requests: most get BUSY, and a few, such as SCRIPT KILL, are run. Writes that are already proposed wait for
/// the script to end. Apply thread only.
/// </summary>
internal sealed class ScriptHost(ApplyLoop<Work> loop, CommandRunner runner, Responder responder, ScriptAnswers answers,
    CommandMeter meter, IRequestHost host) : IScriptHost
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly HashSet<RequestStream> _streams = [];

    // The engine's own writer holds the script's reply.
    private readonly RespWriter _reply = responder.CreateWriter(canBeDropped: false);
    private int _visited;

    public long BusyThreshold => host.BusyThreshold;

    public long Milliseconds => Platform.TickCount;

    public bool IsLeader => host.Consensus.State.Role == Raft.Core.RaftRole.Leader;

    public ScriptVerdict WaitForVerdict(long entry, int number) => answers.Await(entry, number);

    public byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply) =>
        answers.AwaitReply(entry, number, localReply);

    public IReadOnlyList<byte[]> GetCommandArguments() => runner.GetRunningArguments();

    public void ServeOtherClients(bool isFirst)
    {
        responder.Flush(); // replies from before the script
        if (isFirst)
        {
            _visited = 0;
            foreach (ref readonly Work work in loop.RestOfBatch)
                Visit(work);
        }

        loop.VisitQueued(ref _visited, Visit);
        foreach (RequestStream stream in _streams)
        {
            while (stream.Head is { } request && TryWriteReply(stream, request))
                responder.Finish(stream, request, _reply);
        }

        _streams.Clear();
        responder.Flush();
    }

    private void Visit(in Work work)
    {
        if (work.Stream is { } stream && stream != responder.Running)
            _streams.Add(stream);
    }

    /// <summary>False if the request has to wait for the end of the script.</summary>
    private bool TryWriteReply(RequestStream stream, ClientRequest request)
    {
        _reply.Clear();
        _reply.Version = stream.ProtocolVersion;
        _reply.IsMuted = stream.WantsNoReply;

        // During a script, reads get BUSY or return no data, so they need not wait for a read index.
        if (request.State is RequestState.Confirming or RequestState.Repeating)
            request.MarkReady();

        bool mayRun = request.Command is { } command && (command.Has(CommandFlags.AllowBusy) || command.RunsOnReceipt);
        switch (request.State)
        {
            case RequestState.Resolved when !request.WasRelayed:
                meter.Answered(request, stream);
                _reply.Raw(request.Reply.Span);
                return true;
            case RequestState.Ready when !mayRun:
                _reply.Raw(runner.Context.Scripts.Monitor.BusyError);
                return true;
            case RequestState.Ready when request.Kind == RequestKind.Read:
                RunRead(request, stream.Watches);
                return true;
            case RequestState.Ready when stream.Client.ExecuteLocal(request, _reply):
                return true;
            case RequestState.Ready:
                request.MarkDeferred();
                return false;
            default:
                return false;
        }
    }

    /// <summary>
    /// Runs SCRIPT KILL, FUNCTION KILL, FUNCTION STATS or WATCH. A watch that begins in the middle of a script sees
    /// more changes than one that begins after it, so EXEC may abort needlessly, but never runs wrongly.
    /// </summary>
    private void RunRead(ClientRequest request, WatchSet? watches)
    {
        Envelope envelope = new(request.Payload.Span);
        ReadOnlySpan<byte> frame = envelope.Request;
        _parser.Parse(frame, out _);
        CommandContext context = runner.Context;
        Databases databases = context.Databases;
        int database = context.Keyspace.Number;
        context.Select(envelope.Database);
        (RespWriter reply, WatchSet? watched, long leaderClock, bool metDueKey) =
            (context.Reply, context.Watches, databases.LeaderClock, databases.SawExpiredKey);
        (context.Reply, context.Watches, databases.LeaderClock, databases.SawExpiredKey) = (_reply, watches, 0, false);
        try
        {
            request.Command!.Handler!(context, _parser.Args(frame));
        }
        finally
        {
            context.Select(database);
            (context.Reply, context.Watches, databases.LeaderClock, databases.SawExpiredKey) =
                (reply, watched, leaderClock, metDueKey);
        }
    }
}
