namespace Redis.Server.Proxy;

/// <summary>Decides which calls may be sent again, and what a reply to such a call proves.</summary>
internal static class ResendRules
{
    /// <summary>The milliseconds for which a token is resent. Nodes keep its reply twice as long by default.</summary>
    public const long TokenLifetime = 5 * 60_000;

    private static readonly Refusal[] NodeRefusals =
    [
        Refusal.Transferring, Refusal.Overloaded, Refusal.NoLeader, Refusal.NotRelayed, Refusal.Loading,
        Refusal.LogNotReplayed, Refusal.Held, Refusal.NoCluster, Refusal.Joining, Refusal.InDoubt, Refusal.NoQuorum,
        Refusal.NoReply,
    ];

    private static ReadOnlySpan<byte> ExecRefused => "-EXECABORT Transaction discarded because of:"u8;

    /// <summary>Marks the calls that may see a later write of their connection if they are resent.</summary>
    public static void MarkOvertaken(CallQueue calls)
    {
        WrittenKeys written = new();
        long exec = -1; // of the transaction that a queued call belongs to; -1 if it does not run
        bool replacesFunctions = false;
        for (long number = calls.End - 1; number >= calls.First; number--)
        {
            ref Call call = ref calls[number];
            if (!call.IsQueued)
                exec = call.Verb == Verb.Exec ? number : -1;
            else if (exec < 0)
                continue;

            ref Call owner = ref calls[call.IsQueued ? exec : number];
            bool mayRead = call.Row.Kind == CallKind.Read || call.IsScript;
            if (mayRead && written.Overlaps(call.Row.Keys, calls.ArgsOf(call)))
                owner.IsOvertaken = true;

            // The conditions of EXEC read keys too, even if its commands do not.
            if (call.Verb == Verb.Exec && calls.ArgsOf(call) is { Count: > 1 } conditions
                && written.Overlaps(KeyScope.AnyArgument, conditions))
            {
                call.IsOvertaken = true;
                call.Kind = call.Kind == CallKind.Harmless ? CallKind.Read : call.Kind;
            }

            // A function that has only read has left no reply with its token, and would now run the later code.
            if (replacesFunctions && call.Row.Name is "fcall" or "fcall_ro")
            {
                owner.IsOvertaken = true;
                call.Kind = call is { IsScript: true, Kind: CallKind.Write } ? CallKind.Unrepeatable : call.Kind;
            }

            replacesFunctions |= call.Row.Kind == CallKind.Write && owner.Copies > 0
                && call.Row.Name.StartsWith("function|", StringComparison.Ordinal);

            // A call that was answered with "outcome unknown" may have run, too.
            if (call.Row.Kind >= CallKind.Write && owner.Copies > 0)
                written.Add(call.Row.Keys, calls.ArgsOf(call));
        }
    }

    /// <summary>What the client gets because a call must not be sent (again); null if it may be.</summary>
    public static byte[]? AnswerInsteadOfSending(in Call call, Moment now, int protocol)
    {
        if (call.IsQueued || call.Answer is not null)
            return null;
        if (call.IsInDoubt && (call.Kind == CallKind.Unrepeatable || now.Since(call.SentAt) >= TokenLifetime))
            return Frames.OutcomeUnknown;
        if (call is { Verb: Verb.Exec, Watch.IsLost: true })
            return protocol == 3 ? Frames.Resp3Null : Frames.Resp2Null;
        return call is { Kind: CallKind.Read, IsOvertaken: true, Verb: not Verb.Watch } ? Frames.ReadOvertaken : null;
    }

    /// <summary>Whether an error says that the node cannot serve the call now, so that it is sent again.</summary>
    /// <param name="call">The call.</param>
    /// <param name="error">Its reply.</param>
    /// <param name="knowsProxy">Whether the node ends the connection where it would refuse a read or write.</param>
    public static bool IsRefusal(in Call call, ReadOnlySpan<byte> error, bool knowsProxy)
    {
        bool isForOperators = call is { Row.Kind: CallKind.Unrepeatable, IsQueued: false };
        if (call.Substitute is not null || isForOperators)
            return false;

        // These say nothing about an earlier copy. The second comes when that copy blocks at a node that has resumed.
        if (IsBusy(error) || error.StartsWith("-UNBLOCKED the same request"u8))
            return call.Copies > 1;

        Refusal? refusal = Refusal.Parse(error);
        if (refusal is null)
            return false;

        // A node that knows the proxy redirects only to another group.
        if (refusal.Has(RefusalTraits.Redirects))
            return !knowsProxy && refusal.Is(Refusal.Moved);

        // A script can return any error as its own result.
        if (call.IsScript)
            return !knowsProxy && HasTextOfNode(error);
        return refusal.IsAboutNode || refusal.Has(RefusalTraits.Retryable);
    }

    public static bool IsBusy(ReadOnlySpan<byte> error) =>
        error[(error.StartsWith(ExecRefused) ? ExecRefused.Length + 1 : 1)..].StartsWith("BUSY Redis is busy"u8);

