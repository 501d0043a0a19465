namespace Redis.Server.Frontend.Configuration;

/// <summary>The part of a module that the configuration uses: it adds the module's options.</summary>
internal interface IOptionSource
{
    void AddOptions(ServerOptions options);
}

/// <summary>
/// The typed settings of a node. Each property reads its option from <see cref="Table"/>, which CONFIG GET and CONFIG
/// SET also use. A property therefore always returns the current value. The initializers below add the options to the
/// table, so their order decides the order and the sections of --help.
/// </summary>
internal sealed class ServerOptions(OptionTable table)
{
    private const int AllPermissions = 0x1FF; // 777 in octal
    private const OptionFlags None = OptionFlags.None;
    private const OptionFlags Immutable = OptionFlags.Immutable;
    private const OptionFlags DataPath = OptionFlags.Protected | OptionFlags.LocatesData;

    public ServerOptions(IReadOnlyList<IOptionSource> modules)
        : this(new OptionTable())
    {
        Modules = modules;
        foreach (IOptionSource module in modules)
            module.AddOptions(this);

        CompatibilityOptions.AddTo(Table);
        // The modules have already added their constraints. The server's own are checked first.
        Table.Constraints = [.. OptionConstraints.Create(this), .. Table.Constraints];
        Table.Changed += option =>
        {
            if (option.Name == "raft.log-fsync")
                Persistence.SetDefaultFsync(Raft.LogFsync);
        };
    }

    public OptionTable Table { get; } = table;

    /// <summary>The modules that the node runs with.</summary>
    public IReadOnlyList<IOptionSource> Modules { get; } = [];

    /// <summary>The option objects that the <see cref="Modules"/> have added, one per type.</summary>
    public AttachedParts<ServerOptions> Parts => field ??= new AttachedParts<ServerOptions>(this);

    public RaftSection Raft { get; } = new(table);

    private readonly IntegerOption _port = table.BeginSection(OptionSection.Network).Add(new IntegerOption(
        "port", 6379, 0, 65535, "", None, "Port for clients and other nodes; 0: no plain TCP."));

    public int Port => (int)_port.Value;

    private readonly WordsOption _bind = table.Add(new WordsOption(
        "bind", ["*", "-::*"], ' ', "addresses", None,
        "Addresses to listen on; * is all of them, and a leading - makes an address optional."));

    /// <summary>
    /// The listen addresses. "*" means all IPv4 addresses and "::*" all IPv6 addresses. A leading "-" marks an address
    /// that may be unavailable.
    /// </summary>
    public IReadOnlyList<string> Bind => _bind.Value;

    private readonly YesNoOption _protectedMode = table.Add(new YesNoOption(
        "protected-mode", true, None,
        "Refuse other machines, including other nodes, while the default user has no password."));

    public bool ProtectedMode => _protectedMode.Value;

    private readonly IntegerOption _tcpBacklog = table.Add(new IntegerOption(
        "tcp-backlog", 511, 0, int.MaxValue, "connections", Immutable, "Connections that may wait to be accepted."));

    public int TcpBacklog => (int)_tcpBacklog.Value;

    private readonly IntegerOption _tcpKeepAlive = table.Add(new IntegerOption(
        "tcp-keepalive", 300, 0, int.MaxValue, "s", None, "Idle time after which TCP checks a connection; 0: never."));

    /// <summary>The idle time before TCP keepalive probes are sent; zero disables them.</summary>
    public TimeSpan TcpKeepAlive => TimeSpan.FromSeconds(_tcpKeepAlive.Value);

    private readonly TextOption _unixSocket = table.Add(new TextOption(
        "unixsocket", "", Immutable, "Path of an additional Unix socket.", accepts: "path"));

    public string UnixSocket => _unixSocket.Value;

    private readonly TextOption _unixSocketPermissions = table.Add(new TextOption(
        "unixsocketperm", "0", Immutable, "Permissions of the Unix socket, octal; 0: those of the umask.",
        CheckPermissions, "octal"));

    /// <summary>The permissions of the Unix socket; None leaves them to the umask.</summary>
    public UnixFileMode UnixSocketPermissions => (UnixFileMode)Convert.ToInt32(_unixSocketPermissions.Value, 8);

    private readonly DirectoryOption _dir = table.BeginSection(OptionSection.General).Add(new DirectoryOption(
        "dir", Environment.CurrentDirectory, DataPath,
        "The data directory. CONFIG SET refuses it as protected, whatever enable-protected-configs says."));

    /// <summary>The full path of the data directory.</summary>
    public string Directory => _dir.Value;

    private readonly TextOption _dbFileName = table.Add(new TextOption(
        "dbfilename", "dump.rdb", DataPath, "The snapshot file, in the data directory.", CheckDbFileName,
        "file name"));

    public string DbFileName => _dbFileName.Value;

