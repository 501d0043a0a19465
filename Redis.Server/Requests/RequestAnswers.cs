using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server;

/// <summary>
/// Answers what clients ask between their writes: reads, commands about this node, and replies that are known already.
/// Each is answered when its turn has come and what it needs is there. Application's turn only.
/// </summary>
internal sealed class RequestAnswers
{
    // A longer reply takes a millisecond or more to make, which a network thread does not have.
    private const int LongestOnLoan = 1024 * 1024;

    private readonly Application _application;
    private readonly CommandRunner _runner;
    private readonly RespWriter _reply;
    private readonly Func<long> _clock;
    private readonly IApplicationHost _host;
    private readonly RepeatedReads _repeated;
    private readonly UnreadReplies _unread;
    private readonly PayloadCommands _commands;

    // One reading of the clock for several reads of a pipeline, all of which had come by then.
    private long _now;

    /// <param name="application">Whose state the reads see.</param>
    /// <param name="runner">Runs them.</param>
    /// <param name="clock">The leader's time as this node knows it, by which keys are due.</param>
    /// <param name="host">Proposes an entry where a read needs one, and asks other groups.</param>
    public RequestAnswers(Application application, CommandRunner runner, Func<long> clock, IApplicationHost host)
    {
        _application = application;
        _runner = runner;
        _reply = runner.Context.Reply;
        _clock = clock;
        _host = host;
        _repeated = new RepeatedReads(host, this);
        _unread = new UnreadReplies(application);
        _commands = new PayloadCommands(runner.Context.Table);
    }

    /// <summary>
    /// A stream whose next request takes long, while the thread was on loan: the dedicated thread begins with it.
    /// </summary>
    public RequestStream? Unfinished { get; set; }

    /// <summary>
    /// Answers requests from the head of a stream as long as each has what it needs, and its client takes the replies.
    /// </summary>
    public void Advance(RequestStream stream, bool onLoan)
    {
        int prefetched = 0;
        while (stream.TryPeek(out InFlightRequest request) && !_unread.HoldBack(stream, request.Kind))
        {
            if (prefetched <= 0 && request.Kind == RequestKind.Read)
            {
                prefetched = _application.Lookahead.Cover(stream);
                _now = _clock();
            }

            if (!TryAnswer(stream, request, onLoan))
                return;

            prefetched--;
        }
    }

    /// <summary>
    /// Answers whatever a client asked before a write, which is about to be applied. The state just before the entry is
    /// right for those reads, confirmed or not: the entry was committed after they had arrived.
    /// </summary>
    /// <param name="entry">The write's entry.</param>
    /// <param name="stream">Whose write.</param>
    /// <param name="number">The write's number in the stream.</param>
    public void AdvanceTo(in LogEntry entry, RequestStream stream, long number)
    {
        InFlightRequest request;
        while (stream.TryPeek(out request) && stream.Taken + 1 < number)
        {
            if (request.Kind == RequestKind.Read)
                ReadAsOf(entry.Time, stream, request);
            else if (request.Kind is RequestKind.Proxied or RequestKind.Redirected)
                AnswerError(stream, Errors.NoReplyFromLeader, request.Bytes);
            else if (!TryAnswer(stream, request, onLoan: false))
                break;
        }

        if (stream.Taken + 1 != number || request.Kind != RequestKind.Write)
        {
            throw new InvalidOperationException(
                $"Entry {entry.Id} answers request {number}, but request {stream.Taken + 1} ({request.Kind}) is next.");
        }
    }

    /// <summary>
    /// Whether another group is asked for a client instead of its having to. Only for what it waits for alone: nothing
    /// may be answered here behind it.
    /// </summary>
    public bool IsAskedElsewhere(RequestStream stream, ReadOnlyMemory<byte> asked) =>
        _runner.Context.Slots is { LastRefusal: { Length: > 0 } refusal } && stream.InFlight == 1
            && _host.TryRedirect(stream, refusal, asked);

    /// <summary>Answers the request whose turn it is; false when it does not have what it needs.</summary>
    private bool TryAnswer(RequestStream stream, in InFlightRequest request, bool onLoan)
    {
        bool isConfirmed = request.ReadId <= stream.ReleasedReads;
        switch (request.Kind)
        {
            case RequestKind.Read when isConfirmed:
                if (_runner.Prepare(request.Bytes) || !onLoan)
                    return Read(stream, request, onLoan);

                Unfinished = stream;
                return false;
            case RequestKind.Local when onLoan && !request.Command!.IsQuick:
            case RequestKind.ProxiedExec when onLoan:
            case RequestKind.Reply when onLoan && request.Bytes.Length > LongestOnLoan:
                Unfinished = stream;
                return false;
            case RequestKind.Local:
                _application.BeginReply(stream);
                if (!stream.Client.ExecuteLocal(request, _reply))
                {
                    PayloadBlock.Release(request.Bytes);
                    stream.DeferHead();
                    return false;
                }

                break;
            case RequestKind.ProxiedExec:
                _application.BeginReply(stream);
                stream.LocalParts!.Fill(stream, request.Bytes.Span, _runner.Context.Reply);
                break;
            case RequestKind.Redirected:
                (ReadOnlyMemory<byte> refusal, ReadOnlyMemory<byte> asked) = RefusedRequest.Split(request.Bytes);
                if (_host.TryRedirect(stream, refusal.Span, asked))
                    return false;

                _application.BeginReply(stream);
                _reply.Raw(refusal.Span);
                break;
            case RequestKind.Reply or RequestKind.Failure:
                _application.BeginReply(stream);
                _application.Meter.Answered(request, stream);
                _reply.Raw(request.Bytes.Span);
                break;
            default:
                return false;
        }

        if (stream.RemoteRequests is { } remote && remote.Remove(stream.Taken + 1, out byte[]? payload)
            && stream.Tracking is { } session)
        {
            InvalidateRemoteReads(session, payload);
        }

        _application.EndReply(stream, request.Bytes);
        return true;
    }

