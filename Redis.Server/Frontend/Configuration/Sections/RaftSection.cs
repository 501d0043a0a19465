namespace Redis.Server.Frontend.Configuration;

/// <summary>The raft.* options, with the names and meanings that they have in RedisRaft.</summary>
internal sealed class RaftSection(OptionTable table)
{
    private const OptionFlags Fixed = OptionFlags.FixedAfterInit;

    private readonly IntegerOption _id = table.BeginSection(OptionSection.Raft).Add(new IntegerOption(
        "raft.id", 0, 0, int.MaxValue, "", Fixed, "This node's id; 0 lets the cluster choose one."));

    /// <summary>The configured node id; 0 lets the cluster assign one.</summary>
    public int Id => (int)_id.Value;

    private readonly TextOption _address = table.Add(new TextOption(
        "raft.addr", "", Fixed,
        "Address at which other nodes and clients reach this node; empty: the first non-local address that it listens on, with its port.",
        HostPort.Validate, "host:port"));

    /// <summary>The configured host:port, or empty.</summary>
    public string Address => _address.Value;

    private readonly WordsOption _bootstrap = table.Add(new WordsOption(
        "raft.bootstrap", [], ',', "host:port,host:port,... | host:port/nodes",
        OptionFlags.Immutable | OptionFlags.NotInRedis,
        "Nodes that form a cluster by themselves, the same on each of them: a list of addresses, or a DNS name that resolves to all nodes, followed by their number; empty: use RAFT.CLUSTER INIT and JOIN. A member accepts it for its next start.",
        CheckBootstrap)
    { MemberMayChange = static (_, _) => true });

    /// <summary>
    /// The addresses of the initial members. Empty if the cluster is formed manually or through
    /// <see cref="BootstrapName"/>.
    /// </summary>
    public IReadOnlyList<string> Bootstrap => BootstrapName is null ? _bootstrap.Value : [];

    /// <summary>
    /// The value of raft.bootstrap if it consists of one DNS name for all nodes and a node count. Null if the option is
    /// empty or lists each node.
    /// </summary>
    public BootstrapDnsName? BootstrapName => _bootstrap.Value is [var only] ? BootstrapDnsName.Parse(only) : null;

    private readonly ChoiceOption _standalone = table.Add(new ChoiceOption(
        "raft.standalone", "no", ["no", "yes", "member"], OptionFlags.Immutable | OptionFlags.NotInRedis,
        "yes: appear to clients as a standalone Redis, and without raft.bootstrap form a cluster of this node alone; member: only appear so. A member can change yes to member.")
    { MemberMayChange = static (present, value) => (present, value) is ("yes", "member") });

    /// <summary>Whether clients are told that this node is a Redis without cluster support.</summary>
    public bool IsStandalone => _standalone.Value != "no";

    public bool ReplacesOneRedis => _standalone.Value == "yes";

    /// <summary>Whether this node bootstraps a cluster on an empty directory without asking any other node.</summary>
    public bool FormsAlone => ReplacesOneRedis && _bootstrap.Value.Count == 0;

    private readonly TextOption _clusterName = table.Add(new TextOption(
        "raft.cluster-name", "", OptionFlags.NotInRedis,
        "A new node joins only a cluster whose leader has the same name; empty: only one without a name.",
        CheckClusterName, "name"));

    public string ClusterName => _clusterName.Value;

    private readonly TextOption _logFileName = table.Add(new TextOption(
        "raft.log-filename", "redisraft.db", Fixed, "Name of the Raft log, in the data directory.", CheckFileName,
        "file name"));

    public string LogFileName => _logFileName.Value;

    private readonly IntegerOption _periodicInterval = table.Add(Milliseconds(
        "raft.periodic-interval", 100, "How often timers are checked."));

    public TimeSpan PeriodicInterval => TimeSpan.FromMilliseconds(_periodicInterval.Value);

    public void SetDefaultPeriodicInterval(int milliseconds) => _periodicInterval.SetDefault(milliseconds);

