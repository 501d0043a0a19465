namespace Redis.Server.Proxy;

/// <summary>Finds out which of a lost link's calls have run, before any is sent again.</summary>
/// <remarks>
/// Plain resending would let <c>GET data; DEL lock</c> read the next owner's data, and let a write that was refused
/// succeed after later ones. A fence uses up a token unless its request has done so. The old node may still be running
/// the calls from the first to the last, so they are fenced from the last to the first. What has run is then a prefix,
/// which cannot grow. Its writes are resent for their stored replies, and its other calls read the state before the
/// next of those writes. The calls after the prefix are new.
/// </remarks>
internal static class Fences
{
    /// <param name="core">The proxy.</param>
    /// <param name="calls">The client's calls.</param>
    /// <param name="group">The id of the group whose node has got the calls.</param>
    /// <param name="node">The new link.</param>
    public static void Send(ProxyCore core, CallQueue calls, string group, ILink node)
    {
        for (long number = calls.ResentEnd - 1; number >= calls.First; number--)
        {
            ref Call call = ref calls[number];
            if (call.MayHaveRunEarlier && !ResendRules.MayResend(call, core.Moment))
            {
                call.Settle(Frames.OutcomeUnknown);
            }
            else if (call is { State: CallState.Lost, Token: not 0 })
            {
                SendFence(core.Tokens.TextOf(call.Token), group, calls, number, node);
                calls.Expect(Purpose.Fence, number);
            }
        }
    }

    public static void OnReply(ref Call call, ReadOnlySpan<byte> reply)
    {
        if (Frames.IsError(reply))
            call.Settle(Frames.OutcomeUnknown);
        else
            call.Become(Frames.Count(reply) == 0 ? CallState.New : CallState.Ran);
    }

    /// <summary>Marks the calls that a write has overtaken, and returns the last that has run; -1 if none.</summary>
    public static long Conclude(CallQueue calls, Tokens tokens)
    {
        long lastRun = -1;
        long nextWrite = 0;
        for (long number = calls.ResentEnd - 1; number >= calls.First; number--)
        {
            ref Call call = ref calls[number];
            if (call.State == CallState.Ran)
            {
                lastRun = Math.Max(lastRun, number);
                nextWrite = call.Token;
            }
            else if (call.State == CallState.Lost || call.Answer == Frames.OutcomeUnknown)
            {
                nextWrite = tokens.Next(); // no node knows the state before this one, so the earlier reads fail
            }
            else if (nextWrite != 0 && call.AsOf == 0)
            {
                call.AsOf = nextWrite;
                if (call.State == CallState.New)
                    call.Become(CallState.Overtaken);
            }
        }

        return lastRun;
    }

    /// <summary>A fence has the call's command, or those of its transaction, whose keys lead it to a group.</summary>
    private static void SendFence(string token, string group, CallQueue calls, long number, ILink node)
    {
        Transaction? transaction = calls[number].Transaction;
        bool isPlainExec = transaction is not null && calls.ArgsOf(calls[number]).Count == 1;
        long from = transaction is null ? number : transaction.First + 1;
        long to = isPlainExec ? number - 1 : number;
        long words = 3;
        for (long command = from; command <= to; command++)
            words += 1 + calls.ArgsOf(calls[command]).Count;

        node.SendArrayHeader(words);
        node.SendWords(ProxyProtocol.FenceCommand, token, group);
        for (long command = from; command <= to; command++)
        {
            CommandArgs args = calls.ArgsOf(calls[command]);
            node.SendWords(args.Count.ToString(System.Globalization.CultureInfo.InvariantCulture));
            for (int i = 0; i < args.Count; i++)
                node.SendWord(args[i]);
        }
    }
}
