using System.Diagnostics.Metrics;
using Raft.Core;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// The metrics of consensus, disk, data and process. Most read counters that the node keeps anyway, so they cost
/// nothing between scrapes. Operators see the descriptions at /metrics.
/// </summary>
internal static class NodeMetrics
{
    // Bucket bounds in seconds. They range from an SSD with a write cache to a disk that is too slow for a leader.
    private static readonly double[] FsyncBuckets =
        [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5];

    public static void Register(ModuleContext node)
    {
        AddRaft(node, node.Hooks.Metrics);
        AddSnapshots(node, node.Hooks.Metrics);
        AddPeers(node, node.Hooks.Metrics.Meter);
        AddDisk(node, node.Hooks.Metrics);
        AddServer(node, node.Hooks.Metrics);
        AddProcess(node, node.Hooks.Metrics);
        foreach (HealthCondition row in Conditions.All)
        {
            AddHealthGauge(node, row, row.Gauge, reading => reading.Value);
            AddHealthGauge(node, row, row.LimitGauge, reading => reading.Limit);
        }
    }

    private static void AddHealthGauge(
        ModuleContext node, HealthCondition row, Gauge? gauge, Func<Reading, double> value)
    {
        if (gauge is null)
            return;

        string? unit = gauge.Name.EndsWith(".seconds", StringComparison.Ordinal) ? "s" : null;
        node.Hooks.Metrics.Meter.CreateObservableGauge(gauge.Name,
            () => node.Health.Measure(row).Select(SampleOf).Where(sample => !double.IsNaN(sample.Value)),
            unit, gauge.Description);

        Measurement<double> SampleOf(Reading reading) =>
            new(value(reading), reading.Labels.Select(label => KeyValuePair.Create(label.Name, (object?)label.Text)));
    }

    private static void AddRaft(ModuleContext node, MetricRegistry metrics)
    {
        ServerApplyLoop applyLoop = node.ApplyLoop;
        ReplicaCounters counters = node.Group.Statistics.Counters;
        metrics.Gauge("raft.role", "3 leader, 2 candidate, 1 pre-candidate, 0 follower, -1 not a member",
            () => RoleNumber(Status()?.Role));
        metrics.Gauge("raft.term", "Current term", () => Status()?.Term ?? 0);
        metrics.Gauge("raft.leader", "Id of the known leader, or 0", () => Status()?.Leader ?? 0);
        metrics.Gauge("raft.members", "Members of the group", () => Status()?.Configuration.Members.Count ?? 0);
        metrics.Gauge("raft.log.index", "Index of the last log entry", () => Status()?.Cursors.Last ?? 0);
        metrics.Gauge("raft.commit.lag", "Log entries that are not yet committed",
            () => Status() is { } status ? status.Cursors.Last - status.Cursors.Committed : 0);
        metrics.Gauge("raft.apply.lag", "Committed entries that are not yet applied",
            () => Status() is { } status ? status.Cursors.Committed - applyLoop.AppliedIndex : 0);
        metrics.Gauge("raft.pending.bytes", "Uncommitted bytes on the leader",
            () => node.Group.Statistics.UncommittedBytes);
        metrics.Counter("raft.intake.held", "Times that backpressure from uncommitted writes paused clients",
            () => node.Group.Statistics.BackpressureHolds);
        metrics.Counter("raft.proposals", "Entries proposed by this node for its clients", () => counters.Proposals);
        metrics.Counter("raft.reads", "Batches of reads confirmed for this node", () => counters.Reads);
        metrics.Counter("raft.read.rounds", "Heartbeat rounds that confirmed reads", () => counters.ReadRounds);
        metrics.Counter("raft.appends", "Non-empty append messages sent", () => counters.Appends);
        metrics.Counter("raft.append.entries", "Entries sent in append messages", () => counters.AppendedEntries);
        metrics.Counter("raft.elections", "Elections started by this node", () => counters.Elections);
        metrics.Counter("raft.leader.changes", "Leader changes seen by this node", () => counters.LeaderChanges);
        metrics.Counter("raft.apply.throttled", "Times that applying moved from a network thread to the apply thread",
            () => applyLoop.HandOverCount);
        metrics.Counter("raft.proxy.requests", "Requests forwarded to the leader", () => node.Meter.Forwarding.Requests);
        metrics.Counter("raft.proxy.failures", "Requests that could not be forwarded or got no reply",
            () => node.Meter.Forwarding.FailedRequests + node.Meter.Forwarding.FailedResponses);

        RaftStatus? Status() => node.Group.Status;
    }

    private static void AddSnapshots(ModuleContext node, MetricRegistry metrics)
    {
        metrics.Gauge("raft.snapshot.running", "1 while a snapshot is being written",
            () => node.Control.Snapshots.IsInProgress ? 1 : 0);
        metrics.Gauge("raft.snapshot.index", "Index of the last entry in the latest snapshot",
            () => node.Control.Snapshots.Latest.Last.Index);
        metrics.Gauge("raft.snapshot.bytes", "Size of the latest snapshot",
            () => node.Control.Snapshots.Latest.Size);
        metrics.Gauge("raft.snapshot.age.seconds",
            "Seconds since the latest snapshot was written, or since startup if there is none",
            () => Measurements.SnapshotAge(node), "s");
        metrics.Gauge("raft.snapshot.overdue", "1 if the last snapshot failed, or one is due and has not begun",
            () => node.Control.Snapshots.IsOverdue ? 1 : 0);
        metrics.Counter("raft.snapshots.taken", "Snapshots taken", () => node.Control.Snapshots.TakenCount);
        metrics.Counter("raft.snapshots.received", "Snapshots received from a leader",
            () => node.Control.Snapshots.ReceivedCount);
    }

