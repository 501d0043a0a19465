namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Finds the requests that must keep their place in the <see cref="ArrivalOrder"/> although their connection waits for
/// an earlier reply, as SUBSCRIBE does when it is pipelined after HELLO. One for each connection that needs it.
/// </summary>
internal sealed class Lookahead(ClientConnection client)
{
    // The search is short, because other connections must wait for every request before the one that is found.
    private const int MaxRequests = 16;
    private const int MaxBytes = 16 * 1024;

    private readonly RequestParser _parser = new() { MaxBulkLength = MaxBytes };

    /// <summary>
    /// Whether a request takes one round trip at most. Other clients do not wait for a slower request, and would not in
    /// Redis either.
    /// </summary>
    public static bool IsPrompt(Command command, CommandArgs args)
    {
        if (command.IsForAllGroups)
            return false;
        if (command is not LocalCommand local)
            return !command.Accepts(args.Count) || !command.MayWait(args); // a wrong arity fails at once
        // Subscriptions, MONITOR, RESET and CLIENT TRACKING are prompt, except for tracking with REDIRECT.
        if (local.ChangesObserver)
            return local.Subscription is not null || !Redirects(args);

        return local.Role != LocalRole.Wait && !local.IsWrite && !local.Has(CommandFlags.Admin);
    }

    /// <summary>
    /// The length of the unread input up to the end of the last request that must keep its place; 0 if there is none.
    /// </summary>
    /// <param name="includesWrites">Whether writes keep their place too, not only requests such as SUBSCRIBE.</param>
    public int Measure(bool includesWrites)
    {
        ReadOnlySpan<byte> input = client.Socket.Unread.Span[..Math.Min(client.Socket.Length, MaxBytes)];
        int foundEnd = 0;
        for (int count = 0, end = 0; count < MaxRequests && end < input.Length; count++)
        {
            _parser.Reset();
            if (_parser.Parse(input[end..], out int length) != ParseStatus.Complete || _parser.Count == 0)
                break;

            CommandArgs args = _parser.Args(_parser.Frame(input[end..], length));
            end += length;
            if (Gate.Unwrap(client, client.Commands.Lookup(args), ref args) is not { } command)
                continue;

            // EXEC keeps its place if a request that it may run would do so.
            bool isOrderedExec =
                TransactionControl.IsExec(command) && (foundEnd > 0 || client.Transaction.ChangesObserver);
            bool keepsPlace;
            if (command is LocalCommand local)
                keepsPlace = local.ChangesObserver;
            else
                keepsPlace = isOrderedExec || (includesWrites && command.MayWrite);
            if (keepsPlace)
                foundEnd = end;

            if (!IsPrompt(command, args))
                break;
        }

        return foundEnd;
    }

    /// <summary>Whether CLIENT TRACKING has a REDIRECT target, whose node it may have to wait for.</summary>
    private static bool Redirects(CommandArgs args)
    {
        bool redirects = false;
        const int firstOption = 3; // CLIENT TRACKING ON|OFF option ...
        for (int i = firstOption; i < args.Count; i++)
            redirects |= args.Is(i, "redirect"u8);

        return redirects;
    }
}
