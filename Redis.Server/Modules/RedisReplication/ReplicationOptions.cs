namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The options for Redis's own replication protocol (not Raft). The cluster can follow an external Redis master, and
/// ordinary Redis servers can follow the cluster as replicas.
/// </summary>
internal sealed class ReplicationOptions(OptionTable table)
{
    private const OptionFlags None = OptionFlags.None;

    private readonly TextOption _user = table.BeginBefore("slowlog-log-slower-than", OptionSection.Replication).Add(
        new TextOption("masteruser", "", OptionFlags.Sensitive,
            "User to log in as at the Redis that the cluster follows; empty: the default user.")
        { ValkeyName = "primaryuser" });

    /// <summary>The user for logging in at the external master.</summary>
    public string User => _user.Value;

    private readonly TextOption _password = table.Add(new TextOption(
        "masterauth", "", OptionFlags.Sensitive, "Password for the Redis that the cluster follows; empty: none.")
    { ValkeyName = "primaryauth" });

    public string Password => _password.Value;

    private readonly YesNoOption _usesTls = table.Add(new YesNoOption(
        "tls-replication", false, None, "Use TLS to the Redis that the cluster follows."));

    public bool UsesTls => _usesTls.Value;

    private readonly TextOption _announcedHost = table.Add(new TextOption("replica-announce-ip", "", None,
        "Host at which a followed Redis and its Sentinels reach this node; empty: that of the connection.")
    { Alias = "slave-announce-ip" });

    public string AnnouncedHost => _announcedHost.Value;

    private readonly IntegerOption _announcedPort = table.Add(new IntegerOption(
        "replica-announce-port", 0, 0, 65535, "", None,
        "Port at which a followed Redis and its Sentinels reach this node; 0: the node's own.")
    { Alias = "slave-announce-port" });

    public int AnnouncedPort => (int)_announcedPort.Value;

    // The next two options have one value for the whole group. The external master's Sentinels read them from the
    // current leader, and an election must not change what they read.
    private readonly IntegerOption _priority = table.Add(new IntegerOption(
        "replica-priority", 100, 0, int.MaxValue, "", OptionFlags.Group,
        "Rank for the Sentinels of the Redis that the cluster follows; 0: they never promote the cluster.")
    { Alias = "slave-priority" });

    public int Priority => (int)_priority.Value;

    private readonly YesNoOption _isAnnounced = table.Add(new YesNoOption(
        "replica-announced", true, OptionFlags.Group,
        "Whether those Sentinels offer the cluster to their clients as a replica."));

    public bool IsAnnounced => _isAnnounced.Value;

    private readonly IntegerOption _timeout = table.Add(new IntegerOption(
        "repl-timeout", 60, 1, int.MaxValue, "s", None,
        "Silence after which a replication connection is closed."));

    /// <summary>How long the external master or a replica may be silent before its connection is closed.</summary>
    public TimeSpan Timeout => TimeSpan.FromSeconds(_timeout.Value);

    private readonly MemoryOption _backlogSize = table.Add(new MemoryOption(
        "repl-backlog-size", 1 << 20, 1, None,
        "Backlog for plain replicas that reconnect; one that has missed more resynchronizes fully.")
    {
        ClampedMinimum = 16 << 10,
    });

    /// <summary>The bytes of the replication stream that are kept for partial resynchronization of replicas.</summary>
    public long BacklogSize => _backlogSize.Value;

    private readonly YesNoOption _rdbIncludesFieldExpiries = table.Add(new YesNoOption(
        "rdb-field-times", true, OptionFlags.NotInRedis,
        "Include hash field TTLs (Redis 7.4) and the state of IDMP and XNACK (Redis 8.8) "
        + "in files of redis-cli --rdb."));

    /// <summary>
    /// Whether RDB files for redis-cli --rdb include the TTLs of hash fields, and the state of IDMP and XNACK. Older
    /// releases of Redis cannot load a file that has any.
    /// </summary>
    public bool RdbIncludesFieldExpiries => _rdbIncludesFieldExpiries.Value;
}
