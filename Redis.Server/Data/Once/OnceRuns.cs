using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>
/// Runs requests with a token: the first time they come, and keeps what they are answered. All nodes make that answer,
/// not only the one that owes it. Application's turn only.
/// </summary>
internal sealed class OnceRuns(CommandContext context)
{
    // Longer ones are given once. That the request has run is kept all the same.
    private const int MostAnswerBytes = 512 * 1024 * 1024;

    // Errors that say of a request that it did not run.
    private static readonly byte[][] PassingErrors =
    [
        .. new[]
        {
            "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "CROSSSLOT", "OOM", "READONLY", "NOPERM", "NOAUTH", "BUSY",
            "LOADING", "MASTERDOWN", "MISCONF", "NOREPLICAS", "NOSCRIPT", "UNBLOCKED", "TIMEOUT", "NOTLEADER",
        }.Select(System.Text.Encoding.ASCII.GetBytes),
    ];

    private RespWriter? _reply;
    private long _changes;
    private bool _hasScriptWritten;

    /// <summary>Whether what is replied now is stored on all nodes.</summary>
    public bool IsRecording => _reply is not null;

    /// <summary>Replies to a defect (<see cref="SharedDefect"/>), in place of the reply from an offset on.</summary>
    public Action<Exception, int>? ReplyDefect { get; set; }

    // A short request can ask for gigabytes (SRANDMEMBER), and all nodes would run out of memory at its entry.
    private RespWriter Answer => field ??= new RespWriter
    {
        MayGrowTo = length => !MayCutOff(Answer) || length <= MostAnswerBytes + context.Databases.UsedMemory,
    };

    private static ReadOnlySpan<byte> TooLong => "ERR it was done, but the answer is too long"u8;

    private OnceAnswers Answers => context.Databases.Answers;

    /// <summary>
    /// Whether this is an answer that may be cut off. Nodes do that at different lengths, all too long to be stored.
    /// </summary>
    public bool MayCutOff(RespWriter reply) => reply == Answer && context.Version >= GroupVersion.StrictTokens;

    /// <summary>Whether the request has run before, or must not: then it has its reply.</summary>
    /// <param name="request">The request.</param>
    /// <param name="repeated">The stored answer that was replied; empty if none was.</param>
    public bool IsSettled(in OnceRequest request, out ReadOnlySpan<byte> repeated)
    {
        repeated = default;
        if (Answers.TryFind(request.Token, request.Hash, context.Now, out OnceAnswer known))
        {
            if (!request.Sum.Matches(known.Sum))
                context.Reply.Error(Errors.TokenOfAnother);
            else if (known.Answer.IsEmpty)
                context.Reply.Error(TooLong);
            else
                Send(repeated = known.Answer, known.Version, context.Reply);

            return true;
        }

        if (context.Databases.Blocked.Find(request.Token) is not { } waiter)
            return false;

        if (!request.Sum.Matches(waiter.Once!.Sum))
        {
            context.Reply.Error(Errors.TokenOfAnother);
            return true;
        }

        // Its client has asked again, so it waits for the old answer no more.
        context.Waiting.Supersede(waiter);
        return false;
    }

    /// <summary>What is replied from here on is the answer to a request.</summary>
    public void Begin(int version)
    {
        _reply = context.Reply;
        Answer.Version = version;
        Answer.ErrorWritten = _reply.ErrorWritten;
        context.Reply = Answer;
        context.RepliesToScript = true;
        _changes = context.Databases.ChangedKeys;
        _hasScriptWritten = false;
    }

    /// <summary>
    /// A script runs a command that may have an effect. Not all effects change a key: a delivery to a consumer group and
    /// a published message do not.
    /// </summary>
    public void OnScriptWrite() => _hasScriptWritten = context.Version >= GroupVersion.StrictTokens;

    /// <summary>Options change: a shorter retention applies to the answers that are stored already.</summary>
    public void OnOptionsChanging(DataOptions next)
    {
        if (context.Version >= GroupVersion.StrictTokens && next.OnceRetention < context.Options.OnceRetention)
            Answers.ExpireBy(context.Now + next.OnceRetention);
    }

    /// <summary>Keeps the answer, and replies it. Of a command that waits there is none yet.</summary>
    public void End(in OnceRequest request)
    {
        RespWriter reply = context.Reply = _reply!;
        _reply = null;
        context.RepliesToScript = false;
        if (Answer.IsCutOff)
        {
            Answers.Add(request, [], context.Now + context.Options.OnceRetention);
            reply.Error(TooLong);
        }
        else if (!context.Waiting.IsWaiting)
        {
            Keep(request, Answer.Written);
            Send(Answer.Written, request.Version, reply);
        }
        else if (!context.Waiting.IsServing)
        {
            context.Databases.Blocked.Name(context.Entry, new OnceWaiter(request));
        }

        Answer.Clear();
    }

    /// <summary>Runs the command of a client that has waited.</summary>
    public void Serve(BlockedClient client, Command command, CommandArgs args)
    {
        if (client.Once is not { } once)
        {
            RunWaiter(command, args);
            return;
        }

        Begin(once.Version);
        RunWaiter(command, args);
        End(once.Request);
    }

    /// <summary>Its time has passed: that is an answer, too.</summary>
    public void WaitedInVain(BlockedClient client)
    {
        if (client.Once is { } once)
            Keep(once.Request, once.Version == 3 ? "_\r\n"u8 : "*-1\r\n"u8);
    }

    /// <summary>A defect in a command that has waited must not stop the nodes, just as in any other.</summary>
    private void RunWaiter(Command command, CommandArgs args)
    {
        int replyAt = context.Reply.Length;
        try
        {
            context.Run(command, args);
        }
        catch (Exception exception) when (ReplyDefect is not null && SharedDefect.Is(exception))
        {
            ReplyDefect(exception, replyAt);
        }
    }

    private static void Send(ReadOnlySpan<byte> answer, int version, RespWriter reply)
    {
        reply.ErrorCount += answer.StartsWith("-"u8) ? 1 : 0;
        if (version == reply.Version)
            reply.Raw(answer);
        else if (!reply.IsMuted)
            ReplyTranslation.Write(answer, reply);
    }

    private void Keep(in OnceRequest request, ReadOnlySpan<byte> answer)
    {
        if (!IsRefusal(answer))
        {
            Answers.Add(request, answer.Length > MostAnswerBytes ? [] : answer,
                context.Now + context.Options.OnceRetention);
        }
    }

    /// <summary>A script may say anything after it has changed something.</summary>
    private bool IsRefusal(ReadOnlySpan<byte> answer)
    {
        if (!answer.StartsWith("-"u8) || _hasScriptWritten || context.Databases.ChangedKeys != _changes)
            return false;

        int end = answer.IndexOfAny((byte)' ', (byte)'\r');
        foreach (byte[] code in PassingErrors)
        {
            if (answer[1..end].SequenceEqual(code))
                return true;
        }

        return false;
    }
}
