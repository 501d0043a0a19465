using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server;

/// <summary>
/// While a script runs for long, answers clients whose requests need not wait for it. Runs on the application's turn,
/// between two instructions of the script. Requests that are already in the log wait.
/// </summary>
internal sealed class BusyReplies(ApplyLoop<Work> loop, CommandRunner runner, CommandMeter meter, RespWriter output)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly HashSet<RequestStream> _streams = [];
    private int _seen;

    /// <summary>The client whose request runs the script.</summary>
    public RequestStream? Running { get; set; }

    /// <param name="isFirst">Whether the script has just become one that runs long.</param>
    /// <param name="rest">Work taken from the queue and not begun.</param>
    public void Serve(bool isFirst, ReadOnlySpan<Work> rest)
    {
        if (isFirst)
        {
            _seen = 0;
            foreach (ref readonly Work work in rest)
                Note(work);
        }

        loop.VisitQueued(ref _seen, Note);
        foreach (RequestStream stream in _streams)
            Answer(stream);

        _streams.Clear();
    }

    private void Note(in Work work)
    {
        if (work.Stream is { } stream && stream != Running)
            _streams.Add(stream);
    }

    private void Answer(RequestStream stream)
    {
        bool isAnswered = false;
        while (stream.TryPeek(out InFlightRequest request) && Answer(stream, request))
        {
            isAnswered = true;
            if (output.Length > 0)
                stream.Client.Respond(output);

            PayloadBlock.Release(request.Bytes);
            if (stream.Take() is { } watches)
                runner.Context.Databases.Unwatch(watches);

            stream.Client.Answered();
        }

        if (isAnswered)
            stream.Output.Flush();
    }

    /// <summary>Writes the reply; false when the request has to wait.</summary>
    private bool Answer(RequestStream stream, in InFlightRequest request)
    {
        output.Clear();
        output.Version = stream.ProtocolVersion;
        output.IsMuted = stream.WantsNoReply;
        bool isAllowed = request.Command is { } command
            && (command.Has(CommandFlags.AllowBusy) || command.ActsAhead);
        switch (request.Kind)
        {
            case RequestKind.Reply or RequestKind.Failure:
                meter.Answered(request, stream);
                output.Raw(request.Bytes.Span);
                return true;
            case RequestKind.Local when isAllowed:
                if (stream.Client.ExecuteLocal(request, output))
                    return true;

                stream.DeferHead();
                return false;
            case RequestKind.Read when isAllowed:
                Run(request, stream.Watches);
                return true;
            case RequestKind.Local or RequestKind.Read:
                output.Raw(runner.Context.Scripts.Watch.BusyError);
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// SCRIPT KILL, FUNCTION KILL and FUNCTION STATS, which no data concerns, and WATCH. A watch that begins in the
    /// middle of a script sees more changes than one that begins after it, so EXEC may fail without need, never the
    /// other way round.
    /// </summary>
    private void Run(in InFlightRequest request, WatchSet? watches)
    {
        Envelope envelope = new(request.Bytes.Span);
        ReadOnlySpan<byte> frame = envelope.Request;
        _parser.Parse(frame, out _);
        CommandContext context = runner.Context;
        Databases databases = context.Databases;
        int database = context.Keyspace.Number;
        context.Select(envelope.Database);
        (RespWriter reply, WatchSet? watched, long leaderClock, bool metDueKey) =
            (context.Reply, context.Watches, databases.LeaderClock, databases.MetDueKey);
        (context.Reply, context.Watches, databases.LeaderClock, databases.MetDueKey) = (output, watches, 0, false);
        try
        {
            request.Command!.Handler!(context, _parser.Args(frame));
        }
        finally
        {
            context.Select(database);
            (context.Reply, context.Watches, databases.LeaderClock, databases.MetDueKey) =
                (reply, watched, leaderClock, metDueKey);
        }
    }
}
