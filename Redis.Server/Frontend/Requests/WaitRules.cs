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
    private bool ObservesWrites => client.ApplySide.ReceivesPushes || client.Requests.Tracking is not null;

    private bool IsBusyWithScript => Scripts.Of(node.Engine).Monitor.BusyError is not null;

    /// <summary>
    /// Whether the request has to wait for the end of a pause. A request that would be refused anyway does not wait. As
    /// in Redis, CLIENT PAUSE also holds back a request that MULTI would only queue.
    /// </summary>
    public bool MustWaitForPause(CommandArgs args)
    {
        // Skip RedisRaft's optional prefix, as in "RAFT SET key value", and a token.
        Command? command = Gate.Unwrap(client, client.Commands.Lookup(args), ref args);

        if (command is null || IsExemptFromPauses(command, args))
            return false;

        // There are two pauses: the node's own while it waits for a leader, and CLIENT PAUSE.
        if (node.Submitter.ElectionPause.IsActive && NeedsLeader(command, args))
            return true;

        return node.Clients.Pause.Kind switch
        {
            PauseKind.All => true,
            PauseKind.Write => IsHeldByWritePause(command, args),
            _ => false,
        };
    }

    /// <summary>
    /// How a request is ordered among those of other connections: as a write, as a change of what its client observes
    /// (Observer, such as SUBSCRIBE), or not at all. Pass the command that Gate.Unwrap returns.
    /// </summary>
    public Ordering OrderingOf(Command? command)
    {
        if (command is null || client.Session.ModulePort is not null || gate.NeedsAuth(command))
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

    private bool IsHeldByWritePause(Command command, CommandArgs args)
    {
        if (TransactionControl.IsExec(command))
            return client.Transaction.MayWrite;

        if (command is ScriptCommand script)
            return script.MayWrite && !script.RunsDuringWritePause(Scripts.Of(node.Engine), args);

        return command.MayWrite;
    }

    private bool NeedsLeader(Command command, CommandArgs args)
    {
        if (node.Status.State is not (NodeState.Up or NodeState.Loading) || pipeline.IsRoutedToOtherGroup)
            return false;

        // Inside MULTI only EXEC runs anything. An EXEC with arguments has conditions (such as IFEQ) that read keys.
        if (client.Transaction.IsOpen)
        {
            return TransactionControl.IsExec(command)
                && (client.Transaction is { AccessesData: true } or { HasWrite: true } || args.Count > 1);
        }

        // A subscription has a position in the log, and must not overtake the writes that wait.
        if (command is LocalCommand { Subscription: not null }
            || (command is LocalCommand { Role: LocalRole.Reset } && client.ApplySide.Subscriptions.Total > 0))
        {
            return client.Session.ModulePort is null;
        }

        if (node.Group.IsReplayingLog && node.Handlers.NeedsReplayedLog(command, args))
            return true;

        // Of the other node-local commands, only WAIT may need a leader: BUSY would close its connection in an outage.
        // A data command needs a leader unless it is a read after READONLY.
        if (command is LocalCommand local)
            return local.Role == LocalRole.Wait && (!node.Group.ForwardsRequests || IsBusyWithScript);
        return command.EntersLog || !client.Requests.AllowsFollowerReads;
    }
}