    private readonly IntegerOption _requestTimeout = table.Add(Milliseconds(
        "raft.request-timeout", 200, "The leader's heartbeat interval."));

    /// <summary>The heartbeat interval.</summary>
    public TimeSpan RequestTimeout => TimeSpan.FromMilliseconds(_requestTimeout.Value);

    private readonly IntegerOption _electionTimeout = table.Add(Milliseconds(
        "raft.election-timeout", 1000,
        "How long a leader may be silent before a follower starts an election; the actual time is random, up to twice this."));

    public TimeSpan ElectionTimeout => TimeSpan.FromMilliseconds(_electionTimeout.Value);

    private readonly IntegerOption _connectionTimeout = table.Add(Milliseconds(
        "raft.connection-timeout", 3000, "Timeout for connecting to another node."));

    public TimeSpan ConnectionTimeout => TimeSpan.FromMilliseconds(_connectionTimeout.Value);

    private readonly IntegerOption _joinTimeout = table.Add(Milliseconds(
        "raft.join-timeout", 120000, "How long a joining node tries the addresses that it knows."));

    public TimeSpan JoinTimeout => TimeSpan.FromMilliseconds(_joinTimeout.Value);

    private readonly IntegerOption _removeDeadAfter = table.Add(new IntegerOption(
        "raft.remove-dead-after", 24 * 3600 * 1000, 0, int.MaxValue, "ms", OptionFlags.NotInRedis,
        "How long a member may be down before it is removed, provided that a newer node has replaced it; 0: never."));

    /// <summary>How long a member must be unreachable before it is replaced; zero disables automatic removal.</summary>
    public TimeSpan RemoveDeadAfter => TimeSpan.FromMilliseconds(_removeDeadAfter.Value);

    private readonly TextOption _preferredLeader = table.Add(new TextOption(
        "raft.preferred-leader", "", OptionFlags.NotInRedis,
        "The address of the member that should lead whenever it is healthy; the same on all nodes. Empty: none.",
        HostPort.Validate, "host:port"));

    public string PreferredLeader => _preferredLeader.Value;

    private readonly YesNoOption _replaceSlowLeader = table.Add(new YesNoOption(
        "raft.replace-slow-leader", true, OptionFlags.NotInRedis,
        "Replace a leader that answers clearly more slowly than the other voters; the same on all nodes."));

    public bool ReplaceSlowLeader => _replaceSlowLeader.Value;

    private readonly IntegerOption _maxGroupVersion = table.Add(new IntegerOption(
        "raft.max-group-version", 0, 0, int.MaxValue, "", OptionFlags.NotInRedis | OptionFlags.OmittedIfDefault,
        "While this node is a member, the group version does not rise above this, so that an upgrade can be "
            + $"rolled back. {GroupVersion.OldestPeer} or more; 0: no limit.")
    {
        Check = static limit => limit is 0 or >= GroupVersion.OldestPeer ? null
            : $"must be 0, or at least {GroupVersion.OldestPeer}, so remove it. If INFO raft shows a lower "
                + "raft_group_version, first lift the limit on all nodes while they run release "
                + $"{GroupVersion.OldestPeerRelease}, or stop all nodes",
    });

    /// <summary>The highest group version that this node allows; null if there is no limit.</summary>
    public int? MaxGroupVersion => _maxGroupVersion.Value == 0 ? null : (int)_maxGroupVersion.Value;

    private readonly IntegerOption _responseTimeout = table.Add(Milliseconds(
        "raft.response-timeout", 1000, "How long another node may take to answer before the connection is replaced."));

    public TimeSpan ResponseTimeout => TimeSpan.FromMilliseconds(_responseTimeout.Value);

    private readonly IntegerOption _forwardingTimeout = table.Add(Milliseconds(
        "raft.proxy-response-timeout", 10000,
        "How long a plain request waits in an outage. After twice this time, waiting clients are disconnected."));

    public TimeSpan ForwardingTimeout => TimeSpan.FromMilliseconds(_forwardingTimeout.Value);

