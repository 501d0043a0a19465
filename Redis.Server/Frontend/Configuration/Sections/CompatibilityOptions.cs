using System.Text.RegularExpressions;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Redis and Valkey directives that have no effect in this server. They are validated, stored and returned by CONFIG
/// GET as in Redis, so that existing configuration files and tools keep working.
/// </summary>
internal sealed class CompatibilityOptions
{
    private const string TitleVariables = "title|listen-addr|server-mode|port|tls-port|unixsocket|config-file";

    // Shorthands for the lists below, in which every option has no effect. CONFIG SET rejects an Immutable option, and
    // CONFIG GET * omits a Hidden one.
    private const OptionFlags Mutable = OptionFlags.NoEffect;
    private const OptionFlags Hidden = OptionFlags.NoEffect | OptionFlags.Hidden;
    private const OptionFlags Immutable = OptionFlags.NoEffect | OptionFlags.Immutable;

    private static readonly string[] ShutdownModes = ["default", "save", "nosave", "now", "force", "safe", "failover"];

    private readonly OptionTable _table;

    private CompatibilityOptions(OptionTable table) => _table = table;

    public static void AddTo(OptionTable table)
    {
        CompatibilityOptions rows = new(table);
        rows.AddSingleValueOptions();
        table.BeginSection(OptionSection.Accepted);
        rows.AddGeneral();
        rows.AddPersistence();
        rows.AddReplication();
        rows.AddCluster();
        rows.AddMemory();
        rows.AddTls();
        rows.AddNewerRedis();
        rows.AddValkey();
    }

    /// <summary>Adds the options for which a Raft cluster supports only one value.</summary>
    private void AddSingleValueOptions()
    {
        _table.BeginSection(OptionSection.General);
        _table.Add(new YesNoOption("cluster-enabled", false, OptionFlags.Immutable, "Redis Cluster; only no.")
        {
            RequiredValue = (false, "Redis Cluster and a Raft cluster exclude each other"),
        });
        _table.Add(new WordsOption("replicaof", [], ' ', "empty", OptionFlags.Immutable,
            "Only empty; use the command REPLICAOF to follow another Redis.")
        {
            Alias = "slaveof",
            Adjust = words =>
                string.Join(' ', words).Equals("no one", StringComparison.OrdinalIgnoreCase) ? [] : words,
            RequiredValue =
                ([], "nodes join with RAFT.CLUSTER JOIN, and the command REPLICAOF makes their cluster follow a Redis"),
        });

        _table.BeginSection(OptionSection.Tls);
        _table.Add(new ChoiceOption("tls-auth-clients-user", "off", ["CN", "URI", "off"], OptionFlags.None,
            "Log in by a field of the client's certificate; only off.")
        {
            RequiredValue = ("off", "a certificate does not log a client in: give its user a password for AUTH"),
        });

        _table.BeginSection(OptionSection.Network);
        _table.Add(new TextOption("unixsocketgroup", "", OptionFlags.Immutable | OptionFlags.Hidden,
            "Valkey's group of the Unix socket; only empty.")
        {
            RequiredValue = ("", "put the socket into a directory of that group with the setgid bit"),
        });
        _table.Add(new IntegerOption("rdma-port", 0, 0, 65535, "", OptionFlags.Hidden,
            "Valkey's port for RDMA; only 0.")
        {
            RequiredValue = (0, "clients connect over TCP or a Unix socket"),
        });
    }