    /// <summary>Keeps a tracking client from caching what another group has read for it.</summary>
    private void InvalidateRemoteReads(TrackingSession session, byte[] payload)
    {
        session.IsCachingGiven = false; // CLIENT CACHING was meant for this request, not for the next local one
        _commands.ForEach(payload, (command, args) =>
        {
            if (command is ScriptCommand || (command.Has(CommandFlags.ReadOnly) && !command.Has(CommandFlags.PubSub)))
                _runner.Context.Invalidations.OnRemoteCommand(session, command, args);
        });
    }

    /// <summary>Runs a confirmed read; false if it is to run later: after an entry, or on the dedicated thread.</summary>
    private bool Read(RequestStream stream, in InFlightRequest request, bool onLoan)
    {
        if (stream.HeadRepetition == ReadRepetition.Waiting)
            return false;

        if (_application.IsInstallingSnapshot || _application.ScriptAnswers.IsStale)
        {
            AnswerError(stream, "LOADING Redis is loading the dataset in memory"u8, request.Bytes);
            return true;
        }

        if (_runner.IsWritingFunction && TryPromote(stream, request))
            return false;

        long now = _now;
        bool isByClusterTime = request.IsByClusterTime || stream.HeadRepetition == ReadRepetition.Last;
        if (!isByClusterTime && NeedsTickFirst(stream, request, now) && _repeated.TryAdd(stream, read: null))
            return false;

        isByClusterTime |= HasLocalCommands(stream, request);
        _application.BeginReply(stream);
        _reply.LongestNow = onLoan ? LongestOnLoan : int.MaxValue;
        _runner.Context.IgnoresFindings = !_host.Leads;
        bool isAborted = IsAborted(stream, request, _application.ClusterTime);
        if (isAborted || _runner.Read(_application.LastApplied.Position, _application.ClusterTime, now, isByClusterTime, stream))
        {
            if (!isAborted && IsAskedElsewhere(stream, request.Bytes))
            {
                PayloadBlock.Release(request.Bytes);
                return false;
            }

            _application.EndReply(stream, request.Bytes);
            return true;
        }

        if (_reply.IsPutOff)
        {
            Unfinished = stream;
            return false;
        }

        return !_repeated.TryAdd(stream, _runner.Context.HasFindings ? request.Bytes.ToArray() : null)
            && TryAnswer(stream, request, onLoan);
    }

    /// <summary>
    /// Whether cluster time has to catch up before a transaction starts: a watched key has expired, or some key has and
    /// the transaction cannot run twice.
    /// </summary>
    private bool NeedsTickFirst(RequestStream stream, in InFlightRequest read, long now) =>
        _application.ClusterTime < now && (read.Watches?.EarliestExpiry < now
            || (HasLocalCommands(stream, read) && _runner.Context.Databases.EarliestExpiry < now));

    /// <summary>Commands such as CLIENT KILL have effects, so a transaction with one runs only once.</summary>
    private static bool HasLocalCommands(RequestStream stream, in InFlightRequest read) =>
        read.Command is null && stream.LocalParts is not null;

    /// <summary>
    /// Turns an FCALL into a write: it was taken for a read because this node had not applied the function's new version.
    /// The connection holds back writes while such a call is under way, so the order of its requests is kept.
    /// </summary>
    private bool TryPromote(RequestStream stream, in InFlightRequest read)
    {
        if (stream.HasLaterWrite() || !_host.TryPromote(stream, read.Bytes.ToArray()))
            return false;

        PayloadBlock.Release(read.Bytes);
        stream.ChangeHead(RequestKind.Write, default);
        return true;
    }

    /// <summary>Runs a confirmed read that can wait for nothing more.</summary>
    private void ReadAsOf(long time, RequestStream stream, in InFlightRequest request)
    {
        _application.BeginReply(stream);
        if (!IsAborted(stream, request, time))
        {
            _runner.Prepare(request.Bytes);
            _runner.Read(_application.LastApplied.Position, time, time, isByClusterTime: true, stream);
        }

        _application.EndReply(stream, request.Bytes);
    }

    /// <summary>Whether the read is an EXEC that does not take place: then it has its reply.</summary>
    private bool IsAborted(RequestStream stream, in InFlightRequest read, long now)
    {
        if (read.Watches is null || WatchCheck.IsClean(read.Watches, now))
            return false;

        _reply.Raw(WatchCheck.Aborted(stream));
        return true;
    }

    private void AnswerError(RequestStream stream, ReadOnlySpan<byte> error, ReadOnlyMemory<byte> bytes)
    {
        _application.BeginReply(stream);
        _reply.Error(error);
        _application.EndReply(stream, bytes);
    }
}
