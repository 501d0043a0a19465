using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Sharding;

/// <summary>Creates a node's sharding objects, and forwards the node's calls to them.</summary>
internal sealed class ShardingService : IShardRouter, IModuleService
{
    private readonly ModuleContext _node;
    private readonly GroupRelay _relay;
    private readonly Redirections _redirections;
    private readonly RelayedReplies _replies;
    private readonly SlotQueryBarrier _slotQueries;
    private bool _wasRelaying;
    private (ShardTable? Table, EventClass Notifications) _subscribersCheckedFor;

    public ShardingService(ModuleContext node)
    {
        _node = node;
        ILogger logger = node.Loggers.CreateRaftLogger<ShardingService>();
        State = ShardState.Of(node.Engine);
        SingleGroup = new SingleGroupOptions(node.Options, State, node.Loggers.CreateLogger<ShardingService>());
        Proposals = new ShardProposals(node.Proposer, node.Group.Self, State);
        Clocks = new GroupClocks(() => NextEntryTime, node.Options.Raft,
            node.Loggers.CreateLogger<ShardingService>());
        Migration = new KeyMigration(node.ApplyLoop, node.NodeClient, Proposals, State,
            node.Engine.Databases[0], Clocks,
            node.Options, node.Loggers.CreateLogger<ShardingService>());
        _relay = new GroupRelay(node.NodeClient.Dial, node.Group.Self.ForPeers, node.Options, State,
            new RelayPayloads(node.Engine), node.ApplyLoop, node.Meter.Forwarding, logger);
        Growth = new GrowthCheck(node);
        Finder = new GroupFinder(node.NodeClient, node.Options.Raft, State, Proposals, Growth);
        Metadata = new MetadataService(node, Proposals, Finder, logger);
        _redirections = new Redirections(_relay, State, node.Engine.Table, node.Options, node.ApplyLoop,
            () => node.Group.Members.Leader?.Address);
        _slotQueries = new SlotQueryBarrier(node.ReadBarrier);
        _replies = new RelayedReplies(node.Engine, node.ApplyLoop.Observers.Invalidations);
    }

    public ShardState State { get; }

    public SingleGroupOptions SingleGroup { get; }

    public GrowthCheck Growth { get; }

    public ShardProposals Proposals { get; }

    public GroupClocks Clocks { get; }

    public KeyMigration Migration { get; }

    public GroupFinder Finder { get; }

    public MetadataService Metadata { get; }

    public bool IsEnabled => _node.Options.Sharding.IsEnabled;

    /// <summary>The timestamp of this leader's next entry, which is never before that of the last one.</summary>
    public long NextEntryTime => Math.Max(_node.Group.Time, _node.ApplyLoop.ClusterTime);

    public ITopology? Topology => State.Table;

    public bool MayDeferSlotQueries => IsEnabled && !_slotQueries.HasPassed;

    private EventClass Notifications => _node.Options.Data.NotifyKeyspaceEvents;

    public void Tick()
    {
        _relay.Tick();
        Metadata.Tick();
        SingleGroup.WarnIfIneffective();
        bool isRelaying = _relay.IsEnabled && State.HasOthers;
        if (isRelaying && !_wasRelaying)
            _node.ApplyLoop.Post(DisconnectBroadcastTrackers);

        _wasRelaying = isRelaying;
        (ShardTable? Table, EventClass Notifications) present = (State.Table, Notifications);
        if (present != _subscribersCheckedFor && State.HasOthers && PartialNotifications.AreOn(present.Notifications))
            _node.ApplyLoop.Post(DisconnectPartialSubscribers);

        _subscribersCheckedFor = present;
    }

    public LocalResult AnswerWhenCaughtUp(ClientConnection client, RespWriter reply, Action<RespWriter> answer) =>
        _slotQueries.Answer(client, reply, answer);

    /// <summary>Proposes an entry, and replies to the client with its outcome.</summary>
    public LocalResult Propose(ClientConnection client, ShardWriter entry) =>
        ShardCommands.Defer(client, Proposals.RunAsync(entry));