    private static void AddPeers(ModuleContext node, Meter meter)
    {
        PerFollower("raft.peer.lag", "Entries that a member has not acknowledged; leader only",
            peer => peer.LagEntries);
        PerFollower("raft.peer.snapshot", "Fraction of a snapshot that a member has received; leader only",
            peer => peer.SnapshotSize is > 0 and long size ? (double)(peer.SnapshotReceived ?? 0) / size : 0);
        PerLink("raft.peer.waiting.bytes", "Bytes queued for another node", link => link.QueuedBytes);
        PerLink("raft.peer.connected", "1 while connected to another node", link => link.IsConnected ? 1 : 0);

        void PerFollower(string name, string description, Func<PeerStatus, double> value) =>
            meter.CreateObservableGauge(name,
                () => (node.Group.Status?.Peers ?? []).Select(peer => Labeled(value(peer), "peer", peer.Id)),
                null, description);

        void PerLink(string name, string description, Func<PeerLink, double> value) =>
            meter.CreateObservableGauge(name,
                () => node.Group.Links.Select(link => Labeled(value(link), "peer", link.NodeId)),
                null, description);
    }

    private static void AddDisk(ModuleContext node, MetricRegistry metrics)
    {
        metrics.Counter("raft.fsyncs", "Syncs of the log",
            () => node.Group.Statistics.Syncs?.FsyncCount ?? 0);
        metrics.Counter("raft.fsync.seconds", "Total time spent syncing the log",
            () => node.Group.Statistics.Syncs?.FsyncTotal.TotalSeconds ?? 0, "s");
        Histogram<double> durations = metrics.Meter.CreateHistogram(
            "raft.fsync.duration.seconds", "s", "Duration of log syncs", tags: null,
            new InstrumentAdvice<double> { HistogramBucketBoundaries = FsyncBuckets });
        node.Meter.SyncMeasured += elapsed => durations.Record(elapsed.TotalSeconds);
        metrics.Gauge("raft.log.bytes", "Size of the log files",
            () => node.Group.Statistics.LogBytes);
        DiskScrubber scrubber = node.Group.Statistics.Scrubber;
        metrics.Counter("raft.scrub.passes", "Complete checks of the node's files", () => scrubber.PassCount);
    }

    private static void AddServer(ModuleContext node, MetricRegistry metrics)
    {
        metrics.Gauge("redis.clients.connected", "Connected clients", () => node.Clients.Count);
        metrics.Counter("redis.commands", "Commands processed", () => node.Meter.Statistics.Processed);
        metrics.Gauge("redis.keys", "Keys", () => node.Engine.Databases.Count);
        metrics.Gauge("redis.memory.bytes", "Memory used by the data", () => node.Capacity.UsedMemory);
        metrics.Gauge("redis.memory.limit.bytes", "Memory of the data at which writes are refused",
            () => node.Capacity.WriteLimit is > 0 and long limit ? limit : null);
        metrics.Gauge("redis.memory.cannot.evict", "1 while no key can be evicted to make space for writes",
            () => node.Capacity.CanEvict ? 0 : 1);
        metrics.Meter.CreateObservableGauge("tls.certificate.left.seconds",
            () => node.Tls.ChainExpiries.Select(expiry => Labeled(expiry.Left.TotalSeconds, "option", expiry.Chain)),
            "s", "Seconds until a certificate of this node, or one in its chain, expires");
        metrics.Counter("redis.keys.expired", "Keys removed by expiry", () => node.Engine.Databases.ExpiredKeys);
        metrics.Counter("redis.keys.evicted", "Keys removed by eviction", () => node.Engine.Databases.EvictedKeys);
    }

    private static void AddProcess(ModuleContext node, MetricRegistry metrics)
    {
        metrics.Gauge("process.clock.seconds", "Unix time by this machine's clock",
            () => (Platform.UnixMilliseconds + node.Options.Raft.Failures.ClockOffset) / 1000.0, "s");
        metrics.Gauge("process.resident.memory.bytes", "Resident memory of the process",
            () => ProcessUsage.ResidentBytes);
        metrics.Counter("process.cpu.seconds", "CPU time of the process",
            () => ProcessUsage.Cpu.TotalTime.TotalSeconds, "s");
        metrics.Counter("process.gc.allocated.bytes", "Bytes allocated on the managed heap",
            () => GC.GetTotalAllocatedBytes());
        metrics.Counter("process.gc.pause.seconds", "Total duration of garbage collection pauses",
            () => GC.GetTotalPauseDuration().TotalSeconds, "s");
        metrics.Meter.CreateObservableCounter("process.gc.collections",
            () => PerGeneration(GC.MaxGeneration + 1, generation => GC.CollectionCount(generation)), null,
            "Collections of a generation and all younger ones");
        metrics.Meter.CreateObservableGauge("process.gc.heap.bytes", HeapSizes, null,
            "Size of a generation after the last collection; 3 is the large object heap, 4 the pinned one");
    }

    private static int RoleNumber(RaftRole? role) => role switch
    {
        RaftRole.Leader => 3,
        RaftRole.Candidate => 2,
        RaftRole.PreCandidate => 1,
        RaftRole.Follower => 0,
        _ => -1,
    };

    private static IEnumerable<Measurement<double>> HeapSizes()
    {
        GCMemoryInfo heap = GC.GetGCMemoryInfo();
        return PerGeneration(heap.GenerationInfo.Length, generation => heap.GenerationInfo[generation].SizeAfterBytes);
    }

    private static IEnumerable<Measurement<double>> PerGeneration(int count, Func<int, long> value) =>
        Enumerable.Range(0, count).Select(generation => Labeled(value(generation), "generation", generation));

    private static Measurement<double> Labeled(double value, string label, object labelValue) =>
        new(value, new KeyValuePair<string, object?>(label, labelValue));
}
