using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Creates the services that a node's clients share, and those that limit its memory.</summary>
internal sealed class ClientServices
{
    public ClientServices(ModuleContext node, ILogger logger)
    {
        ClientRegistry clients = node.Clients;
        NodeCapacity capacity = node.Capacity;
        Channels channels = node.ApplyLoop.Observers.Channels;
        Invalidations invalidations = node.ApplyLoop.Observers.Invalidations;
        Role = new(node.Options, node.Engine, channels, node.Group, node.ApplyLoop, node.Status, clients, node.Hooks);
        Subscriptions = new(node.Group, node.Proposer, node.ApplyLoop, node.Status, node.Engine, channels, clients,
            node.Options.Raft);
        GroupClients = new(node.Group, node.ApplyLoop, node.NodeClient, clients, node.Options.Raft);
        PauseLog pauseLog =
            new(node.Engine, clients.Pause, node.Group, node.Proposer, node.ApplyLoop, node.Options.Raft);
        node.ApplyLoop.EntriesApplied += pauseLog.Update;
        Pause = new(clients.Pause, pauseLog, node.Group, GroupClients, node.Options.Raft, logger);
        node.Group.StateChanged += Pause.OnStateChanged;
        node.Meter.Sampler.Sampled += Pause.OnTick; // a second clock, so that one that waits for a disk is no freeze
        Relay = new(node.ApplyLoop, node.NodeClient, GroupClients, node.ReadBarrier, clients, invalidations,
            node.Options.Raft);

        TrackingLimit = new(node.Options, node.Engine, node.ApplyLoop, capacity.Heap);
        ProxyHistory history = new(node.Engine, node.ApplyLoop, node.Options);
        capacity.Heap.AddFirst(() => history.IsHolding, history.Release);
        node.Users.Widened += history.OnWidened;
        ClientEviction eviction = new(clients, node.Options, logger);
        capacity.Heap.Add(() => eviction.HasLargeBuffers, eviction.FreeMemory);
        TlsMemory = ResidentLimit.OfProcess is { } resident
            ? new TlsMemory(resident, () => clients.EncryptedCount, eviction.CloseEncrypted, logger) : null;
        KeyEvictor = new(node.Engine, node.Group, node.Proposer, node.ApplyLoop, clients.Pause,
            node.Options.Data.Eviction, capacity, TlsMemory);
        KeyUsage = new(node.Engine, GroupClients, node.ApplyLoop, node.NodeClient, node.Options);
        AboveLimit = new(node.Engine.Budget);

        SlotIndexer = new(node.Engine.Databases, node.ApplyLoop, node.Hooks);
        Drain = new(node.ApplyLoop, clients, node.Hooks);
        ClientEvents events = new(node.Options, node.Engine.Databases, channels, invalidations, node.Group,
            node.ApplyLoop, node.Users, clients, Role, node.Status.Freezes);
        Maintenance = new(clients, Subscriptions, Role,
            () => node.Meter.Sampler.Sample(clients.Traffic, node.Meter.Statistics.Processed, capacity.UsedMemory),
            eviction, () => TlsMemory?.Check(capacity.UsedMemory, KeyEvictor.EnforcedMaxMemory), events, history,
            node.Options);
        events.Subscribe();
    }

    public ReportedRole Role { get; }

    public SubscriptionBarrier Subscriptions { get; }

    public GroupClients GroupClients { get; }

    public GroupPause Pause { get; }

    public InvalidationRelay Relay { get; }

    public TrackingLimit TrackingLimit { get; }

    /// <summary>Null unless the process has a limit on its resident memory.</summary>
    public TlsMemory? TlsMemory { get; }

    public Evictor KeyEvictor { get; }

    public UsageExchange KeyUsage { get; }

    public TimeAboveLimit AboveLimit { get; }

    public SlotIndexer SlotIndexer { get; }

    public ClientDrain Drain { get; }

    public ClientMaintenance Maintenance { get; }
}
