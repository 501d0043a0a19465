using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Monitoring;

/// <summary>What a leader knows of another member.</summary>
/// <param name="Id">Node id.</param>
/// <param name="LagEntries">Entries that it is not known to have.</param>
/// <param name="LagSeconds">How much older its last known entry is than the leader's; null: nobody knows.</param>
/// <param name="Silence">Seconds since it was heard.</param>
internal sealed record FollowerReport(int Id, long LagEntries, double? LagSeconds, double Silence);

/// <summary>A certificate that a node uses.</summary>
/// <param name="Option">The option that names it.</param>
/// <param name="SecondsLeft">Until it expires.</param>
internal sealed record CertificateReport(string Option, double SecondsLeft);

/// <summary>
/// What a node tells of itself for the page about its cluster (<see cref="ClusterReport"/>). It goes between nodes as
/// JSON, also between releases: a later one may add members that are not required, and removes none.
/// </summary>
internal sealed record NodeReport
{
    public required string Cluster { get; init; }

    public required int Id { get; init; }

    public required string Release { get; init; }

    /// <summary>Milliseconds since 1970 by its clock.</summary>
    public required long Time { get; init; }

    public required long Uptime { get; init; }

    public required bool Leads { get; init; }

    /// <summary>As RAFT.HEALTH says it.</summary>
    public required string Health { get; init; }

    public required long Term { get; init; }

    /// <summary>The leader that it knows; 0: none.</summary>
    public required int Leader { get; init; }

    /// <summary>Last entry of its log.</summary>
    public required long Last { get; init; }

    public required long Applied { get; init; }

    public required IReadOnlyList<FollowerReport> Followers { get; init; }

    public required long Keys { get; init; }

    public required int Clients { get; init; }

    /// <summary>Bytes of the data, which maxmemory limits.</summary>
    public required long Memory { get; init; }

    /// <summary>maxmemory; 0: none.</summary>
    public required long MemoryLimit { get; init; }

    public required long ProcessMemory { get; init; }

    /// <summary>What the process may use.</summary>
    public required long MachineMemory { get; init; }

    /// <summary>Negative: the system does not tell.</summary>
    public required long DiskFree { get; init; }

    /// <summary>Bytes of the log's files.</summary>
    public required long Log { get; init; }

    /// <summary>Bytes of the latest snapshot.</summary>
    public required long Snapshot { get; init; }

    /// <summary>Seconds.</summary>
    public required double SnapshotAge { get; init; }

    /// <summary>Seconds since the cluster was last backed up, as far as it knows; negative: that is not wanted.</summary>
    public required double BackupAge { get; init; }

    /// <summary>backup-every, in seconds.</summary>
    public required double BackupEvery { get; init; }

    /// <summary>Seconds since the last backup of the cluster; null: there has been none.</summary>
    public double? LastBackupAge { get; init; }

    /// <summary>How many other clusters it has found where its own members are.</summary>
    public int ForeignClusters { get; init; }

    /// <summary>Whether another node has other users or passwords for clients.</summary>
    public bool AccessDiffers { get; init; }

    /// <summary>Whether a restore is under way, or was interrupted.</summary>
    public bool IsRestoring { get; init; }

    public required IReadOnlyList<CertificateReport> Certificates { get; init; }

    /// <summary>Where its own page is; 0: it has none.</summary>
    public required int PagePort { get; init; }

    /// <summary>What it does at the moment.</summary>
    public required Activity Now { get; init; }

    /// <summary>The last hour, the latest step last.</summary>
    public required IReadOnlyList<Activity> History { get; init; }

    /// <summary>The latest slow commands of its clients.</summary>
    public required IReadOnlyList<SlowCommand> Slow { get; init; }

    /// <summary>Any thread; it asks the disk, which may take time.</summary>
    /// <param name="services">The node.</param>
    /// <param name="history">Its activity in the last hour.</param>
    /// <param name="slowLog">Its slow log, copied on the application's turn.</param>
    public static NodeReport Of(ClientServices services, ActivityHistory history, IReadOnlyList<SlowLogEntry> slowLog)
    {
        MetricRegistry metrics = services.Metrics;
        RaftStatus? status = services.Host.Consensus.Read<RaftStatus?>(static (server, _) => server.Status(), null);
        (long median, long slowest) = services.ReplyTimes.Sum();
        return new NodeReport
        {
            Cluster = services.Host.Self.ClusterId,
            Id = services.Host.Self.NodeId,
            Release = ServerVersion.Text,
            Time = RaftClock.Now + services.Options.Raft.Failures.ClockOffset,
            Uptime = (RaftClock.Now - services.StartedAt) / 1000,
            Leads = status?.Role == RaftRole.Leader,
            Health = HealthCommand.Describe(services.Membership.Readiness),
            Term = status?.Term ?? 0,
            Leader = status?.Leader ?? 0,
            Last = status?.Cursors.Last ?? 0,
            Applied = services.Host.Application.AppliedIndex,
            Followers = [.. (status?.Peers ?? []).Select(peer => new FollowerReport(
                peer.Id, peer.LagEntries, peer.LagTime?.TotalSeconds, peer.Silence.TotalSeconds))],
            Keys = services.Databases.Count,
            Clients = services.Clients.Count,
            Memory = services.UsedMemory,
            MemoryLimit = services.Options.Data.MaxMemory,
            ProcessMemory = Environment.WorkingSet,
            MachineMemory = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes,
            DiskFree = DiskSpace.FreeBytes(services.Options.Directory),
            Log = services.Host.Consensus.Read(static (_, log) => log.FileSize, 0L),
            Snapshot = services.Host.LatestSnapshot.Size,
            SnapshotAge = NodeMetrics.SnapshotAge(services),
            BackupAge = metrics.Read("raft.backup.age.seconds") ?? -1,
            BackupEvery = metrics.Read("raft.backup.interval.seconds") ?? 0,
            LastBackupAge = metrics.Read("raft.backup.last.age.seconds"),
            ForeignClusters = services.Membership.ForeignClusterWarnings.Count,
            AccessDiffers = services.Access.Warning.Length > 0,
            IsRestoring = metrics.Read("raft.restore.unfinished") > 0,
            Certificates = [.. services.Tls.Terms.Select(term =>
                new CertificateReport(term.Option, (term.End - DateTime.UtcNow).TotalSeconds))],
            PagePort = services.Options.Monitoring.MetricsPort,
            Now = new Activity(services.Sampler.Requests.PerSecond, median, slowest),
            History = history.Latest,
            Slow = SlowCommand.LatestOf(slowLog, services.Commands),
        };
    }
}
