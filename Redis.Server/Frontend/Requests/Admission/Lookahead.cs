namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Scans the unread input of one waiting connection for requests that other connections must not overtake.
/// </summary>
/// <remarks>
/// For example, client A pipelines HELLO and SUBSCRIBE, and then client B sends PUBLISH. SUBSCRIBE stays unread until
/// HELLO is answered, so A could miss a message that Redis would deliver. SUBSCRIBE therefore keeps its place in the
/// node's <see cref="ArrivalOrder"/> queue, which makes PUBLISH wait for it.
/// </remarks>
internal sealed class Lookahead(ClientConnection client)
{
    // The search is short, because other connections must wait for every request before the one that is found.
    private const int MaxRequests = 16;
    private const int MaxBytes = 16 * 1024;

    private readonly RequestParser _parser = new() { MaxBulkLength = MaxBytes };

    /// <summary>
    /// Whether a request takes at most one round trip within the group, unlike BLPOP or WAIT. The scan ends at a slower
    /// request, because other clients must not wait for it, and would not in Redis either.
    /// </summary>
    public static bool IsPrompt(Command command, CommandArgs args)
    {
        // Its reply waits until all shard groups have the change.
        if (command.IsForAllGroups)
            return false;
        if (command is not LocalCommand local)
            return !MayBlock(command, args);
        // Subscriptions, MONITOR, RESET and CLIENT TRACKING are prompt, except for tracking with REDIRECT.
        // Subscriptions skip that test, because a channel may be named "redirect".
        if (local.ChangesObserver)
            return local.Subscription is not null || !Redirects(args);

        return local.Role != LocalRole.Wait && !local.IsWrite && !local.Has(CommandFlags.Admin);
    }

    /// <summary>
    /// The length of the unread input up to the end of the last request that must keep its place; 0 if there is none.
    /// </summary>
    /// <param name="includesWrites">
    /// Whether writes keep their place too, as they do during the connection's handshake.
    /// </param>
    public int Measure(bool includesWrites)
    {
        ReadOnlySpan<byte> input = client.Socket.Unread.Span[..Math.Min(client.Socket.Length, MaxBytes)];
        int foundEnd = 0;
        for (int count = 0, end = 0; count < MaxRequests && end < input.Length; count++)
        {
            _parser.Reset();
            if (_parser.Parse(input[end..], out int length) != ParseStatus.Complete || _parser.Count == 0)
                break;

            UnwrappedRequest request = new(client.Commands, _parser.Args(_parser.Frame(input[end..], length)));
            end += length;

            // An unknown command needs no place.
            if (request.Command is not { } command)
                continue;

            if (KeepsPlace(command, includesWrites, followsKeptRequest: foundEnd > 0))
                foundEnd = end;

            if (!IsPrompt(command, request.Args))
                break;
        }

        return foundEnd;
    }

    private bool KeepsPlace(Command command, bool includesWrites, bool followsKeptRequest)
    {
        if (command is LocalCommand local)
            return local.ChangesObserver;

        // Inside MULTI, a request such as SUBSCRIBE takes effect only at EXEC, so EXEC must keep its place too. That
        // request was either found earlier in this scan, or is already queued in the transaction.
        if (TransactionControl.IsExec(command) && (followsKeptRequest || client.Transaction.ChangesObserver))
            return true;

        return includesWrites && command.MayWrite;
    }

    private static bool MayBlock(Command command, CommandArgs args) =>
        command.Accepts(args.Count) && command.MayWait(args);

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
