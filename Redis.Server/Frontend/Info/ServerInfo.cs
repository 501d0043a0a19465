using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>
/// INFO, with Redis's sections and fields in Redis's order, followed by the raft section. Apply thread only.
/// </summary>
internal sealed class ServerInfo
{
    private readonly InfoSection[] _sections;
    private readonly ServerOptions _options;
    private readonly Databases _databases;
    private readonly Invalidations _invalidations;
    private readonly IGroupView _group;
    private readonly ServerApplyLoop _applyLoop;
    private readonly SnapshotManager _snapshots;
    private readonly NodeStatus _nodeStatus;
    private readonly INodeControl _control;
    private readonly ClientRegistry _clients;
    private readonly CommandMeter _meter;
    private readonly Dictionary<int, SampledFigure<double>> _averageTtls = []; // by database
    private readonly StringBuilder _text = new();
    private readonly string _runId =
        Convert.ToHexStringLower(System.Security.Cryptography.RandomNumberGenerator.GetBytes(20));

    // The arguments of the running Write call.
    private bool _asFollower;
    private bool _asStandalone;
    private ClientInfo? _client;

    public ServerInfo(ServerOptions options, Databases databases, Invalidations invalidations, IGroupView group,
        ServerApplyLoop applyLoop, SnapshotManager snapshots, NodeStatus nodeStatus, INodeControl control,
        ClientRegistry clients, CommandMeter meter, ModuleHooks hooks, ReportedRole role, MemoryInfo memory,
        StatisticsInfo stats, ReplicationInfo replication, RaftInfoSection raft)
    {
        _options = options;
        _databases = databases;
        _invalidations = invalidations;
        _group = group;
        _applyLoop = applyLoop;
        _snapshots = snapshots;
        _nodeStatus = nodeStatus;
        _control = control;
        _clients = clients;
        _meter = meter;
        CommandStatistics statistics = meter.Statistics;
        _sections =
        [
            new("server", IsDefault: true,
                text => WriteServer(text, _asStandalone ? "standalone" : hooks.Mode, options.Port)),
            new("clients", IsDefault: true, WriteClients),
            new("memory", IsDefault: true, memory.Write),
            new("persistence", IsDefault: true, WritePersistence),
            new("threads", IsDefault: true, WriteThreads),
            new("stats", IsDefault: true, stats.WriteStats),
            new("replication", IsDefault: true, text => replication.Write(text, _asFollower, _asStandalone, _client)),
            new("cpu", IsDefault: true, WriteCpu),
            new("hotkeys", IsDefault: true, WriteHotKeys),
            new("modules", IsDefault: true, text => InfoText.Section(text, "Modules",
                ("module", "name=raft,ver=1,api=1,filters=0,usedby=[],using=[],options=[]"))),
            new("commandstats", IsDefault: false, text => StatisticsInfo.WriteCommands(text, statistics)),
            new("errorstats", IsDefault: true, text => StatisticsInfo.WriteErrors(text, statistics)),
            new("latencystats", IsDefault: false, text => StatisticsInfo.WriteLatencies(text, statistics,
                options.Diagnostics.LatencyPercentiles)),
            new("cluster", IsDefault: true, text => InfoText.Section(text, "Cluster",
                ("cluster_enabled", role.IsStandalone || _asStandalone ? 0 : 1))),
            new("keyspace", IsDefault: true, WriteKeyspace),
            new("raft", IsDefault: true, raft.Write),
        ];
    }

    /// <summary>Formats the requested sections.</summary>
    /// <param name="wanted">
    /// Section names. An empty set or "default" selects the default sections; "all" or "everything" selects every
    /// section.
    /// </param>
    /// <param name="asFollower">Whether to describe the node as a replica of the leader.</param>
    /// <param name="client">
    /// The client that asks; null for a script. A special port such as sentinel-port has its own INFO sections.
    /// </param>
    /// <param name="asStandalone">Whether to hide the other nodes.</param>
    public string Write(HashSet<string> wanted, bool asFollower, ClientInfo? client = null, bool asStandalone = false)
    {
        Affinity.Require(ThreadRole.Apply);
        _asFollower = asFollower;
        _asStandalone = asStandalone;
        _client = client;
        bool all = wanted.Contains("all") || wanted.Contains("everything");
        bool standard = wanted.Count == 0 || wanted.Contains("default");
        StringBuilder text = _text.Clear();
        IEnumerable<InfoSection> sections = client?.ModulePort is { } port ? SectionsOf(port) : _sections;
        foreach ((string name, bool isDefault, Action<StringBuilder> write) in sections)
        {
            if (all || (standard && isDefault) || wanted.Contains(name))
            {
                if (text.Length > 0)
                    text.Append("\r\n");

                write(text);
            }
        }

        _client = null;
        return text.ToString();
    }

