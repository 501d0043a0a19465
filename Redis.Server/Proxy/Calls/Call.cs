namespace Redis.Server.Proxy;

/// <summary>What is known about a call's effect. That decides how it is sent on the next link.</summary>
internal enum CallState : byte
{
    /// <summary>No copy of it can have an effect. It is sent like any request, a write with a new token.</summary>
    New,

    /// <summary>The only copy that can have an effect is on the present link.</summary>
    Sent,

    /// <summary>A copy on a lost link may have run, or may yet run.</summary>
    Lost,

    /// <summary>A fence has found its token used. It is resent for the stored reply.</summary>
    Ran,

    /// <summary>It has had no effect, but a later write may have. It is resent to read the state before that.</summary>
    Overtaken,

    /// <summary>The proxy answers it, and sends only a placeholder.</summary>
    Settled,

    /// <summary>The client has the reply. Only a queued call stays after that, and is resent with its EXEC.</summary>
    Delivered,
}

/// <summary>What a call is, beyond its command's row.</summary>
[Flags]
internal enum CallFlags : byte
{
    None = 0,

    /// <summary>It is a queued command that was refused, so its transaction must fail at any node.</summary>
    Rejected = 1,
    Blocks = 2,
    Pops = 4,
    OwnToken = 8,

    /// <summary>It is an EXEC whose transaction changes the connection's settings or subscriptions.</summary>
    ChangesConnection = 16,
    ReadsClock = 32,
}

/// <summary>A client's request, from its arrival until no node can need it again. It is a slot of CallQueue.</summary>
internal struct Call
{
    public CommandRow Row;

    /// <summary>Differs from the row's for EXEC, which has the kind of its transaction.</summary>
    public CallKind Kind;

    /// <summary>Differs from the row's where the command has no special meaning, as for a nested MULTI.</summary>
    public Verb Verb;

    public CallFlags Flags;

    /// <summary>The transaction that it begins, is queued in, or ends.</summary>
    public Transaction? Transaction;

    /// <summary>The position of the request in the client's stream.</summary>
    public long Start;

    public int Length;

    /// <summary>The request as an array, if the client's stream does not have it in that form.</summary>
    public byte[]? Frame;

    /// <summary>The number of the proxy's token on the copy that may run; 0 if there is none.</summary>
    public long Token;

    /// <summary>The token of the first later write that may have run; 0 if there is none.</summary>
    public long AsOf;

    /// <summary>When the lifetime of its token began.</summary>
    public Moment SentAt;

    /// <summary>The node's reply, while later replies decide whether the client gets it.</summary>
    public byte[]? HeldReply;

    public CallState State { get; private set; }

    /// <summary>What the client gets for a settled call.</summary>
    public byte[]? Answer { get; private set; }

    /// <summary>Whether it is MULTI or a queued command, and so is kept until its transaction ends.</summary>
    public readonly bool IsQueued => Transaction is not null && Verb is not (Verb.Exec or Verb.Discard or Verb.Reset);

    public readonly bool IsScript => Row.Has(CallTraits.Script) && !IsQueued;

    /// <summary>Whether its next copy can change something, or bring the reply to a change.</summary>
    public readonly bool HasEffect => Kind >= CallKind.Write && !IsQueued && State <= CallState.Ran;

    /// <summary>Whether the call may have had its effect, although the client does not know.</summary>
    public readonly bool IsInDoubt => HasEffect && State != CallState.New;

    /// <summary>Whether a copy on an earlier link may have had its effect.</summary>
    public readonly bool MayHaveRunEarlier => State is CallState.Lost or CallState.Ran;

    /// <summary>Whether it has an effect that no token of the proxy guards.</summary>
    public readonly bool IsUnfenced => HasEffect && (Kind == CallKind.Unrepeatable || Has(CallFlags.OwnToken));

    public readonly bool Has(CallFlags flags) => (Flags & flags) != 0;

    public void Become(CallState next)
    {
        if (!MayBecome(next))
            throw new InvalidOperationException($"A call cannot go from {State} to {next}.");

        State = next;
        if (next is CallState.New or CallState.Settled)
            Token = 0;
    }

    /// <summary>Makes the proxy answer the call. It is not sent again, and neither does its transaction run.</summary>
    public void Settle(byte[] answer)
    {
        Become(CallState.Settled);
        Answer = answer;
        Flags &= ~CallFlags.Blocks;
    }

    private readonly bool MayBecome(CallState next) => State switch
    {
        CallState.New => next is CallState.Sent or CallState.Overtaken or CallState.Settled,
        CallState.Sent => next is CallState.Delivered or CallState.New or CallState.Lost,
        CallState.Lost => next is CallState.Delivered or CallState.New or CallState.Ran or CallState.Settled,
        CallState.Ran or CallState.Overtaken => next is CallState.Delivered or CallState.Settled,
        CallState.Settled => next is CallState.Delivered,
        _ => false,
    };
}