    private readonly EnumOption<LogVerbosity> _logLevel = table.Add(new EnumOption<LogVerbosity>(
        "loglevel", LogVerbosity.Notice, [.. EnumNames.LogVerbosities, ("nothing", LogVerbosity.Nothing)], None,
        "Lowest level that is logged."));

    public LogVerbosity LogLevel => _logLevel.Value;

    private readonly YesNoOption _hidesUserData = table.Add(new YesNoOption("hide-user-data-from-log", false, None,
        "Leave the names of keys and users, and the messages of exceptions, out of the log."));

    public bool HidesUserDataFromLog => _hidesUserData.Value;

    private readonly TextOption _logFile = table.Add(new TextOption(
        "logfile", "", Immutable, "Log file; empty: standard output.", accepts: "path"));

    /// <summary>The path of the log file; if empty, the server logs to standard output.</summary>
    public string LogFile => _logFile.Value;

    public SyslogSection Syslog { get; } = new(table);

    private readonly TextOption _pidFile = table.Add(new TextOption(
        "pidfile", "", Immutable, "File for the process id.", accepts: "path"));

    public string PidFile => _pidFile.Value;

    private readonly YesNoOption _daemonize = table.Add(new YesNoOption(
        "daemonize", false, Immutable, "Run in the background, without a terminal. Under systemd it has no effect.")
    {
        RequiredValue = OperatingSystem.IsWindows() ? (false, "on Windows run the server as a service") : null,
    });

    public bool Daemonize => _daemonize.Value;

    private readonly IntegerOption _shutdownTimeout = table.Add(new IntegerOption(
        "shutdown-timeout", 10, 0, int.MaxValue, "s", None,
        "How long a node that stops may take to send its last replies and to hand over leadership."));

    public TimeSpan ShutdownTimeout => TimeSpan.FromSeconds(_shutdownTimeout.Value);

    private readonly IntegerOption _maxClients = table.BeginSection(OptionSection.Clients).Add(new IntegerOption(
        "maxclients", 10000, 1, uint.MaxValue, "connections", None, "Maximum number of clients."));

    public int MaxClients => (int)Math.Min(_maxClients.Value, int.MaxValue);

    private readonly TextOption _availabilityZone = table.Add(new TextOption(
        "availability-zone", "", OptionFlags.NotInRedis,
        "This node's zone, which INFO and HELLO report as in Valkey."));

    public string AvailabilityZone => _availabilityZone.Value;

    private readonly IntegerOption _timeout = table.Add(new IntegerOption(
        "timeout", 0, 0, int.MaxValue, "s", OptionFlags.Group,
        "Idle time after which a client is disconnected; 0: never."));

    /// <summary>The idle time after which a client is disconnected; zero disables the timeout.</summary>
    public TimeSpan ClientTimeout => TimeSpan.FromSeconds(_timeout.Value);

    private readonly MemoryOption _protoMaxBulkLength = table.Add(new MemoryOption(
        "proto-max-bulk-len", 512L << 20, 1 << 20, OptionFlags.Group, "Longest string in a request."));

    public long ProtoMaxBulkLength => _protoMaxBulkLength.Value;

    private readonly MemoryOption _clientQueryBufferLimit = table.Add(new MemoryOption(
        "client-query-buffer-limit", 1L << 30, 1 << 20, OptionFlags.Group,
        "Maximum size of a client's unprocessed input."));

    public long ClientQueryBufferLimit => _clientQueryBufferLimit.Value;

    private readonly OutputBufferLimitsOption _outputBufferLimits = table.Add(new OutputBufferLimitsOption(
        "client-output-buffer-limit", OptionFlags.Group, "Size of unread replies at which a client is disconnected."));

    public OutputBufferLimits OutputBufferLimits => _outputBufferLimits.Value;

    private readonly MemoryOption _maxMemoryClients = table.Add(new MemoryOption(
        "maxmemory-clients", 0, 0, None, "Memory for all clients' buffers, or percent of maxmemory; 0: no limit.")
    { AllowsPercent = true });

    /// <summary>
    /// The limit on all client buffers: bytes if positive, a percentage of maxmemory if negative, 0 for none.
    /// </summary>
    public long MaxMemoryClients => _maxMemoryClients.Value;

    private readonly IntegerOption _trackingTableMaxKeys = table.Add(new IntegerOption(
        "tracking-table-max-keys", 1_000_000, 0, long.MaxValue, "keys", None,
        "Keys remembered for client-side caching, as far as memory allows; 0: as many as fit."));

    public long TrackingTableMaxKeys => _trackingTableMaxKeys.Value;

    public DataSection Data { get; } = new(table);

    public PersistenceSection Persistence { get; } = new(table);

    public SecuritySection Security { get; } = new(table);

    public TlsSection Tls { get; } = new(table);

    public DiagnosticsSection Diagnostics { get; } = new(table);

    /// <summary>Whether connections between nodes use TLS.</summary>
    public bool PeersUseTls => Tls.Cluster || Raft.TlsEnabled;