    /// <summary>Replaces the sizes at which the queues of entries are full. Only the simulator sets it.</summary>
    public long? QueueBytes { get; set; }

    /// <summary>Gives the journal and the recent messages their smallest size. Only the simulator sets it.</summary>
    public bool HasSmallestHistory { get; set; }

    /// <summary>The capacity of <see cref="RecentChanges"/> as a power of 2. Only the simulator changes it.</summary>
    public byte RecentChangeBits { get; set; } = RecentChanges.DefaultCapacityBits;

    private readonly IntegerOption _reconnectInterval = table.Add(Milliseconds(
        "raft.reconnect-interval", 100, "Pause between attempts to reach another node."));

    public TimeSpan ReconnectInterval => TimeSpan.FromMilliseconds(_reconnectInterval.Value);

    private readonly IntegerOption _digestInterval = table.Add(new IntegerOption(
        "raft.digest-interval", 10_000, 0, int.MaxValue, "ms", OptionFlags.NotInRedis,
        "Least time between two comparisons of the nodes' data; it grows with the data. 0: no periodic ones."));

    public TimeSpan DigestInterval => TimeSpan.FromMilliseconds(_digestInterval.Value);

    private readonly YesNoOption _forwards = table.Add(new YesNoOption(
        "raft.follower-proxy", true, OptionFlags.None,
        "Every node serves all requests. With no, followers answer MOVED. The default is no with raft.sharding yes, unless raft.standalone is set."));

    public bool Forwards => _forwards.Value;

    /// <summary>
    /// Changes the default of raft.follower-proxy. Clients of a sharded deployment expect MOVED redirects, as from
    /// Redis Cluster.
    /// </summary>
    public void SetDefaultForwarding(bool value) => _forwards.SetDefault(value);

    private readonly ChoiceOption _clientScope = table.Add(new ChoiceOption(
        "raft.client-scope", "node", ["node", "group"], OptionFlags.NotInRedis | OptionFlags.Group,
        "Whose clients CLIENT LIST and CLIENT KILL cover if they name no id or user."));

    public bool IsClientScopeGroup => _clientScope.Value == "group";

    private readonly EnumOption<FollowerRole> _followerRole = table.Add(new EnumOption<FollowerRole>(
        "raft.follower-role", FollowerRole.Auto,
        [("auto", FollowerRole.Auto), ("master", FollowerRole.Master), ("replica", FollowerRole.Replica)],
        OptionFlags.NotInRedis,
        "The role that a follower reports. auto: master in HELLO and INFO replication, replica in ROLE and the full INFO."));

    public FollowerRole FollowerRole => _followerRole.Value;

    private readonly LogSizeOption _logMaxFileSize = table.Add(new LogSizeOption(
        "raft.log-max-file-size",
        "Size of the log at which a snapshot is taken and the log is compacted; "
            + "twice the memory of stored RAFT.ONCE replies is added. "
            + "auto: twice the latest snapshot, and at least 128000000, which CONFIG GET reports."));

    /// <summary>
    /// The limit of the log's size while the snapshot is small: raft.log-max-file-size if that is a number. With auto,
    /// it is LogAutoMinSize (128 MB, unless a test lowers it), or TmpfsLogCap if that is less.
    /// </summary>
    public long BaseLogLimit => IsLogLimitAutomatic ? WithinTmpfsCap(Failures.LogAutoMinSize) : _logMaxFileSize.Value;

    private bool IsLogLimitAutomatic => _logMaxFileSize.IsDefault;

    /// <summary>
    /// The most bytes that the automatic limit may reach if the log is on a tmpfs, where it counts against the
    /// process's memory limit. Null if there is no such cap.
    /// </summary>
    public long? TmpfsLogCap { get; set; }

    /// <summary>The bytes by which the automatic limit may rise, given the limit of open files.</summary>
    public Func<long> MaxLogGrowth { get; set; } = static () => long.MaxValue;

