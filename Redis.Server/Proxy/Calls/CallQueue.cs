namespace Redis.Server.Proxy;

/// <summary>Why the proxy has sent a request of its own among a client's calls.</summary>
internal enum Purpose : byte
{
    /// <summary>Its reply does not matter.</summary>
    None,

    /// <summary>It sets a mode, without which the later calls would mean something else.</summary>
    Mode,
    Fence,
    CarriedWatch,

    /// <summary>It restores subscriptions, and has one confirmation for each.</summary>
    Resubscription,

    /// <summary>It requests the messages that a subscriber has missed.</summary>
    Resumption,
    StreamEnd,
}

/// <param name="Purpose">Why it was sent.</param>
/// <param name="Before">The number of the call whose reply follows this one's.</param>
/// <param name="Subject">The number of a fence's call, or the number of subscriptions.</param>
internal readonly record struct AddedRequest(Purpose Purpose, long Before, long Subject);

/// <summary>
/// A client's unfinished calls, which are numbered in their order, the bytes that they came in, and how far they have
/// got on the present link: First ≤ Delivered ≤ Answered ≤ Sent ≤ End.
/// </summary>
internal sealed class CallQueue
{
    private const int InitialSlots = 2;
    private const int MaxKeptSlots = 256;

    private readonly Stack<Transaction> _spareTransactions = [];
    private Call[] _slots = new Call[InitialSlots];

    public ByteQueue Input { get; } = new();

    public LinkState Link { get; private set; } = new(first: 0, LinkStage.Open);

    /// <summary>The position in <see cref="Input"/> after the last call.</summary>
    public long Parsed { get; set; }

    public long First { get; private set; }

    public long Delivered => Link.Delivered;

    public long Answered => Link.Answered;

    public long Sent => Link.Sent;

    public long End { get; private set; }

    /// <summary>The calls before this one were sent on an earlier link too.</summary>
    public long ResentEnd { get; private set; }

    public long Count => End - First;

    /// <summary>The transaction that the client's next request belongs to.</summary>
    public Transaction? OpenTransaction => Count > 0 && this[End - 1].IsQueued ? this[End - 1].Transaction : null;

    public bool AwaitsNode => Answered < Sent || Link.Added.Count > 0;

    /// <summary>The request whose reply comes next, if it is one of the proxy.</summary>
    public AddedRequest? NextAdded =>
        Link.Added.TryPeek(out AddedRequest next) && next.Before == Answered ? next : null;

    /// <summary>The refusal that is held back; null if there is none.</summary>
    public byte[]? HeldRefusal => Delivered < Answered ? this[Delivered].HeldReply : null;

    public ref Call this[long number] => ref _slots[number & (_slots.Length - 1)];

    public ReadOnlySpan<byte> FrameOf(in Call call) => call.Frame ?? Input.From(call.Start)[..call.Length];

    /// <summary>The arguments without prefixes. It allocates, so ordinary calls do not use it.</summary>
    public CommandArgs ArgsOf(in Call call)
    {
        CommandArgs args = RequestParser.ArgsOf(FrameOf(call));
        CommandRows.Find(ref args, out _);
        return args;
    }

    /// <summary>Whether a node has an open transaction when it gets this call.</summary>
    public bool IsInTransaction(long number) => number > First && this[number - 1].IsQueued;

    /// <summary>Whether a call belongs to a transaction that is known to have run.</summary>
    public bool HasTransactionRun(in Call call) =>
        call.Transaction is { Last: { } last } && this[last].State == CallState.Ran;

    /// <summary>Whether an undelivered call satisfies a condition.</summary>
    public bool Any(Func<Call, bool> condition)
    {
        for (long number = First; number < End; number++)
        {
            if (this[number].State != CallState.Delivered && condition(this[number]))
                return true;
        }

        return false;
    }

    /// <summary>Adds a call, which belongs to the open transaction.</summary>
    public ref Call Add()
    {
        if (Count == _slots.Length)
        {
            Call[] larger = new Call[2 * _slots.Length];
            for (long number = First; number < End; number++)
                larger[number & (larger.Length - 1)] = this[number];

            _slots = larger;
        }

        this[End].Transaction = OpenTransaction;
        return ref this[End++];
    }

    /// <summary>Makes the last call the MULTI of a new transaction.</summary>
    public void BeginTransaction(bool dependsOnWatches)
    {
        Transaction transaction = _spareTransactions.TryPop(out Transaction? spare) ? spare : new Transaction();
        transaction.Begin(End - 1, dependsOnWatches);
        this[End - 1].Transaction = transaction;
    }

    /// <summary>After a failed MULTI, the node runs the commands that follow one by one, without tokens.</summary>
    public void Dissolve(Transaction transaction)
    {
        for (long number = transaction.First; number <= (transaction.Last ?? End - 1); number++)
        {
            ref Call call = ref this[number];
            if (call is { IsQueued: true, Kind: CallKind.Write })
                call.Kind = CallKind.Unrepeatable;

            call.Transaction = null;
        }
    }

    /// <summary>Notes that the proxy has sent a request of its own, before the next call.</summary>
    public void Expect(Purpose purpose, long subject = 0) =>
        Link.Added.Enqueue(new AddedRequest(purpose, Sent, subject));

    /// <summary>Begins again at the first call, for another link.</summary>
    public void Rewind()
    {
        ResentEnd = Math.Max(ResentEnd, Sent);
        Link = new LinkState(First, LinkStage.Lost);
    }

    public void RemoveUpTo(long number)
    {
        for (; First < number; First++)
        {
            if (this[First].Transaction is { } transaction && transaction.Last == First)
                _spareTransactions.Push(transaction);

            this[First] = default;
        }

        Input.ConsumeUpTo(Count == 0 ? Parsed : this[First].Start);
    }

    public void TrimExcess()
    {
        if (Count == 0 && _slots.Length > MaxKeptSlots)
        {
            _slots = new Call[InitialSlots];
            Link.Added.TrimExcess();
            _spareTransactions.Clear();
            _spareTransactions.TrimExcess();
        }
    }
}
