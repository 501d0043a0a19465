namespace Redis.Server.Proxy;

/// <summary>
/// Decides what each request of a client is, and which get a token. It follows MULTI and WATCH as they are sent,
/// because they change the meaning of the requests that are pipelined after them.
/// </summary>
internal sealed class CallClassifier
{
    // The most arguments that a client may send before its login, less those of a token.
    private const int MaxArgumentsBeforeLogin = 8;

    private CallKind _transactionKind;
    private bool _hasLocalReply;
    private bool _hasOwnToken;
    private bool _hasPop;
    private bool _hasSelect;

    public bool IsInTransaction { get; set; }

    public Watch? Watch { get; private set; }

    /// <summary>Describes a request in its call, and returns whether it needs a token of the proxy.</summary>
    public bool Classify(ref Call call, CommandRow row, CommandArgs args, bool hasOwnToken, bool needsLogin)
    {
        call.Row = row;
        call.Kind = row.Kind;
        call.HasOwnToken = hasOwnToken;
        call.Verb = VerbOf(row, args, hasOwnToken);
        switch (call.Verb)
        {
            case Verb.Multi:
                IsInTransaction = call.IsQueued = true;
                _transactionKind = CallKind.Harmless;
                _hasLocalReply = _hasOwnToken = _hasPop = _hasSelect = false;
                return false;
            case Verb.Exec:
                return ClassifyExec(ref call);
            case Verb.Discard or Verb.Reset or Verb.Unwatch:
                IsInTransaction = false;
                Watch = null;
                return false;
            case Verb.Watch:
                call.Watch = Watch ??= new Watch();
                return false;
            case Verb.ClientReply:
                call.Substitute = Frames.ReplyOn; // the proxy needs every reply, and drops those that are not wanted
                break;
            case Verb.Cluster or Verb.Sentinel when !IsInTransaction:
                call.AnswerWith(call.Verb == Verb.Cluster ? Frames.NoCluster : Frames.NoSentinel);
                break;
        }

        if (IsInTransaction)
        {
            Queue(ref call, hasOwnToken);
            return false;
        }

        call.Blocks = row.Has(CallTraits.Blocks) && StreamReads.MayBlock(row, args);
        call.Pops = row.Has(CallTraits.Pops);
        if (needsLogin && call.Kind == CallKind.Write && args.Count > MaxArgumentsBeforeLogin)
            call.Kind = CallKind.Unrepeatable;

        return call.Kind == CallKind.Write && !hasOwnToken;
    }

    /// <summary>A command that the node will refuse changes no state.</summary>
    private Verb VerbOf(CommandRow row, CommandArgs args, bool hasOwnToken) => row.Verb switch
    {
        Verb.Multi or Verb.Discard or Verb.Unwatch or Verb.Reset when args.Count > 1 => Verb.Other,
        Verb.Multi or Verb.Exec or Verb.Discard or Verb.Watch or Verb.Unwatch when hasOwnToken => Verb.Other,
        Verb.Multi or Verb.Watch or Verb.Unwatch when IsInTransaction => Verb.Other,
        Verb.Exec or Verb.Discard when !IsInTransaction => Verb.Other,
        Verb.ClientReply when args.Count != 3 || ConnectionSettings.ReplyModeOf(args) is null => Verb.Other,
        _ => row.Verb,
    };

    private void Queue(ref Call call, bool hasOwnToken)
    {
        call.IsQueued = true;
        _transactionKind = call.Kind > _transactionKind ? call.Kind : _transactionKind;
        _hasLocalReply |= call.Row.Has(CallTraits.LocalReply) && call.Row.Verb != Verb.Multi;
        _hasOwnToken |= hasOwnToken;
        _hasPop |= call.Row.Has(CallTraits.Pops);
        _hasSelect |= call.Verb == Verb.Select;
    }

    private bool ClassifyExec(ref Call exec)
    {
        bool allowsToken = Watch is null && !_hasLocalReply;
        exec.Kind = _transactionKind == CallKind.Write && !allowsToken ? CallKind.Unrepeatable : _transactionKind;
        exec.Pops = _hasPop;
        exec.HasQueuedSelect = _hasSelect;
        exec.Watch = Watch;
        IsInTransaction = false;
        Watch = null;
        return exec.Kind == CallKind.Write && !_hasOwnToken;
    }
}