    /// <summary>
    /// The limit of the log's size, given the size of the latest snapshot. The automatic limit is twice the snapshot.
    /// Compaction keeps a quarter of the limit, so the log grows by 1.5 times the snapshot before the next is taken.
    /// Even if all of that is new data, snapshots write less than two bytes for each byte of log.
    /// </summary>
    public long LogLimitAfter(long snapshotBytes)
    {
        if (!IsLogLimitAutomatic)
            return BaseLogLimit;

        long wanted = WithinTmpfsCap(2 * snapshotBytes);
        return BaseLogLimit + Math.Clamp(wanted - BaseLogLimit, 0, MaxLogGrowth());
    }

    private long WithinTmpfsCap(long bytes) => Math.Min(bytes, TmpfsLogCap ?? long.MaxValue);

    private readonly MemoryOption _logMaxCacheSize = table.Add(new MemoryOption(
        "raft.log-max-cache-size", 64_000_000, 0, OptionFlags.None,
        "Memory for log entries that connected nodes still lack. The default is at most 1/24 of a limited heap."));

    public long LogMaxCacheSize => _logMaxCacheSize.Value;

    /// <summary>Lowers the default log cache size for a process with a small heap.</summary>
    public void CapDefaultLogMaxCacheSize(long maxBytes) =>
        _logMaxCacheSize.SetDefault(Math.Min(maxBytes, _logMaxCacheSize.Default));

    private readonly YesNoOption _logFsync = table.Add(new YesNoOption(
        "raft.log-fsync", true, OptionFlags.None,
        "Sync each write to disk before it is acknowledged. With no, a power failure may lose acknowledged writes."));

    public bool LogFsync => _logFsync.Value;

    private readonly IntegerOption _scrubInterval = table.Add(new IntegerOption(
        "raft.scrub-interval", (long)DiskScrubber.DefaultInterval.TotalMilliseconds, 0, int.MaxValue, "ms",
        OptionFlags.NotInRedis, "Least pause between passes that re-read the node's files and repair them; 0: never."));

    public TimeSpan ScrubInterval => TimeSpan.FromMilliseconds(_scrubInterval.Value);

    private readonly EnumOption<QuorumReads> _quorumReads = table.Add(new EnumOption<QuorumReads>(
        "raft.quorum-reads", QuorumReads.Yes, QuorumReadNames, OptionFlags.None,
        "How the leader makes sure that it still leads before it answers a read. yes: it asks a majority; lease: recent answers suffice (set it on all nodes from the start); no: a read may be stale."));

    public QuorumReads QuorumReads => _quorumReads.Value;

    private readonly EnumOption<FollowerReads> _followerReads = table.Add(new EnumOption<FollowerReads>(
        "raft.follower-reads", FollowerReads.Linearizable, FollowerReadNames, OptionFlags.None,
        "What a follower answers after READONLY: current data, or whatever it has."));

    public FollowerReads FollowerReads => _followerReads.Value;

    private readonly IntegerOption _appendReqMaxCount = table.Add(new IntegerOption(
        "raft.append-req-max-count", 2, 1, int.MaxValue, "messages", OptionFlags.None,
        "Maximum number of full append messages in flight to one node. 1 turns off their pipelining."));

    public int AppendReqMaxCount => (int)_appendReqMaxCount.Value;

    private readonly MemoryOption _appendReqMaxSize = table.Add(new MemoryOption(
        "raft.append-req-max-size", 2 << 20, 1, OptionFlags.None,
        "Maximum size of the entries in one append message."));

    public long AppendReqMaxSize => _appendReqMaxSize.Value;

    private readonly IntegerOption _snapshotReqMaxCount = table.Add(new IntegerOption(
        "raft.snapshot-req-max-count", 32, 1, int.MaxValue, "chunks", OptionFlags.None,
        "Maximum number of snapshot chunks in flight to one node."));

    public int SnapshotReqMaxCount => (int)_snapshotReqMaxCount.Value;

    private readonly MemoryOption _snapshotReqMaxSize = table.Add(new MemoryOption(
        "raft.snapshot-req-max-size", 64 << 10, 1, OptionFlags.None, "Size of a snapshot chunk."));