    /// <summary>
    /// Each line in these lists gives the option's name, its default, its range or choices if any, its flags, and
    /// optionally an alias.
    /// </summary>
    private void AddGeneral()
    {
        YesNo("always-show-logo", false, Immutable);
        Text("aof-rewrite-cpulist", "", Immutable, "aof_rewrite_cpulist");
        Text("bgsave-cpulist", "", Immutable, "bgsave_cpulist");
        Text("bind-source-addr", "", Mutable);
        Text("bio-cpulist", "", Immutable, "bio_cpulist");
        YesNo("crash-log-enabled", true, Mutable);
        YesNo("crash-memcheck-enabled", true, Mutable);
        YesNo("disable-thp", true, Immutable);
        YesNo("dynamic-hz", true, Mutable);
        Choice("enable-module-command", "no", ["no", "yes", "local"], Immutable);
        Number("hz", 10, 0, int.MaxValue, Mutable, adjust: hz => Math.Clamp(hz, 1, 500));
        Words("ignore-warnings", [], Mutable);
        Number("io-threads", 1, 1, 256, Immutable);
        YesNo("io-threads-do-reads", false, Immutable);
        YesNo("lazyexpire-nested-arbitrary-keys", true, Hidden);
        Number("loading-process-events-interval-bytes", 524288, 1024, int.MaxValue, Hidden);
        Text("locale-collate", "", Mutable, check: CheckLocale);
        Number("lookahead", 16, 1, int.MaxValue, Mutable);
        YesNo("lua-enable-deprecated-api", false, Hidden | Immutable);
        Number("max-new-connections-per-cycle", 10, 1, 1000, Mutable);
        Number("max-new-tls-connections-per-cycle", 1, 1, 1000, Mutable);
        Choice("oom-score-adj", "no", ["no", "yes", "relative", "absolute"], Mutable);
        Words("oom-score-adj-values", ["0", "200", "800"], Mutable, CheckScores);
        Number("prefetch-batch-max-size", 16, 0, 128, Hidden);
        Text("proc-title-template", "{title} {listen-addr} {server-mode}", Mutable, check: CheckTitle);
        Choice("propagation-error-behavior", "ignore", ["ignore", "panic", "panic-on-replicas"], Mutable);
        Text("server-cpulist", "", Immutable, "server_cpulist");
        YesNo("set-proc-title", true, Immutable);
        Choice("shutdown-on-sigint", "default", ShutdownModes, Mutable | OptionFlags.MultiWord, CheckShutdown);
        Choice("shutdown-on-sigterm", "default", ShutdownModes, Mutable | OptionFlags.MultiWord, CheckShutdown);
        Number("socket-mark-id", 0, 0, uint.MaxValue, Immutable);
        Choice("supervised", "no", ["upstart", "systemd", "auto", "no"], Immutable);
        YesNo("use-exit-on-panic", false, Hidden);
        YesNo("vset-force-single-threaded-execution", false, Mutable);
        Number("watchdog-period", 0, 0, int.MaxValue, Hidden,
            adjust: period => period > 0 ? Math.Max(period, 200) : 0);
    }

    private void AddPersistence()
    {
        YesNo("aof-disable-auto-gc", false, Mutable);
        Number("aof-load-corrupt-tail-max-size", 0, 0, long.MaxValue, Mutable);
        YesNo("aof-load-truncated", true, Mutable);
        YesNo("aof-rewrite-incremental-fsync", true, Mutable);
        YesNo("aof-timestamp-enabled", false, Mutable);
        YesNo("aof-use-rdb-preamble", true, Mutable);
        Text("appenddirname", "appendonlydir", Immutable);
        Text("appendfilename", "appendonly.aof", Immutable);
        Bytes("auto-aof-rewrite-min-size", 64 << 20, Mutable);
        Number("auto-aof-rewrite-percentage", 100, 0, int.MaxValue, Mutable);
        YesNo("no-appendfsync-on-rewrite", false, Mutable);
        YesNo("rdb-del-sync-files", false, Mutable);
        YesNo("rdb-save-incremental-fsync", true, Mutable);
        YesNo("rdbchecksum", true, Immutable);
        YesNo("rdbcompression", true, Mutable);
        Choice("sanitize-dump-payload", "no", ["no", "yes", "clients"], Mutable);
        YesNo("stop-writes-on-bgsave-error", true, Mutable);
    }

