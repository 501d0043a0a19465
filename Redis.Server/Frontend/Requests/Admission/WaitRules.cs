using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Decides what a client's request must wait for before the <see cref="Gate"/> checks it: CLIENT PAUSE, the election of
/// a leader, or earlier requests of other connections (<see cref="ArrivalOrder"/>). Network thread only.
/// </summary>
internal readonly struct WaitRules(PipelineContext node, ClientConnection client, RequestPipeline pipeline, Gate gate)
{
    // Whether the client is a subscriber or a monitor (ReceivesPushes), or uses CLIENT TRACKING.
    private bool ObservesWrites => client.ReceivesPushes || client.Requests.Tracking is not null;

    /// <summary>
    /// The pause for whose end the request has to wait. A request that would be refused anyway does not wait. As in
    /// Redis, CLIENT PAUSE also holds back a request that MULTI would only queue.
    /// </summary>
    public PauseReason FindPause(Command? command, CommandArgs args)
    {
        if (command is null || IsExemptFromPauses(command, args))
            return PauseReason.None;

        // They are read in the order of ArrivalOrder.IsAnyPauseActive.
        bool awaitsLeader = node.Group.Is(NodeCondition.Paused) && !node.Group.Is(NodeCondition.Detached);
        bool isInDoubt = node.Clients.Pause.Doubt.HoldsWrites;
        if (IsHeldByClientPause(command, args))
            return PauseReason.Clients;

        if (awaitsLeader && node.Group.Is(ConditionsThatHoldBack(command, args)))
            return PauseReason.Election;

        // Requests such as SUBSCRIBE wait too, so that they keep their order among the writes.
        bool awaitsAnswer = isInDoubt && OrderingOf(command) != Ordering.None;
        return awaitsAnswer ? PauseReason.Doubt : PauseReason.None;
    }

    /// <summary>
    /// How a request is ordered among those of other connections: as a write, as a change of what its client observes
    /// (Observer, such as SUBSCRIBE), or not at all.
    /// </summary>
    public Ordering OrderingOf(Command? command)
    {
        if (command is null || client.Info.ModulePort is not null || gate.NeedsAuth(command))
            return Ordering.None;

        // RESET runs at once even inside MULTI, and ends subscriptions, tracking and MONITOR.
        if (command is LocalCommand { Role: LocalRole.Reset })
            return ObservesWrites ? Ordering.Observer : Ordering.None;

        if (client.Transaction.IsOpen)
            return TransactionControl.IsExec(command) ? OrderingOfExec(client.Transaction) : Ordering.None;

        if (command is LocalCommand local)
            return local.ChangesObserver ? Ordering.Observer : Ordering.None;
        if (command.MayWrite)
            return Ordering.Write;
        return Ordering.None;
    }

    /// <summary>
    /// Whether a request is a Sentinel's hello message during a pause of writes. The Sentinel's PING would otherwise
    /// wait behind it, and the Sentinel would replace a master that is only paused.
    /// </summary>
    /// <remarks>
    /// It then reaches only this node's subscribers, as on a Redis replica, and so changes no replication offset.
    /// That is enough, because a Sentinel sends it to each server and to each other Sentinel.
    /// </remarks>
    public static bool PassesPause(PipelineContext node, ClientConnection client, Command command, CommandArgs args) =>
        client.Info.Sentinel is not null && node.Clients.Pause.Kind == PauseKind.Write && !client.Transaction.IsOpen
        && SentinelClient.IsHello(command, args);

    private static Ordering OrderingOfExec(TransactionQueue queue)
    {
        Ordering ordering = queue.MayWrite ? Ordering.Write : Ordering.None;
        return queue.ChangesObserver ? ordering | Ordering.Observer : ordering;
    }

    private bool IsExemptFromPauses(Command command, CommandArgs args)
    {
        // The election itself may need the connection that a peer's handshake opens.
        if (!command.Accepts(args.Count) || command == PeerHandshake.Row)
            return true;

        bool isAnsweredOnNetworkThread = node.Handlers.Find(command)?.InlineReply is not null;
        if (isAnsweredOnNetworkThread || gate.NeedsAuth(command))
            return true;

        return command is LocalCommand { IgnoresPauseIf: { } ignoresPause } && ignoresPause(args);
    }

    private bool IsHeldByClientPause(Command command, CommandArgs args) => node.Clients.Pause.Kind switch
    {
        PauseKind.All when gate.Barrier.IsPeerLogin(command, args) => false, // it precedes a request of another node
        PauseKind.All => node.Clients.Pause.DrainsAll || client.Transaction.IsOpen || !ServesOperator(command, args),
        PauseKind.Write => IsHeldByWritePause(command, args),
        _ => false,
    };

    /// <summary>
    /// Whether an operator needs a request to find a pause of all commands and to end it. That includes what redis-cli
    /// and the client libraries send when they connect. A pause survives restarts, so there is no other way out.
    /// </summary>
    private static bool ServesOperator(Command command, CommandArgs args) => command.FullName switch
    {
        "client|unpause" => true,
        "auth" or "hello" or "select" or "client|setinfo" or "client|setname" or "command|docs" => true,
        "info" => args.Count == 2 && args.Is(1, "raft"u8),
        "raft.node" => args.Is(1, "report"u8),
        _ => false,
    };

    private bool IsHeldByWritePause(Command command, CommandArgs args)
    {
        if (TransactionControl.IsExec(command))
            return client.Transaction.MayWrite;

        if (command is ScriptCommand script)
            return script.MayWrite && !node.Engine.RunsDuringWritePause(script, args);

        return command.MayWrite && !PassesPause(node, client, command, args);
    }

    /// <summary>The conditions, of which one must hold for the node's own pause to apply to a request.</summary>
    private NodeCondition ConditionsThatHoldBack(Command command, CommandArgs args) => command switch
    {
        _ when pipeline.IsRoutedToOtherGroup => NodeCondition.None,
        _ when NeedsLog(command, args) => NodeCondition.Paused,
        _ when client.Transaction.IsOpen => NodeCondition.None,

        // BUSY would close the connection of a WAIT in an outage.
        LocalCommand { Role: LocalRole.Wait } => NodeCondition.NotForwarding | NodeCondition.Busy,
        _ when node.Handlers.NeedsReplayedLog(command, args) => NodeCondition.Replaying,
        _ => NodeCondition.None,
    };

    /// <summary>Whether a request needs an entry or a read index.</summary>
    private bool NeedsLog(Command command, CommandArgs args) => command switch
    {
        // Inside MULTI only EXEC runs anything. An EXEC with arguments has conditions (such as IFEQ) that read keys.
        _ when client.Transaction.IsOpen => TransactionControl.IsExec(command)
            && (client.Transaction is { AccessesData: true } or { HasWrite: true } || args.Count > 1),
        LocalCommand local => client.Info.ModulePort is null && (local.Subscription is not null
            || (local.Role == LocalRole.Reset && client.HasSubscriptions)),
        _ => command.EntersLog || !client.Requests.AllowsFollowerReads,
    };
}
