namespace Raft.Storage.LowLevel;

/// <summary>
/// Sends one <see cref="MembershipRequest"/> to the leader, which it finds by following redirects. Requests are
/// idempotent, so the request is repeated, also across a change of leader, until it is settled: it has succeeded or is
/// refused for good.
/// </summary>
internal sealed class MembershipClient(MembershipContext context, MembershipRequest request)
{
    /// <summary>The pause between two rounds of attempts.</summary>
    public static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Whether a leader may have appended the change, although no reply has confirmed it.</summary>
    public bool MayTakeEffect { get; private set; }

    /// <summary>Called with the address and the reply of each failed attempt.</summary>
    public Action<string, MembershipReply>? Failed { get; set; }

    /// <summary>Repeats the request until it has succeeded or is refused for good.</summary>
    public async Task<MembershipReply> SendUntilSettledAsync(
        IReadOnlyList<string> addresses, CancellationToken cancellation)
    {
        while (true)
        {
            (_, MembershipReply reply) = await SendAsync(addresses, cancellation, cancellation).ConfigureAwait(false);
            if (IsSettled(reply))
                return reply;

            await Platform.Delay(RetryInterval, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Tries each address, and each address that a redirect names, at most once.</summary>
    /// <param name="addresses">The addresses of the known members.</param>
    /// <param name="stopRetrying">Prevents further attempts, but lets the current attempt finish.</param>
    /// <param name="cancellation">Prevents further attempts, and aborts the current attempt.</param>
    /// <returns>
    /// The reply that settles the request, and its sender. Otherwise the status is Retry if any node may serve a later
    /// attempt, and Denied if none will.
    /// </returns>
    public async Task<(string From, MembershipReply Reply)> SendAsync(
        IReadOnlyList<string> addresses, CancellationToken stopRetrying, CancellationToken cancellation)
    {
        Stack<string> candidates = new(addresses.Reverse());
        HashSet<string> tried = new(StringComparer.OrdinalIgnoreCase);
        (string From, MembershipReply Reply) result = ("", new(MembershipStatus.Denied, "no address answered"));
        while (!stopRetrying.IsCancellationRequested && !cancellation.IsCancellationRequested
            && candidates.TryPop(out string? address))
        {
            // During an election, members may redirect to each other.
            if (!tried.Add(address))
                continue;

            MembershipReply reply = await SendOnceAsync(address, cancellation).ConfigureAwait(false);
            MayTakeEffect |= reply.Status == MembershipStatus.InDoubt;
            if (reply.Status == MembershipStatus.Redirect)
            {
                candidates.Push(reply.Text);
                reply = reply with { Text = $"the leader is at {reply.Text}" };
            }

            if (reply.Status != MembershipStatus.Done)
                Failed?.Invoke(address, reply);

            if (IsSettled(reply))
                return (address, reply);

            if (IsTransient(reply) || !IsTransient(result.Reply))
                result = (address, reply);
        }

        return result.Reply.Status == MembershipStatus.Denied
            ? result : (result.From, result.Reply with { Status = MembershipStatus.Retry });
    }

    private static bool IsSettled(MembershipReply reply) =>
        reply.Status is MembershipStatus.Done or MembershipStatus.Refused or MembershipStatus.NoSuchMember;

    private static bool IsTransient(MembershipReply reply) =>
        reply.Status is MembershipStatus.Retry or MembershipStatus.InDoubt;

    private async Task<MembershipReply> SendOnceAsync(string address, CancellationToken cancellation)
    {
        using CancellationTokenSource limit =
            MembershipContext.NewTimeout(context.Options.RequestTimeout, cancellation);
        try
        {
            return await context.Protocol.SendAsync(address, request, limit.Token).ConfigureAwait(false);
        }
        catch (IOException exception)
        {
            return HostNames.IsLookupFailure(exception)
                ? new MembershipReply(MembershipStatus.Denied, $"the name cannot be resolved ({exception.Message})")
                : new MembershipReply(MembershipStatus.Retry, exception.Message);
        }
    }
}
