namespace Redis.Server.Modules.Sharding;

/// <summary>
/// raft.follower-proxy with several groups: where a client's requests go. They are under way to one group at a time,
/// and a request for another group waits until they are answered. So they take effect in their order, as in one Redis.
/// Network thread only.
/// </summary>
internal sealed class ClientRoute(CommandTable commands, ShardState shards, GroupProxy groups, ClientConnection client)
    : IConnectionRoute
{
    private readonly PayloadCommands _commands = new(commands);
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private ShardTable? _table;
    private int? _watched;

    /// <summary>The leader of another group that has the requests; null: this node's own group has them.</summary>
    public ProxyLink? Place { get; private set; }

    public bool IsRemote => Place is not null;

    /// <summary>Nothing may follow the latest request until it is answered: its slot is being moved.</summary>
    public bool GoesAlone { get; private set; }

    /// <summary>The latest request, WATCH or EXEC, is about another group than what is watched.</summary>
    public bool IsCrossing { get; private set; }

    /// <summary>Whether a request may be staged now; if not, it may when all that is under way is answered.</summary>
    /// <param name="args">The request.</param>
    /// <param name="isIdle">Whether nothing is staged or under way.</param>
    public bool TryEnter(CommandArgs args, bool isIdle)
    {
        GoesAlone = false;
        Command? command = client.Commands.Named(args);
        bool isExec = command is not null && TransactionControl.IsExec(command);
        if (command is null or LocalCommand || (client.Transaction.IsOpen && !isExec))
            return true;

        if (!isIdle && client.Requests.Routing.Redirect is { } redirect && redirect.Number > client.Requests.Taken)
            return false;

        if (shards.Table is not { } table)
        {
            Place = null;
            return true;
        }

        int? slot = client.IsAsking ? null
            : isExec && SlotOfQueued() is { } queued ? queued
            : _commands.FirstSlot(command, args);
        ShardGroup group = GroupOf(slot, table);
        bool isMoving = slot is { } moving && table.Owner(moving, SlotRole.Stable) is null;
        ProxyLink? place = group == table.Own ? null : groups.LinkTo(group);
        bool asks = false;
        bool watches = command.Has(CommandTraits.Watches);
        client.Requests.Routing.IsFirstWatch = watches && client.Requests.Watches is null;
        if ((isExec || watches) && client.Requests.Watches is not null)
        {
            // Both as of now. A slot that has moved since the WATCH is no fault of the client's: EXEC is aborted where
            // it goes, because nobody watches there.
            IsCrossing = slot is not null && group != GroupOf(_watched, table);
            if (isExec && client.Requests.Routing.WatchedAt is { } watchedAt)
            {
                place = watchedAt; // another group has sent the WATCH there
                asks = isMoving;
            }
        }
        else if (watches)
        {
            IsCrossing = false;
            _watched = slot;
            client.Requests.Routing.WatchedAt = null;
        }

        if (!isIdle && (isMoving || place != Place || table != _table))
            return false;

        (Place, GoesAlone, _table) = (place, isMoving, table);
        client.IsAsking |= asks;
        return true;
    }

    public void Submit() => groups.Submit(client.Requests, Place!);

    private static ShardGroup GroupOf(int? slot, ShardTable table) =>
        (slot is { } known ? table.Serving(known) : null) ?? table.Own;

    private int? SlotOfQueued()
    {
        foreach ((Command command, byte[] frame) in client.Transaction.Frames)
        {
            _parser.Parse(frame, out _);
            if (_commands.FirstSlot(command, _parser.Args(frame)) is { } slot)
                return slot;
        }

        return null;
    }
}