    /// <summary>A module's port gets its own server section, and chooses the sections that follow.</summary>
    private InfoSection[] SectionsOf(IModulePort port) =>
    [
        new("server", IsDefault: true, text => WriteServer(text, port.Mode, port.Number)),
        .. port.InfoSections(_sections[1..]),
    ];

    /// <summary>System, release and machine, as uname prints them.</summary>
    private static string OperatingSystemName { get; } = OperatingSystem.IsLinux()
        ? $"Linux {File.ReadAllText("/proc/sys/kernel/osrelease").Trim()} {MachineName}"
        : RuntimeInformation.OSDescription;

    private static string MachineName =>
        RuntimeInformation.ProcessArchitecture == Architecture.X64 ? "x86_64" : "aarch64";

    private void WriteServer(StringBuilder text, string mode, int port)
    {
        long uptime = (Platform.UnixMilliseconds - _nodeStatus.StartedAt) / 1000;
        InfoText.Section(text, "Server",
            ("redis_version", _group.ReportedRedisVersion),
            ("redis_git_sha1", ServerVersion.GitSha1),
            ("redis_git_dirty", 0),
            ("redis_build_id", 0),
            ("redis_mode", mode),
            ("os", OperatingSystemName),
            ("arch_bits", 64),
            ("monotonic_clock", "POSIX clock_gettime"),
            ("multiplexing_api", "epoll"),
            ("atomicvar_api", "dotnet"),
            ("gcc_version", "0.0.0"),
            ("process_id", Environment.ProcessId),
            ("process_supervised", "no"),
            ("run_id", _runId),
            ("tcp_port", port),
            ("server_time_usec", (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks /
                TimeSpan.TicksPerMicrosecond),
            ("uptime_in_seconds", uptime),
            ("uptime_in_days", uptime / 86400),
            ("hz", _options.Table.Find("hz")!.Text),
            ("configured_hz", _options.Table.Find("hz")!.Text),
            ("lru_clock", Platform.UnixMilliseconds / 1000 & 0xFFFFFF), // seconds in 24 bits, as in Redis
            ("executable", Environment.ProcessPath ?? ""),
            ("config_file", _options.ConfigFile ?? ""),
            ("io_threads_active", 0),
            ("availability_zone", _options.AvailabilityZone));
        InfoText.Fields(text, [.. Listeners(_options).Select((listener, i) => ($"listener{i}", (object)listener))]);
        InfoText.Fields(text, ("redis_on_raft_version", ServerVersion.Text));
    }

    /// <summary>The values of the listenerN fields.</summary>
    private static IEnumerable<string> Listeners(ServerOptions options)
    {
        string bind = string.Concat(options.Bind.Select(address => $",bind={address}"));
        if (options.Port > 0)
            yield return $"name=tcp{bind},port={options.Port}";

        if (options.UnixSocket.Length > 0)
            yield return $"name=unix,bind={options.UnixSocket}";

        if (options.Tls.Port > 0)
            yield return $"name=tls{bind},port={options.Tls.Port}";
    }

    private void WriteClients(StringBuilder text)
    {
        (_, long input, long output) = _clients.RecentBuffers;
        // The table of blocked clients is replicated, so it includes the clients of all nodes. Report its figures only
        // if one of this node's own clients is blocked.
        BlockedClients? waiting = _applyLoop.Blocked.Count > 0 ? _databases.Blocked : null;
        InfoText.Section(text, "Clients",
            ("connected_clients", _clients.Count),
            ("cluster_connections", 0),
            ("maxclients", _options.MaxClients),
            ("client_recent_max_input_buffer", input),
            ("client_recent_max_output_buffer", output),
            ("blocked_clients", _applyLoop.Blocked.Count + _clients.Pause.PausedClients + _clients.Counters.Waiting),
            ("tracking_clients", _invalidations.ClientCount),
            ("pubsub_clients", _clients.Counters.Subscribed),
            ("watching_clients", _databases.Watchers),
            ("active_clients", _clients.Counters.Active),
            ("clients_in_timeout_table", waiting?.CountWithDeadline ?? 0),
            ("total_watched_keys", _databases.WatchedKeys),
            ("total_blocking_keys", waiting?.KeyCount ?? 0),
            ("total_blocking_keys_on_nokey", waiting?.GroupKeyCount ?? 0));
    }

    // An entry counts once for each of its requests, and not at all if it is only bookkeeping.
    private long CountRequestsSinceSnapshot()
    {
        long entries = _applyLoop.AppliedIndex - _snapshots.Latest.Last.Index;
        return entries - _applyLoop.BookkeepingEntries + _applyLoop.JoinedRequests;
    }

    private void WriteThreads(StringBuilder text)
    {
        Traffic traffic = _clients.Traffic;
        InfoText.Section(text, "Threads", ("io_thread_0", string.Create(CultureInfo.InvariantCulture,
            $"clients={_clients.Count},reads={traffic.Reads},writes={traffic.Writes}")));
    }

    private void WriteHotKeys(StringBuilder text)
    {
        InfoText.Section(text, "Hotkeys");
        if (_meter.HotKeys is { } search)
            InfoText.Fields(text, ("hotkeys-tracking-active", search.CheckActive() ? 1 : 0));
    }

    private void WritePersistence(StringBuilder text)
    {
        InfoText.Section(text, "Persistence",
            ("loading", _nodeStatus.State == NodeState.Loading ? 1 : 0),
            ("async_loading", 0),
            ("current_cow_peak", 0),
            ("current_cow_size", 0),
            ("current_cow_size_age", 0),
            ("current_fork_perc", "0.00"),
            ("current_save_keys_processed", 0),
            ("current_save_keys_total", 0),
            ("rdb_changes_since_last_save", CountRequestsSinceSnapshot()),
            ("rdb_bgsave_in_progress", _snapshots.IsInProgress ? 1 : 0),
            ("rdb_last_save_time", _snapshots.LastTakenAt.ToUnixTimeSeconds()),
            ("rdb_last_bgsave_status", _snapshots.ConsecutiveFailures == 0 ? "ok" : "err"),
            ("rdb_last_bgsave_time_sec", (long?)_snapshots.LastDuration?.TotalSeconds ?? -1),
            ("rdb_current_bgsave_time_sec", (long?)_snapshots.CurrentDuration?.TotalSeconds ?? -1),
            ("rdb_saves", _snapshots.TakenCount),
            ("rdb_saves_consecutive_failures", _snapshots.ConsecutiveFailures),
            ("rdb_last_cow_size", 0),
            ("rdb_last_load_keys_expired", 0),
            ("rdb_last_load_keys_loaded", _control.Loading.LoadedKeys),
            ("aof_enabled", 1), // the Raft log
            ("aof_rewrite_in_progress", 0),
            ("aof_rewrite_scheduled", 0),
            ("aof_last_rewrite_time_sec", -1),
            ("aof_current_rewrite_time_sec", -1),
            ("aof_last_bgrewrite_status", "ok"),
            ("aof_rewrites", 0),
            ("aof_rewrites_consecutive_failures", 0),
            ("aof_last_write_status", "ok"),
            ("aof_last_cow_size", 0),
            ("module_fork_in_progress", 0),
            ("module_fork_last_cow_size", 0),
            ("aof_current_size", _group.Statistics.LogBytes),
            ("aof_base_size", 0),
            ("aof_pending_rewrite", 0),
            ("aof_buffer_length", 0),
            ("aof_pending_bio_fsync", 0),
            ("aof_delayed_fsync", 0));
        if (_nodeStatus.State == NodeState.Loading)
            InfoText.Fields(text, LoadingFields(_control.Loading));
    }

    private static (string Name, object Value)[] LoadingFields(LoadingProgress loading) =>
    [
        ("loading_start_time", loading.StartedAt / 1000),
        ("loading_total_bytes", loading.TotalBytes),
        ("loading_rdb_used_mem", loading.UsedMemory),
        ("loading_loaded_bytes", loading.LoadedBytes),
        ("loading_loaded_perc", InfoText.Decimal(loading.Percent)),
        ("loading_loaded_keys", loading.LoadedKeys),
        ("loading_eta_seconds", loading.SecondsLeft),
    ];

    private static void WriteCpu(StringBuilder text)
    {
        Environment.ProcessCpuUsage used = ProcessUsage.Cpu;
        string system = Seconds(used.PrivilegedTime);
        string user = Seconds(used.UserTime);
        InfoText.Section(text, "CPU",
            ("used_cpu_sys", system),
            ("used_cpu_user", user),
            ("used_cpu_sys_children", Seconds(default)),
            ("used_cpu_user_children", Seconds(default)),
            ("used_cpu_sys_main_thread", system),
            ("used_cpu_user_main_thread", user));
    }

    private static string Seconds(TimeSpan time) =>
        time.TotalSeconds.ToString("0.000000", CultureInfo.InvariantCulture);

    private long AverageTtlOf(Keyspace keyspace)
    {
        int number = keyspace.Number;
        if (!_averageTtls.TryGetValue(number, out SampledFigure<double>? average))
        {
            average = new SampledFigure<double>(() => _databases[number].AverageTtl(_group.Time));
            _averageTtls.Add(number, average);
        }

        return (long)average.Read(keyspace.ExpiringCount);
    }

    private void WriteKeyspace(StringBuilder text)
    {
        InfoText.Section(text, "Keyspace");
        foreach (Keyspace keyspace in _databases.Used)
        {
            if (keyspace.Count > 0)
            {
                text.Append(CultureInfo.InvariantCulture,
                    $"db{keyspace.Number}:keys={keyspace.Count},expires={keyspace.ExpiringCount}," +
                    $"avg_ttl={AverageTtlOf(keyspace)},subexpiry={keyspace.HashesWithExpiry}\r\n");
            }
        }
    }
}
