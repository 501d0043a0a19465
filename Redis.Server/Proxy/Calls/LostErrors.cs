namespace Redis.Server.Proxy;

/// <summary>
/// Recovers the errors that were lost with a link. Nodes store no reply for a write that fails with an error such as
/// OOM or NOSCRIPT. Such a write could succeed if it were resent, although later writes have already run.
/// </summary>
internal static class LostErrors
{
    /// <summary>The number of replies to a question. The last one has the errors.</summary>
    public const int Replies = 2;

    /// <summary>Asks a new node before any call is resent. Returns false if there is nothing to ask.</summary>
    public static bool TryAsk(CallQueue calls, Tokens tokens, ILink node)
    {
        if (calls.Count == 0)
            return false;

        List<long> asked = [.. Candidates(calls).Select(number => calls[number].Token)];
        if (asked.Count > 0)
            tokens.AskForErrors(node, asked);

        return asked.Count > 0;
    }

    /// <summary>Gives the writes their errors. The calls must not have changed since the question.</summary>
    public static void Answer(CallQueue calls, ReadOnlySpan<byte> reply)
    {
        ReplyScanner scanner = default;
        ReadOnlySpan<byte> rest = reply[Frames.HeaderLength(reply)..];
        foreach (long number in Candidates(calls).ToList())
        {
            ReadOnlySpan<byte> element = rest[..scanner.Scan(rest)];
            if (element is [(byte)'$', not (byte)'-', ..])
                calls[number].AnswerWith([(byte)'-', .. element[Frames.HeaderLength(element)..]]);

            rest = rest[element.Length..];
        }
    }

    /// <summary>The writes that a later one may have overtaken, and whose only copy decides their outcome.</summary>
    private static IEnumerable<long> Candidates(CallQueue calls)
    {
        bool hasLaterWrite = false;
        for (long number = calls.End - 1; number >= calls.First; number--)
        {
            Call call = calls[number];
            if (hasLaterWrite && call is { IsInDoubt: true, Token: not 0, Copies: 1 })
                yield return number;

            hasLaterWrite |= call is { Kind: >= CallKind.Write, IsQueued: false, Copies: > 0 };
        }
    }
}
