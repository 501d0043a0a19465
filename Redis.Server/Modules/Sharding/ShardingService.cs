using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Creates a node's sharding objects, and forwards the node's calls to them.</summary>
internal sealed class ShardingService : IShardRouter, IModuleService
{
    private readonly ClientServices _services;
    private readonly GroupProxy _proxy;
    private readonly Redirections _redirections;
    private readonly RelayedReplies _replies;

    public ShardingService(ClientServices services)
    {
        _services = services;
        IServerHost host = services.Host;
        ILogger logger = services.Loggers.CreateRaftLogger<ShardingService>();
        State = ShardState.Of(services.Context);
        Proposals = new ShardProposals(host.Consensus, host.Self, State);
        Clocks = new GroupClocks(() => host.NextEntryTime, services.Options.Raft, services.Logger);
        Migration = new KeyMigration(host.ApplyLoop, host.NodeClient, Proposals, State, services.Databases[0], Clocks,
            services.Options, services.Logger);
        _proxy = new GroupProxy(host.Dial, host.Self.ForPeers, services.Options, State, host.ApplyLoop,
            host.ProxyCounters, logger);
        Finder = new GroupFinder(host.NodeClient, services.Options.Raft, State, Proposals);
        Metadata = new MetadataService(services, logger);
        _redirections = new Redirections(_proxy, State, services.Context.Table, services.Options.Raft, host.ApplyLoop,
            () => host.Consensus.LeaderAddress);
        _replies = new RelayedReplies(services.Context, services.Invalidations);
    }

    public ShardState State { get; }

    public ShardProposals Proposals { get; }

    public GroupClocks Clocks { get; }

    public KeyMigration Migration { get; }

    public GroupFinder Finder { get; }

    public MetadataService Metadata { get; }

    public bool IsEnabled => _services.Options.Sharding.IsEnabled;

    public ITopology? Topology => State.Table;

    public void Tick()
    {
        _proxy.Tick();
        Metadata.Tick();
    }

    /// <summary>
    /// Gives a new cluster the slots of raft.slot-config through a log entry, so that changing the option later has no
    /// effect. A cluster that is bootstrapped from another group's snapshot instead replaces that group in the table.
    /// </summary>
    /// <exception cref="StorageException">The entry could not be committed.</exception>
    public async Task OnBootstrappedAsync()
    {
        string ownId = _services.Host.Self.ClusterId;
        ShardWriter? entry = null;
        if (State.Table is { } known)
        {
            if (known.Own.Id != ownId)
                entry = new ShardWriter(ShardAction.AssignSuccessorId).Text(known.Own.Id).Text(ownId);
        }
        else
        {
            _ = SlotRanges.TryParse(_services.Options.Sharding.SlotConfig, out List<SlotRange> slots);
            if (!ShardTable.ForSingleGroup(ownId, slots).IsSingleGroupWithAllSlots)
                entry = new ShardWriter(ShardAction.Bootstrap).Text(ownId).Ranges(slots);
        }

        if (entry is not null && await Proposals.RunAsync(entry).ConfigureAwait(false) is { } failure)
            throw new StorageException($"The cluster could not be given its slots: {failure}");
    }

    public IConnectionRoute? RouteOf(ClientConnection client) =>
        _proxy.IsEnabled && _services.Host.Admission.State == NodeState.Up
            ? client.Requests.Routing.Route ??= new ClientRoute(_services.Commands, State, _proxy, client) : null;

    public Task WaitForCapacityAsync() => _proxy.WaitForCapacityAsync();

    public bool TryRedirect(RequestStream stream, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> payload) =>
        _redirections.TryFollow(stream, refusal, payload);

    public void WriteRelayedReply(RequestStream stream, ClientRequest request, RespWriter reply) =>
        _replies.Write(stream, request, reply);

    public bool TryHoldReply(RequestStream stream, RespWriter reply) => Metadata.TryHoldReply(stream, reply);

    public bool Unblock(RequestStream stream, UnblockReason reason) => _proxy.Notify(stream, reason switch
    {
        UnblockReason.Disconnected => ProxyNote.End,
        UnblockReason.Error => ProxyNote.Unblock,
        _ => ProxyNote.TimeOut,
    });

    public IPeerReceiver AcceptProxy(Transport transport, int from) => new ProxyInlet(transport, from, _services);

    public void WriteInfo(StringBuilder text) => text.Append(CultureInfo.InvariantCulture,
        $"raft_migrated_keys:{Migration.Moved}\r\n"
        + $"raft_migration_lock_max_microseconds:{(long)Migration.LongestLock.TotalMicroseconds}\r\n");

    public void Dispose()
    {
        Metadata.Dispose();
        _proxy.Dispose();
    }
}
