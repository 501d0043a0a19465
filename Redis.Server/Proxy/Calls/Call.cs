namespace Redis.Server.Proxy;

/// <summary>The keys that a client watches, from its first WATCH to the end of its transaction.</summary>
internal sealed class Watch
{
    /// <summary>Whether the client has the reply to a WATCH, which is then not sent again.</summary>
    public bool IsConfirmed;

    /// <summary>Whether a change of the keys may have gone unnoticed.</summary>
    public bool IsLost;
}

/// <summary>A client's request, from its arrival until no node can need it again. It is a slot of CallQueue.</summary>
internal struct Call
{
    public CommandRow Row;

    /// <summary>Differs from the row's for EXEC, which has the kind of its transaction.</summary>
    public CallKind Kind;

    /// <summary>Differs from the row's where the command has no special meaning, as for a nested MULTI.</summary>
    public Verb Verb;

    /// <summary>The position of the request in the client's stream.</summary>
    public long Start;

    public int Length;

    /// <summary>The request as an array, if the client's stream does not have it in that form.</summary>
    public byte[]? Frame;

    /// <summary>Whether it is MULTI or a queued command. It is kept until the transaction ends.</summary>
    public bool IsQueued;

    public bool Blocks;
    public bool Pops;
    public bool HasOwnToken;

    /// <summary>For EXEC.</summary>
    public bool HasQueuedSelect;

    /// <summary>For WATCH and EXEC.</summary>
    public Watch? Watch;

    /// <summary>The number of the proxy's own token; 0 if it has given the call none.</summary>
    public long Token;

    /// <summary>How many of the copies that were sent may have run.</summary>
    public int Copies;

    /// <summary>When the token's lifetime began.</summary>
    public Moment SentAt;

    /// <summary>Whether a later write of the connection may have changed what the call reads.</summary>
    public bool IsOvertaken;

    /// <summary>The replies that the node still owes, with those to requests that the proxy has added.</summary>
    public int RepliesDue;

    /// <summary>What is sent in place of the request.</summary>
    public byte[]? Substitute;

    /// <summary>What the client gets in place of the node's reply.</summary>
    public byte[]? Answer;

    /// <summary>The node's reply, while later replies decide whether the client gets it.</summary>
    public byte[]? HeldReply;

    /// <summary>Whether the client has the reply. Only a queued call stays after that.</summary>
    public bool IsDelivered;

    public readonly bool IsScript => Row.Keys == KeyScope.ScriptKeys && !IsQueued;

    public readonly bool HasEffect => Kind >= CallKind.Write && !IsQueued && Answer is null;

    /// <summary>Whether the call may have had its effect, although no reply has said so.</summary>
    public readonly bool IsInDoubt => HasEffect && Copies > 0;

    /// <summary>Makes the proxy answer the call. It is not sent again, and neither does its transaction run.</summary>
    public void AnswerWith(byte[] answer)
    {
        Answer = answer;
        Substitute = Verb == Verb.Exec ? Frames.Exec : Frames.Health;
        Token = 0;
        Blocks = false;
    }
}

/// <summary>A client's unfinished calls, which are numbered in their order, and the bytes that they came in.</summary>
internal sealed class CallQueue
{
    private const int InitialSlots = 2;
    private const int MaxKeptSlots = 256;

    private Call[] _slots = new Call[InitialSlots];

    public ByteQueue Input { get; } = new();

    /// <summary>The position in <see cref="Input"/> after the last call.</summary>
    public long Parsed { get; set; }

    public long First { get; private set; }

    public long End { get; private set; }

    public long Count => End - First;

    public ref Call this[long number] => ref _slots[number & (_slots.Length - 1)];

    public ReadOnlySpan<byte> FrameOf(in Call call) => call.Frame ?? Input.From(call.Start)[..call.Length];

    /// <summary>The arguments without prefixes. It allocates, so ordinary calls do not use it.</summary>
    public CommandArgs ArgsOf(in Call call)
    {
        CommandArgs args = RequestParser.ArgsOf(FrameOf(call));
        CommandRows.Find(ref args, out _);
        return args;
    }

    public ref Call Add()
    {
        if (Count == _slots.Length)
        {
            Call[] larger = new Call[2 * _slots.Length];
            for (long number = First; number < End; number++)
                larger[number & (larger.Length - 1)] = this[number];

            _slots = larger;
        }

        return ref this[End++];
    }

    public void RemoveUpTo(long number)
    {
        while (First < number)
            this[First++] = default;

        Input.ConsumeUpTo(Count == 0 ? Parsed : this[First].Start);
    }

    public void TrimExcess()
    {
        if (Count == 0 && _slots.Length > MaxKeptSlots)
            _slots = new Call[InitialSlots];
    }
}