    private void AddReplication()
    {
        Number("repl-backlog-ttl", 3600, 0, long.MaxValue, Mutable);
        YesNo("repl-disable-tcp-nodelay", false, Mutable);
        Choice("repl-diskless-load", "disabled", ["disabled", "on-empty-db", "swapdb", "flushdb", "flush-before-load"],
            Mutable);
        YesNo("repl-diskless-sync", true, Mutable);
        Number("repl-diskless-sync-delay", 5, 0, int.MaxValue, Mutable);
        Number("repl-diskless-sync-max-replicas", 0, 0, int.MaxValue, Mutable);
        Number("repl-ping-replica-period", 10, 1, int.MaxValue, Mutable, "repl-ping-slave-period");
        YesNo("repl-rdb-channel", true, Hidden);
        Bytes("replica-full-sync-buffer-limit", 0, Mutable);
        YesNo("replica-ignore-disk-write-errors", false, Mutable);
        YesNo("replica-ignore-maxmemory", true, Mutable, "slave-ignore-maxmemory");
        YesNo("replica-lazy-flush", false, Mutable, "slave-lazy-flush");
        YesNo("replica-read-only", true, Mutable, "slave-read-only");
        YesNo("replica-serve-stale-data", true, Mutable, "slave-serve-stale-data");
    }

    private void AddCluster()
    {
        YesNo("cluster-allow-pubsubshard-when-down", true, Mutable);
        YesNo("cluster-allow-reads-when-down", false, Mutable);
        YesNo("cluster-allow-replica-migration", true, Mutable);
        Number("cluster-announce-bus-port", 0, 0, 65535, Mutable);
        Text("cluster-announce-hostname", "", Mutable, check: CheckHostName);
        Text("cluster-announce-human-nodename", "", Mutable, check: CheckNodeName);
        Text("cluster-announce-ip", "", Mutable);
        Number("cluster-announce-port", 0, 0, 65535, Mutable);
        Number("cluster-announce-tls-port", 0, 0, 65535, Mutable);
        Number("cluster-compatibility-sample-ratio", 0, 0, 100, Mutable);
        Text("cluster-config-file", "nodes.conf", Immutable);
        Bytes("cluster-link-sendbuf-limit", 0, Mutable);
        Number("cluster-migration-barrier", 1, 0, int.MaxValue, Mutable);
        Number("cluster-node-timeout", 15000, 0, long.MaxValue, Mutable);
        Number("cluster-ping-interval", 0, 0, long.MaxValue, Hidden);
        Number("cluster-port", 0, 0, 65535, Immutable);
        Choice("cluster-preferred-endpoint-type", "ip", ["ip", "hostname", "unknown-endpoint"], Mutable);
        YesNo("cluster-replica-no-failover", false, Mutable, "cluster-slave-no-failover");
        Number("cluster-replica-validity-factor", 10, 0, int.MaxValue, Mutable, "cluster-slave-validity-factor");
        YesNo("cluster-require-full-coverage", true, Mutable);
        Bytes("cluster-slot-migration-handoff-max-lag-bytes", 1 << 20, Mutable);
        Number("cluster-slot-migration-max-archived-tasks", 32, 1, int.MaxValue, Hidden);
        Number("cluster-slot-migration-sync-buffer-drain-timeout", 60000, 0, long.MaxValue, Hidden);
        Number("cluster-slot-migration-write-pause-timeout", 10000, 0, long.MaxValue, Mutable);
        Choice("cluster-slot-stats-enabled", "no", ["no", "yes", "cpu", "net", "mem"], Mutable | OptionFlags.MultiWord);
    }

    private void AddMemory()
    {
        Number("active-defrag-cycle-max", 25, 1, 99, Mutable);
        Number("active-defrag-cycle-min", 1, 1, 99, Mutable);
        Bytes("active-defrag-ignore-bytes", 100 << 20, Mutable, 1);
        Number("active-defrag-max-scan-fields", 1000, 1, long.MaxValue, Mutable);
        Number("active-defrag-threshold-lower", 10, 0, 1000, Mutable);
        Number("active-defrag-threshold-upper", 100, 0, 1000, Mutable);
        Number("active-expire-effort", 1, 1, 10, Mutable);
        YesNo("activedefrag", false, Mutable);
        YesNo("activerehashing", true, Mutable);
        Number("array-slice-size", 4096, 256, 65536, Mutable);
        Number("array-sparse-kmax", 10, 0, 256, Mutable);
        Number("array-sparse-kmin", 5, 0, 256, Mutable);
        YesNo("jemalloc-bg-thread", true, Mutable);
        YesNo("key-memory-histograms", false, Mutable);
        YesNo("lazyfree-lazy-eviction", false, Mutable);
        YesNo("lazyfree-lazy-expire", false, Mutable);
        YesNo("lazyfree-lazy-server-del", false, Mutable);
        YesNo("lazyfree-lazy-user-del", false, Mutable);
        YesNo("lazyfree-lazy-user-flush", false, Mutable);
        Number("list-compress-depth", 0, 0, int.MaxValue, Mutable);
        Number("maxmemory-eviction-tenacity", 10, 0, 100, Mutable);
    }

