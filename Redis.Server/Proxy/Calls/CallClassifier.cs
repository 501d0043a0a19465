namespace Redis.Server.Proxy;

/// <summary>
/// Decides what each request of a client is. It follows MULTI as it is sent, because that changes the meaning of the
/// requests that are pipelined after it.
/// </summary>
internal sealed class CallClassifier(CallQueue calls)
{
    // The most arguments that a client may send before its login, less those of a token.
    private const int MaxArgumentsBeforeLogin = 8;

    private bool _followsWatch;

    /// <summary>Describes a request in its call, which is the last one.</summary>
    public void Classify(ref Call call, CommandRow row, CommandArgs args, bool hasOwnToken, bool needsLogin)
    {
        call.Row = row;
        call.Kind = row.Kind;
        call.Verb = VerbOf(row, args, hasOwnToken, isInMulti: call.Transaction is not null);
        call.Flags = (hasOwnToken ? CallFlags.OwnToken : 0) | (row.Has(CallTraits.Pops) ? CallFlags.Pops : 0)
            | (row.Has(CallTraits.ReadsClock) ? CallFlags.ReadsClock : 0);
        switch (call.Verb)
        {
            case Verb.Multi:
                calls.BeginTransaction(_followsWatch);
                break;
            case Verb.Exec:
                call.Transaction!.Last = calls.End - 1;
                call.Flags = call.Transaction.Flags;
                call.Kind = call.Transaction.Kind;
                break;
            case Verb.Discard or Verb.Reset:
                call.Transaction?.Last = calls.End - 1;
                break;
            case Verb.Once when call.Transaction is { DependsOnWatches: true } watched && args.Count == 2:
                RefuseToken(ref call, watched);
                break;
            case var _ when call.Transaction is { } transaction:
                transaction.Queue(call);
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

        _followsWatch = call.Verb == Verb.Watch || (_followsWatch && !Watches.AreEndedBy(call));
    }

    /// <summary>
    /// A node checks the watches before it looks for a stored reply, and the first run may itself have broken them. A
    /// second copy would then answer null, as if nothing had run.
    /// </summary>
    private static void RefuseToken(ref Call call, Transaction transaction)
    {
        call.Flags = CallFlags.None;
        call.Settle(Frames.TokenAfterWatch);
        transaction.Reject(ref call);
    }

    /// <summary>A command that the node will refuse changes no state.</summary>
    private static Verb VerbOf(CommandRow row, CommandArgs args, bool hasOwnToken, bool isInMulti) => row.Verb switch
    {
        Verb.Multi or Verb.Discard or Verb.Unwatch or Verb.Reset when args.Count > 1 => Verb.Other,
        Verb.Multi or Verb.Exec or Verb.Discard or Verb.Watch or Verb.Unwatch when hasOwnToken => Verb.Other,
        Verb.Multi or Verb.Watch or Verb.Unwatch when isInMulti => Verb.Other,
        Verb.Exec or Verb.Discard when !isInMulti => Verb.Other,
        Verb.ClientReply when args.Count != 3 || ConnectionSettings.ReplyModeOf(args) is null => Verb.Other,
        _ => row.Verb,
    };
}