    public int SnapshotReqMaxSize => (int)Math.Min(_snapshotReqMaxSize.Value, int.MaxValue);

    private readonly EnumOption<LogVerbosity> _logLevel = table.Add(new EnumOption<LogVerbosity>(
        "raft.loglevel", LogVerbosity.Notice, EnumNames.LogVerbosities, OptionFlags.None,
        "Lowest level of messages about consensus that are logged; loglevel applies as well."));

    public LogVerbosity LogLevel => _logLevel.Value;

    private readonly EnumOption<RaftTrace> _trace = table.Add(new EnumOption<RaftTrace>(
        "raft.trace", RaftTrace.Off, Traces, OptionFlags.MultiWord,
        "Steps of consensus that are logged at level debug."));

    public RaftTrace Trace => _trace.Value;

    private readonly WordsOption _ignoredCommands = table.Add(new WordsOption(
        "raft.ignored-commands", [], ',', "command,command,...", OptionFlags.None,
        "Commands that run only on the node that is asked, not through the log. A write among them makes nodes differ."));

    /// <summary>
    /// The lower-case names of the commands that bypass the log and run only on the node that receives them.
    /// </summary>
    public IReadOnlyList<string> IgnoredCommands => _ignoredCommands.Value;

    private readonly TextOption _clusterUser = table.Add(new TextOption(
        "raft.cluster-user", "default", OptionFlags.None, "User as which nodes log in to each other."));

    public string ClusterUser => _clusterUser.Value;

    private readonly TextOption _clusterPassword = table.Add(new TextOption(
        "raft.cluster-password", "", OptionFlags.Sensitive, "Password with which nodes log in to each other; empty: that of requirepass."));

    public string ClusterPassword => _clusterPassword.Value;

    private readonly YesNoOption _tlsEnabled = table.Add(new YesNoOption(
        "raft.tls-enabled", false, OptionFlags.None, "Use TLS between nodes, with the tls-* settings."));

    public bool TlsEnabled => _tlsEnabled.Value;

    /// <summary>The hidden options with which tests inject faults and lower thresholds.</summary>
    public FaultInjectionSection Failures { get; } = new(table);

    private static (string, QuorumReads)[] QuorumReadNames =>
        [("yes", QuorumReads.Yes), ("no", QuorumReads.No), ("lease", QuorumReads.Lease)];

    private static (string, FollowerReads)[] FollowerReadNames =>
        [("linearizable", FollowerReads.Linearizable), ("stale", FollowerReads.Stale)];

    private static (string, RaftTrace)[] Traces =>
    [
        ("off", RaftTrace.Off),
        ("node", RaftTrace.Node),
        ("conn", RaftTrace.Connection),
        ("raftlib", RaftTrace.RaftLibrary),
        ("raftlog", RaftTrace.RaftLog),
        ("generic", RaftTrace.Generic),
        ("migration", RaftTrace.Migration),
        ("all", RaftTrace.All),
    ];

    private static IntegerOption Milliseconds(string name, long initial, string summary) =>
        new(name, initial, 1, int.MaxValue, "ms", OptionFlags.None, summary);

    private static string? CheckBootstrap(IReadOnlyList<string> addresses)
    {
        if (addresses is [var only] && BootstrapDnsName.Parse(only) is not null)
            return null;
        if (addresses.FirstOrDefault(address => HostPort.Validate(address) is not null) is { } wrong)
            return $"'{wrong}' is not an address of the form host:port";
        if (addresses.Distinct(StringComparer.OrdinalIgnoreCase).Count() < addresses.Count)
            return "an address stands there twice";
        return null;
    }

    private static string? CheckClusterName(string name) =>
        name.Length <= 64 && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.')
            ? null : "must have at most 64 characters: ASCII letters, digits, '-', '_' and '.'";

    private static string? CheckFileName(string name) =>
        name.Length > 0 && Path.GetFileName(name) == name ? null : "must be a file name without a path";
}
