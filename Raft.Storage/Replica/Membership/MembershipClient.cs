namespace Raft.Storage.Membership;

/// <summary>
/// Sends one <see cref="MembershipRequest"/> to the leader, which it finds by following redirects. The request is
/// idempotent, so it is repeated, even across a change of leader, until it is settled. A request is settled when it has
/// succeeded or has been refused permanently.
/// </summary>
internal sealed class MembershipClient(MembershipContext context, MembershipRequest request)
{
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
    /// The reply that settles the request, and its sender. Without such a reply, the status is Retry or Denied. Retry
    /// means that a later attempt may succeed. Denied means that no address will serve this client, because of a wrong
    /// password or an unknown host.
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

            // Keep the latest reply. The exception is a kept transient failure: it shows that a retry may succeed, so
            // only another transient failure replaces it.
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