    private void AddTls()
    {
        Text("tls-dh-params-file", "", Mutable);
        Number("tls-session-cache-size", 20480, 0, int.MaxValue, Mutable);
        Number("tls-session-cache-timeout", 300, 0, int.MaxValue, Mutable);
        YesNo("tls-session-caching", true, Mutable);
        YesNo("tls-prefer-server-ciphers", false, Mutable);
    }

    /// <summary>Adds the options of Redis 8.10 and 8.12, which are hidden like those of Valkey.</summary>
    private void AddNewerRedis()
    {
        Number("backup-sealed-ttl", 0, 0, long.MaxValue, Hidden);
        Text("backupdirname", "backupdir", Hidden | Immutable);
        YesNo("bitmap-default-roaring", false, Hidden);
        YesNo("cluster-bus-port-protected-mode", false, Hidden);
        Number("hash-max-template-entries", 0, 0, long.MaxValue, Hidden);
        Number("hash-min-template-entries", 0, 0, long.MaxValue, Hidden);
        Number("hash-rdb-load-max-template-entries", 0, 0, long.MaxValue, Hidden);
        Number("hash-rdb-load-min-template-entries", 0, 0, long.MaxValue, Hidden);
        Number("hash-rdb-load-template-disassembly-threshold", 0, 0, long.MaxValue, Hidden);
        YesNo("off-cpu-tracking", true, Hidden);
    }

    /// <summary>
    /// Adds the Valkey-only options. They are hidden, so that CONFIG GET * lists the same options as Redis.
    /// </summary>
    private void AddValkey()
    {
        Number("active-defrag-cycle-us", 500, 0, 100000, Hidden);
        Text("cluster-announce-client-ipv4", "", Hidden);
        Text("cluster-announce-client-ipv6", "", Hidden);
        Number("cluster-announce-client-port", 0, 0, 65535, Hidden);
        Number("cluster-announce-client-tls-port", 0, 0, 65535, Hidden);
        Number("cluster-blacklist-ttl", 60, 0, long.MaxValue, Hidden);
        Choice("cluster-config-save-behavior", "sync", ["sync", "best-effort"], Hidden);
        Number("cluster-databases", 1, 1, int.MaxValue, Hidden | Immutable);
        Number("cluster-manual-failover-timeout", 5000, 1, int.MaxValue, Hidden);
        Number("cluster-message-gossip-perc", 10, 1, 100, Hidden);
        Number("cluster-slot-migration-log-max-len", 1000, 0, long.MaxValue, Hidden);
        Number("commandlog-large-reply-max-len", 128, 0, long.MaxValue, Hidden);
        Number("commandlog-large-request-max-len", 128, 0, long.MaxValue, Hidden);
        Number("commandlog-reply-larger-than", 1 << 20, -1, long.MaxValue, Hidden);
        Number("commandlog-request-larger-than", 1 << 20, -1, long.MaxValue, Hidden);
        Text("debug-context", "", Hidden);
        YesNo("dual-channel-replication-enabled", false, Hidden);
        YesNo("enable-debug-assert", false, Hidden | Immutable);
        Number("events-per-io-thread", 2, 0, int.MaxValue, Hidden);
        YesNo("extended-redis-compatibility", false, Hidden);
        YesNo("forkless-infrastructure-enabled", false, Hidden | Immutable);
        Choice("forkless-policy", "require-fork", ["require-fork", "prefer-forkless"], Hidden);
        Text("hash-seed", "", Hidden | Immutable);
        YesNo("import-mode", false, Hidden);
        YesNo("io-threads-always-active", false, Hidden);
        Choice("log-format", "legacy", ["legacy", "logfmt", "json"], Hidden);
        Choice("log-timestamp-format", "legacy", ["legacy", "iso8601", "milliseconds"], Hidden);
        YesNo("lua-enable-insecure-api", false, Hidden | Immutable);
        Number("min-io-threads-avoid-copy-reply", 7, 0, int.MaxValue, Hidden);
        Number("min-string-size-avoid-copy-reply", 16384, 0, int.MaxValue, Hidden);
        Number("min-string-size-avoid-copy-reply-threaded", 65536, 0, int.MaxValue, Hidden);
        YesNo("mptcp", false, Hidden | Immutable);
        Choice("rdb-version-check", "strict", ["strict", "relaxed"], Hidden);
        Words("rdma-bind", [], Hidden);
        Number("rdma-completion-vector", -1, -1, 1024, Hidden | Immutable);
        Number("rdma-rx-size", 1 << 20, 64 << 10, 16 << 20, Hidden | Immutable);
        Text("repl-compression", "no", Hidden);
        YesNo("repl-mptcp", false, Hidden | Immutable);
        YesNo("repl-throttling-enabled", false, Hidden);
        Text("slot-migration-max-failover-repl-bytes", "0", Hidden,
            check: size => size == "-1" || MemorySize.TryParse(size, out _) ? null : "argument must be a memory value");
        Number("tls-auto-reload-interval", 0, 0, int.MaxValue, Hidden);
    }