    public static bool IsAbortedTransaction(ReadOnlySpan<byte> reply) => reply.StartsWith("-EXECABORT "u8);

    public static bool IsTimeout(ReadOnlySpan<byte> reply) => reply.StartsWith("-TIMEOUT "u8);

    /// <summary>The error that the client gets in place of a node's; null to pass that one on.</summary>
    public static byte[]? Translate(in Call call, ReadOnlySpan<byte> error)
    {
        // Nodes do not store these errors with a token, so an earlier copy may have run, or may yet run.
        Refusal? refusal = Refusal.Parse(error);
        if (call.IsInDoubt && call.Copies > 1 && (refusal is not null || IsAbortedTransaction(error)))
            return error.StartsWith("-UNBLOCKED client"u8) ? null : Frames.OutcomeUnknown;

        // The proxy's check has used the token of a blocked call, which then ends without a reply, or of a script.
        // Any other write has run in another database, as after a SELECT whose error was lost.
        if (call.Token != 0 && call.Copies > 1 && IsTokenReused(error))
            return call.Blocks ? [] : call.IsScript ? Frames.NotServed : Frames.OutcomeUnknown;

        bool isForKey = call.Kind is CallKind.Read or CallKind.Write || call.Verb is Verb.Exec or Verb.Subscription;
        return isForKey && !call.IsScript && refusal?.Has(RefusalTraits.Redirects) == true ? Frames.OtherGroup : null;
    }

    /// <summary>
    /// Judges the reply to a resent script. A node ignores the token of a script that only reads, and does not store an
    /// error such as NOSCRIPT. So the proxy follows the script with a request that has the same token and no effect. If
    /// that one succeeds, no copy of the script has written, and none can do so any more.
    /// </summary>
    public static void OnScriptChecked(ref Call script, ReadOnlySpan<byte> check)
    {
        bool hasResult = !Frames.IsError(script.HeldReply);
        if (hasResult && script.IsOvertaken && !IsTokenReused(check))
        {
            script.Answer = Frames.OutcomeUnknown;
        }
        else if (!Frames.IsError(check))
        {
            // The check that followed an earlier copy has used the token, so this copy could not run either.
            if (IsTokenReused(script.HeldReply))
                script.Answer = Frames.NotServed;

            // The token is not released, because it is what keeps an earlier copy from running.
            script.Token = 0;
            script.Copies = 1;
        }
    }

    private static bool IsTokenReused(ReadOnlySpan<byte> reply) =>
        reply.StartsWith("-ERR the token belongs to another request"u8);

    private static bool HasTextOfNode(ReadOnlySpan<byte> error)
    {
        foreach (Refusal refusal in NodeRefusals)
        {
            if (error.StartsWith(refusal.Reply.AsSpan(..^2)))
                return true;
        }

        return false;
    }

    /// <summary>Hashes of keys, whatever their database. A collision only fails a read that could be resent.</summary>
    private sealed class WrittenKeys
    {
        private const int ScriptKeysStart = 3;
        private const int MaxHashedBytes = 1024;

        private readonly HashSet<ulong> _keys = [];
        private bool _hasAllKeys;
        private bool _hasCode;

        public void Add(KeyScope scope, CommandArgs args)
        {
            _hasCode |= scope == KeyScope.Code;
            _hasAllKeys |= CoversAllKeys(scope, args);
            (int first, int count) = Arguments(scope, args);
            for (int i = first; i < first + count; i++)
                _keys.Add(Hash(args[i]));
        }

        public bool Overlaps(KeyScope scope, CommandArgs args)
        {
            if (scope is KeyScope.Code or KeyScope.None)
                return scope == KeyScope.Code && _hasCode;
            if (_hasAllKeys || CoversAllKeys(scope, args))
                return _hasAllKeys || _keys.Count > 0;

            (int first, int count) = Arguments(scope, args);
            for (int i = first; i < first + count; i++)
            {
                if (_keys.Contains(Hash(args[i])))
                    return true;
            }

            return false;
        }

        private static bool CoversAllKeys(KeyScope scope, CommandArgs args) =>
            scope == KeyScope.AllKeys || (scope == KeyScope.ScriptKeys && args.Count > 2 && args.Is(2, "0"u8));

        private static (int First, int Count) Arguments(KeyScope scope, CommandArgs args) => scope switch
        {
            KeyScope.FirstArgument => (1, Math.Min(1, args.Count - 1)),
            KeyScope.AnyArgument => (1, args.Count - 1),
            KeyScope.ScriptKeys => (ScriptKeysStart, args.Count - ScriptKeysStart),
            _ => (0, 0),
        };

        // FNV-1a
        private static ulong Hash(ReadOnlySpan<byte> key)
        {
            ulong hash = 0xCBF29CE484222325;
            foreach (byte next in key[..Math.Min(key.Length, MaxHashedBytes)])
                hash = (hash ^ next) * 0x100000001B3;

            return hash;
        }
    }
}