    public IConnectionRoute? RouteOf(ClientConnection client)
    {
        if (!_relay.IsEnabled || _node.Status.State != NodeState.Up)
            return null;

        return client.Requests.Routing.Route ??= new ClientRoute(_node.Commands, State, _relay, client);
    }

    public bool SpansGroups(RequestQueue queue) => KeylessRequests.SpansGroups(queue, State.Table);

    public byte[]? RefusalOf(ClientConnection client, Command command, CommandArgs args, bool hasToken) =>
        State.Table is { } table
            ? KeylessRequests.RefusalOf(client, command, args, hasToken, table, _relay.IsEnabled)
            : null;

    public string? RefusalOfSubscription(RequestQueue queue, SubscriptionKind kind, byte[][] names) =>
        WouldMissNotifications(queue, kind, names) ? PartialNotifications.Error : null;

    public void ReleaseElsewhere(ClientConnection client, CommandArgs args)
    {
        if (_relay.IsEnabled)
            _relay.Release(client.Requests.Client.UserName, args.From(1).ToList());
    }

    public Task WaitForCapacityAsync() => _relay.WaitForCapacityAsync();

    public bool TryRedirect(RequestQueue queue, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> payload) =>
        _redirections.TryFollow(queue, refusal, payload);

    public void WriteRelayedReply(RequestQueue queue, ClientRequest request, RespWriter reply) =>
        _replies.Write(queue, request, reply);

    public bool TryHoldReply(RequestQueue queue, RespWriter reply) => Metadata.TryHoldReply(queue, reply);

    public bool Unblock(RequestQueue queue, UnblockReason reason) => _relay.Notify(queue, reason switch
    {
        UnblockReason.Disconnected => RelayNote.End,
        UnblockReason.Error => RelayNote.Unblock,
        _ => RelayNote.TimeOut,
    });

    public IPeerReceiver AcceptRelay(Transport transport, string address) => new RelayInlet(transport, address, _node);

    public void WriteInfo(StringBuilder text) => text.Append(CultureInfo.InvariantCulture,
        $"raft_migrated_keys:{Migration.Moved}\r\n"
        + $"raft_migration_lock_max_microseconds:{(long)Migration.LongestLock.TotalMicroseconds}\r\n");

    public void Dispose()
    {
        Metadata.Dispose();
        _relay.Dispose();
    }

    private bool WouldMissNotifications(RequestQueue queue, SubscriptionKind kind, byte[][] names) =>
        State.Table is { } table && KeylessRequests.SpansGroups(queue, table)
        && Array.Exists(names, name => PartialNotifications.WouldMiss(kind, name, Notifications, table));

    /// <summary>Ends the subscriptions that would be refused now, since slots or notifications have changed.</summary>
    private void DisconnectPartialSubscribers()
    {
        SubscriptionKind[] kinds = Enum.GetValues<SubscriptionKind>();
        foreach (ClientConnection client in _node.Clients.All.ToArray())
        {
            if (client.Requests.Subscriber is not { Subscriptions.Total: > 0 } subscriber)
                continue;

            Subscriptions held = subscriber.Subscriptions;
            if (Array.Exists(kinds, kind => WouldMissNotifications(client.Requests, kind, held.NamesOf(kind))))
                _node.ApplyLoop.Observers.Channels.Disconnect(subscriber);
        }
    }

    /// <summary>
    /// BCAST would miss the writes of other groups, so the caches of its clients would stay stale. A client drops its
    /// cache when the connection for invalidations ends, and is refused BCAST from then on.
    /// </summary>
    private void DisconnectBroadcastTrackers()
    {
        foreach (ClientConnection client in _node.Clients.All.ToArray())
        {
            if (client.Requests.Tracking is not { } tracker || !tracker.Has(TrackingModes.Broadcast))
                continue;

            _node.ApplyLoop.Observers.Invalidations.InvalidateAllNow(tracker); // also at another node's client
            _node.Clients.Find(tracker.Redirect)?.Kill();
            client.Kill();
        }
    }
}