    private void YesNo(string name, bool initial, OptionFlags flags, string? alias = null) =>
        _table.Add(new YesNoOption(name, initial, flags, "") { Alias = alias });

    private void Number(string name, long initial, long min, long max, OptionFlags flags, string? alias = null,
        Func<long, long>? adjust = null) =>
        _table.Add(new IntegerOption(name, initial, min, max, "", flags, "") { Alias = alias, Adjust = adjust });

    private void Bytes(string name, long initial, OptionFlags flags, long min = 0) =>
        _table.Add(new MemoryOption(name, initial, min, flags, ""));

    private void Text(string name, string initial, OptionFlags flags, string? alias = null,
        Func<string, string?>? check = null) =>
        _table.Add(new TextOption(name, initial, flags, "", check) { Alias = alias });

    private void Words(string name, IReadOnlyList<string> initial, OptionFlags flags,
        Func<IReadOnlyList<string>, string?>? check = null) =>
        _table.Add(new WordsOption(name, initial, ' ', "words", flags, "", check));

    private static string? CheckScores(IReadOnlyList<string> words)
    {
        if (words.Count != 3)
            return "wrong number of arguments";
        if (words.All(word => int.TryParse(word, out int score) && score is >= -2000 and <= 2000))
            return null;
        return "Invalid oom-score-adj-values, elements must be between -2000 and 2000.";
    }

    private static string? CheckShutdown(IReadOnlyList<string> words) =>
        words.Contains("save", StringComparer.OrdinalIgnoreCase)
            && words.Contains("nosave", StringComparer.OrdinalIgnoreCase)
            ? "shutdown options SAVE and NOSAVE can't be used simultaneously"
            : null;

    /// <summary>
    /// Validates proc-title-template: it must not be blank or use unknown variables. Two opening braces stand for a
    /// literal one.
    /// </summary>
    private static string? CheckTitle(string template)
    {
        // Replace all valid uses of a brace, so that any opening brace that remains is an error.
        string title = Regex.Replace(template, $@"\{{\{{|\{{({TitleVariables})\}}", "x");
        return string.IsNullOrWhiteSpace(title) || title.Contains('{', StringComparison.Ordinal)
            ? "template format is invalid or contains unknown variables" : null;
    }

    private static string? CheckHostName(string name)
    {
        if (name.Length > 255)
            return "Hostnames must be less than 256 characters";
        if (name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.'))
            return null;
        return "Hostnames may only contain alphanumeric characters, hyphens or dots";
    }

    private static string? CheckNodeName(string name) =>
        name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.') ? null
        : "Announced human node name contained invalid character";

    /// <summary>Accepts only the C locale, because nothing in this server is locale-dependent.</summary>
    private static string? CheckLocale(string name) => name is "" or "C" or "POSIX" ? null : "Invalid locale name";

    private void Choice(string name, string initial, IReadOnlyList<string> choices, OptionFlags flags,
        Func<IReadOnlyList<string>, string?>? check = null) =>
        _table.Add(new ChoiceOption(name, initial, choices, flags, "", check));
}