    /// <summary>
    /// The credentials with which nodes authenticate to each other, or null if they do not authenticate. If neither a
    /// cluster user nor a cluster password is configured, the password is that of requirepass.
    /// </summary>
    public (string User, string Password)? PeerCredentials
    {
        get
        {
            if (Raft.ClusterPassword.Length > 0 || Raft.ClusterUser != "default")
                return (Raft.ClusterUser, Raft.ClusterPassword);
            if (Security.RequirePass.Length > 0)
                return (Raft.ClusterUser, Security.RequirePass);
            return null;
        }
    }

    /// <summary>All credentials that a member tries. No login counts as one with an empty password.</summary>
    public IReadOnlyList<(string User, string Password)> PeerLogins =>
        Raft is { ClusterUser: "default", ClusterPassword.Length: > 0 } && Security.RequirePass.Length > 0
            ? [(Raft.ClusterUser, Raft.ClusterPassword), (Raft.ClusterUser, Security.RequirePass)]
            : [PeerCredentials ?? (Raft.ClusterUser, "")];

    /// <summary>
    /// The password with which another member has logged in here while the stored default user refused this node's
    /// edited requirepass; otherwise null. It stays in memory.
    /// </summary>
    public string? BorrowedPassword
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>The tick count until which this node knows that another member shares its login.</summary>
    public long AdmitsAlikePeersUntil
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// The credentials to try if a peer refuses <see cref="PeerCredentials"/>, or null. They let a rolling restart
    /// change raft.cluster-password or requirepass. A node that has yet to join has none, so that its wrong password is
    /// noticed.
    /// </summary>
    public (string User, string Password)? FallbackCredentials
    {
        get
        {
            if (!Table.IsMember || Raft.ClusterUser != "default")
                return null;
            if (Raft.ClusterPassword.Length == 0)
                return BorrowedPassword is { } borrowed ? (Raft.ClusterUser, borrowed) : null;
            if (Security.RequirePass.Length == 0 || Security.RequirePass == Raft.ClusterPassword)
                return null;
            return (Raft.ClusterUser, Security.RequirePass);
        }
    }

    /// <summary>
    /// The host:port at which other nodes reach this node. It is raft.addr if that is set. Otherwise it is the first
    /// externally reachable listen address, with <see cref="AdvertisedPort"/>.
    /// </summary>
    public string AdvertisedAddress =>
        Raft.Address.Length > 0
            ? HostPort.WithoutBrackets(Raft.Address)
            : $"{LocalAddresses.FirstReachable(Bind)}:{AdvertisedPort}";

    /// <summary>
    /// The port of <see cref="AdvertisedAddress"/>. Unlike the address, it is known without listing network interfaces.
    /// </summary>
    public int AdvertisedPort
    {
        get
        {
            if (Raft.Address.Length > 0)
                return HostPort.Parse(Raft.Address).Port;
            if (Port == 0 || (PeersUseTls && Tls.Port > 0))
                return Tls.Port;
            return Port;
        }
    }

    public bool BootstrapsOnlyItself => Raft.Bootstrap is [var only] && HostPort.AreSame(only, AdvertisedAddress);

    /// <summary>The heap that this node announces to its group. A simulated node has its own.</summary>
    public NodeHeap Heap { get; set; } = NodeHeap.OfProcess;

    /// <summary>
    /// The paths from loadmodule directives. This server cannot load Redis modules, so it only logs the paths.
    /// </summary>
    public List<string> LoadedModules { get; } = [];

    /// <summary>The arguments of RedisRaft's loadmodule directive that match no option. They are logged.</summary>
    public List<string> UnknownModuleArguments { get; } = [];

    /// <summary>
    /// The locations of configuration lines that are not valid UTF-8. They are logged, because a password in such a
    /// line probably differs from the bytes that clients send.
    /// </summary>
    public List<string> InvalidUtf8Locations { get; } = [];

    /// <summary>The full path of the configuration file, which CONFIG REWRITE updates; null if there is none.</summary>
    public string? ConfigFile { get; set; }

    /// <summary>What the configuration says about the group-wide options; null unless it was parsed.</summary>
    public ConfiguredValues? Configured { get; set; }

    /// <summary>Reads the options of the next start. If a file is gone, the present ones stand in for them.</summary>
    public ServerOptions ReadNextStart() => Configured?.TryRead() ?? this;

    /// <summary>Resolves a path against the data directory, as Redis does for logfile, aclfile and others.</summary>
    public string ResolvePath(string relative) => Path.GetFullPath(relative, Directory);

    private static string? CheckDbFileName(string name) =>
        name.Length > 0 && Path.GetFileName(name) == name ? null : "dbfilename can't be a path, just a filename";

    private static bool IsShortOctal(string text) =>
        text.Length is > 0 and <= 4 && text.All(c => c is >= '0' and <= '7');

    private static string? CheckPermissions(string text) =>
        IsShortOctal(text) && Convert.ToInt32(text, 8) <= AllPermissions
            ? null
            : "argument couldn't be parsed as an octal number";
}
