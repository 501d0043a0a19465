namespace Redis.Server.Modules.Sharding;

/// <summary>
/// raft.follower-proxy with several groups: what one refuses because another has the key, or because the key is on its
/// way, is asked again there, or a little later. So a client that knows one Redis notices nothing. Each request is
/// asked again when all before it are answered. Application's turn.
/// </summary>
internal sealed class Redirections(GroupProxy proxy, ShardState shards, CommandTable table, RaftSection options,
    IApplyLoop application, Func<string?> ownLeader)
{
    // So often in a row it goes on at once; then the groups disagree for a moment.
    private const int Quick = 3;
    private const int ShortestPause = 20;
    private const int LongestPause = 200;

    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Asks the request whose turn it is again; false when its refusal is the reply.
    /// </summary>
    /// <param name="stream">Whose.</param>
    /// <param name="refusal">The error reply.</param>
    /// <param name="asked">The payload that was refused.</param>
    public bool TryFollow(RequestStream stream, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> asked)
    {
        long number = stream.Taken + 1;
        long now = Environment.TickCount64;
        if (!proxy.IsOn || stream.Client.IsProxied || stream.IsMuted || !SlotRefusal.IsOne(refusal)
            || stream.Head is not { } head || (IsWatch(head) && !stream.Routing.IsFirstWatch))
        {
            return false; // what is watched has to be in one place
        }

        Pursuit pursuit = stream.Routing.Pursuit is { } known && known.Number == number ? known
            : new Pursuit(number, now + (long)options.ProxyResponseTimeout.TotalMilliseconds);
        string? address = SlotRefusal.AddressIn(refusal);
        pursuit.Hops = address is null ? 0 : pursuit.Hops + 1;
        bool isQuick = pursuit.Hops is > 0 and <= Quick;
        if (now >= pursuit.Until && !isQuick)
            return false;

        stream.Routing.Pursuit = pursuit;
        bool isAsk = SlotRefusal.IsAsk(refusal);
        ReadOnlySpan<byte> plain = Envelope.WithoutLogHeaders(asked.Span);
        AskingPayload.Take(ref plain);
        byte[] payload = isAsk ? AskingPayload.Wrap(plain) : plain.ToArray();
        head.MarkRelayed(payload);
        if (isQuick)
        {
            Send(stream, address);
            return true;
        }

        pursuit.Pause = Math.Clamp(2 * pursuit.Pause, ShortestPause, LongestPause);
        _ = Task.Delay(pursuit.Pause).ContinueWith(_ => application.Post(() => SendLater(stream, number, isAsk ? address : null)),
            TaskScheduler.Default);
        return true;
    }

    private static bool IsWatch(ClientRequest request) => request.Command?.Has(CommandTraits.Watches) == true;

    private void SendLater(RequestStream stream, long number, string? address)
    {
        if (stream.Head is { State: RequestState.Relayed } head && head.Number == number)
            Send(stream, address);
    }

    /// <param name="stream">Whose head goes.</param>
    /// <param name="address">Where to; null: to the group that serves the key, as far as is known here.</param>
    private void Send(RequestStream stream, string? address)
    {
        ClientRequest head = stream.Head!;
        ShardTable? groups = shards.Table;
        ShardGroup? group = groups is null ? null
            : address is not null ? groups.GroupAt(address) ?? groups.Own
            : _commands.FirstSlot(head.Payload.Span) is { } slot ? groups.Serving(slot) : groups.Own;
        address ??= group == groups?.Own ? ownLeader() : null;
        ProxyLink? link = group is null ? null : proxy.LinkTo(group, address);
        if (link is null)
        {
            application.Add(Work.Resolve(stream, stream.Taken + 1, Admission.NoLeader));
            application.Signal();
            return;
        }

        bool watches = IsWatch(head);
        if (watches)
        {
            stream.Routing.WatchedAt = link;
            stream.Watches = new WatchSet(); // the one that was sent elsewhere before counts as changed
            stream.Watches.OnWatchSent();
        }

        ProxyTraits traits = (watches ? ProxyTraits.None : ProxyTraits.Writes)
            | (head.Watches is null ? ProxyTraits.None : ProxyTraits.EndsWatch);
        link.Send(stream, [new ProxyCandidate(traits, head.Payload, stream.Taken + 1, head.MayBlock,
            watches ? stream.Watches : null, head.Watches)]);
        link.Flush();
        if (stream.HasEnded)
            link.Tell(stream, ProxyNote.End); // otherwise its end is still to come, and told then
    }
}
