namespace Redis.Server.Proxy;

/// <summary>
/// Decides what each request of a client is. It follows MULTI as it is sent, because that changes the meaning of the
/// requests that are pipelined after it.
/// </summary>
internal sealed class CallClassifier
{
    // The most arguments that a client may send before its login, less those of a token.
    private const int MaxArgumentsBeforeLogin = 8;

    private CallKind _transactionKind;
    private CallFlags _transactionFlags;

    public bool IsInTransaction { get; set; }

    /// <summary>Describes a request in its call.</summary>
    public void Classify(ref Call call, CommandRow row, CommandArgs args, bool hasOwnToken, bool needsLogin)
    {
        call.Row = row;
        call.Kind = row.Kind;
        call.Verb = VerbOf(row, args, hasOwnToken);
        call.Flags = (hasOwnToken ? CallFlags.OwnToken : 0) | (row.Has(CallTraits.Pops) ? CallFlags.Pops : 0);
        switch (call.Verb)
        {
            case Verb.Multi:
                IsInTransaction = true;
                call.Flags = CallFlags.Queued;
                (_transactionKind, _transactionFlags) = (CallKind.Harmless, CallFlags.None);
                break;
            case Verb.Exec:
                IsInTransaction = false;
                call.Flags = _transactionFlags;
                call.Kind = _transactionKind;
                break;
            case Verb.Discard or Verb.Reset:
                IsInTransaction = false;
                break;
            case var _ when IsInTransaction:
                Queue(ref call);
                break;
            case Verb.Cluster or Verb.Sentinel:
                call.Settle(call.Verb == Verb.Cluster ? Frames.NoCluster : Frames.NoSentinel);
                break;
            default:
                if (row.Has(CallTraits.Blocks) && BlockingCalls.MayBlock(row, args))
                    call.Flags |= CallFlags.Blocks;
                if (needsLogin && call.Kind == CallKind.Write && args.Count > MaxArgumentsBeforeLogin)
                    call.Kind = CallKind.Unrepeatable;
                break;
        }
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

    private void Queue(ref Call call)
    {
        // The token of a transaction that writes covers all its commands.
        if (call.Kind == CallKind.Write || (call.Kind > _transactionKind && _transactionKind != CallKind.Write))
            _transactionKind = call.Kind;

        _transactionFlags |= call.Flags;
        if (ConnectionSettings.IsSetBy(call.Verb) || call.Verb == Verb.Subscription)
            _transactionFlags |= CallFlags.ChangesConnection;

        call.Flags |= CallFlags.Queued;
    }
}
