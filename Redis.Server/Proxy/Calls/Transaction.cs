namespace Redis.Server.Proxy;

/// <summary>The calls from a MULTI to the EXEC, DISCARD or RESET that ends it, and what they amount to.</summary>
/// <remarks>
/// Its calls are kept until the last is answered, because another node needs them all. A transaction runs at its EXEC,
/// so that call has the state and the proxy's token of the whole. <see cref="CallQueue"/> reuses these objects.
/// </remarks>
internal sealed class Transaction
{
    /// <summary>The number of its MULTI.</summary>
    public long First { get; private set; }

    /// <summary>The number of the call that ends it; null until the client has sent that.</summary>
    public long? Last { get; set; }

    /// <summary>The kind of its EXEC.</summary>
    public CallKind Kind { get; private set; }

    /// <summary>The flags of its EXEC, which say among other things whether the client has given it a token.</summary>
    public CallFlags Flags { get; private set; }

    /// <summary>Whether one of its commands was refused, so that it must fail at any node.</summary>
    public bool IsRejected { get; private set; }

    /// <summary>Whether a WATCH precedes it, so that a change of a key can abort it.</summary>
    public bool DependsOnWatches { get; private set; }

    public void Begin(long multi, bool dependsOnWatches)
    {
        First = multi;
        DependsOnWatches = dependsOnWatches;
        Last = null;
        Kind = CallKind.Harmless;
        Flags = CallFlags.None;
        IsRejected = false;
    }

    public void Queue(in Call call)
    {
        // The token of a transaction that writes covers all its commands.
        if (call.Kind == CallKind.Write || (call.Kind > Kind && Kind != CallKind.Write))
            Kind = call.Kind;

        // Nodes log a transaction with the client's token even if it changes no key, so that token covers them too.
        Flags |= call.Flags;
        if (Kind == CallKind.Unrepeatable && (Flags & CallFlags.OwnToken) != 0)
            Kind = CallKind.Write;

        if (ConnectionSettings.IsSetBy(call.Verb) || call.Verb == Verb.Subscription)
            Flags |= CallFlags.ChangesConnection;
    }

    public void Reject(ref Call queued)
    {
        queued.Flags |= CallFlags.Rejected;
        IsRejected = true;
    }
}
