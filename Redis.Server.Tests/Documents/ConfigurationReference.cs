using System.Text;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;

namespace Redis.Server.Tests.Documents;

/// <summary>Generates docs/configuration.md from the option table.</summary>
internal static class ConfigurationReference
{
    private const string Preface = """
        # Configuration reference

        Set an option in a configuration file (`name value`, one per line), on the command line (`--name value`, which
        overrides the file), or at run time with `CONFIG SET name value`. `CONFIG GET pattern` shows the current values, and
        `CONFIG REWRITE` saves them to the file. `redis-raft-server --check-config FILE` checks a file.

        | column *when* | the option can be changed |
        |---|---|
        | any time | at run time, with immediate effect on this node |
        | any time, group | at run time at any node; [the group has one value](operations.md#change-options-at-run-time) |
        | start | in the file or on the command line only |
        | start, group | by editing one node's configuration and restarting it; the group has one value |
        | before init/join | at run time until the node belongs to a cluster; a later restart can still change `raft.addr` |
        | protected | at run time only if `enable-protected-configs` allows it |

        Units of sizes are those of redis.conf: `1k` is 1,000 bytes, `1kb` 1,024, and so on with `m`, `mb`, `g`, `gb`. Save
        the file as UTF-8, or as UTF-16 with a byte-order mark. In double quotes `\xHH` is one byte.
        [`redis-raft-full.conf`](deploy/redis-raft-full.conf) describes the options that the tables only name.
        """;

    private const string OtherOptions = """
        ## Fault injection

        Further options slow down or break parts of a node, for tests. `CONFIG GET` shows them only by their full name.
        `Redis.Server/Frontend/Configuration/Sections/FaultInjectionSection.cs` and `ShardingOptions.cs` describe them.

        ## Accepted without effect

        The other options of Redis 8.8 and Valkey 9.1, and those in the stock files of Redis 8.12 and Valkey 9.2, are checked
        and shown as in Redis, but have no effect; [`redis-raft-full.conf`](deploy/redis-raft-full.conf) lists them. Some are set for safety:

        | option | here |
        |---|---|
        | `stop-writes-on-bgsave-error` | Writes are refused only when [the disks fill](troubleshooting.md#full-disks) |
        | `replica-serve-stale-data`, `replica-read-only` | Every node serves writes and linearizable reads |

        `appenddirname` and `appendfilename` only name the files to import from Redis.
        `loadmodule PATH` has no effect, nor have `list-max-ziplist-entries`, `list-max-ziplist-value` and
        `lua-replicate-commands` of older files. `include PATH` reads another file, or all files that match a pattern.
        """;

    private static readonly (OptionSection Section, string Title, string Text)[] Chapters =
    [
        (OptionSection.Raft, "Consensus", "Options that RedisRaft has mean the same as there."),
        (OptionSection.Network, "Network", ""),
        (OptionSection.General, "General", ""),
        (OptionSection.Clients, "Clients", ""),
        (OptionSection.Data, "Data", ""),
        (OptionSection.Security, "Security",
            "The file may also have lines `user NAME RULE ...` and `rename-command NAME NEWNAME`: see [Users and passwords](users-and-passwords.md)."),
        (OptionSection.Tls, "TLS", "Paths are relative to the data directory."),
        (OptionSection.Replication, "Replication",
            "Set these on all nodes. They are for [moving in from a running Redis](migration.md#from-a-running-redis) and for\n[plain replicas](migration.md#back-to-redis)."),
        (OptionSection.Backups, "Backups", "Set these on all nodes. [Backups](backups.md#set-up-backups) explains them."),
        (OptionSection.Diagnostics, "Diagnostics", ""),
    ];

    /// <summary>
    /// The prefixes of the options that the page only names: those for tuning, whose meaning is Redis's or RedisRaft's.
    /// </summary>
    private static readonly string[] OnlyNamed =
    [
        "raft.periodic-interval", "raft.connection-timeout", "raft.join-timeout", "raft.response-timeout",
        "raft.reconnect-interval", "raft.log-max-cache-size", "raft.append-req-", "raft.snapshot-req-",
        "raft.shardgroup-update-interval", "raft.scan-size", "syslog-", "pidfile", "hash-max-", "list-max-",
        "set-max-", "zset-max-", "hll-", "stream-", "lfu-", "maxmemory-samples", "slowlog-", "latency-",
    ];

    /// <summary>Further options that the page only names, because they are spelled and work as they do there.</summary>
    private static readonly string[] Familiar =
    [
        "raft.loglevel", "raft.trace", "raft.tls-enabled", "raft.external-sharding", "tcp-backlog", "tcp-keepalive",
        "unixsocket", "unixsocketperm", "dbfilename", "loglevel", "logfile", "timeout", "maxmemory-clients",
        "notify-keyspace-events", "aclfile", "acllog-max-len", "acl-pubsub-default", "enable-debug-command",
        "tls-port", "tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-client-cert-file", "tls-client-key-file",
        "tls-client-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir", "tls-auth-clients", "tls-protocols",
        "tls-ciphersuites", "masteruser", "masterauth", "tls-replication", "repl-timeout", "repl-backlog-size",
        "replica-announce-ip", "replica-announce-port",
    ];

    public static string Make()
    {
        IReadOnlyList<Option> options = new ServerOptions(ModuleList.All).Table.All;
        StringBuilder page = new(Preface + "\n");
        foreach ((OptionSection section, string title, string text) in Chapters)
        {
            page.Append($"\n## {title}\n\n");
            if (text.Length > 0)
                page.Append(text).Append("\n\n");
            page.Append("| option | values | default | when | what |\n|---|---|---|---|---|\n");
            string origin = section == OptionSection.Raft ? "RedisRaft" : "Redis";
            ILookup<bool, Option> byOnlyNamed = options.Where(o => o.Section == section).ToLookup(IsOnlyNamed);
            foreach (Option option in byOnlyNamed[false])
                page.Append(Row(option)).Append('\n');
            foreach (IGrouping<string, Option> alike in byOnlyNamed[true].GroupBy(When))
            {
                string names = string.Join(", ", alike.Select(o => $"`{o.Name}`"));
                page.Append($"| {names} | | | {alike.Key} | As in {origin}. |\n");
            }
        }
        page.Append("\n" + OtherOptions + "\n");
        return page.ToString();
    }

    /// <summary>docs/deploy/redis-raft-full.conf: every option with its default, to copy lines from.</summary>
    public static string MakeFile()
    {
        IReadOnlyList<Option> options = new ServerOptions(ModuleList.All).Table.All;
        StringBuilder file =
            new("# Every option with its default. To set an option, remove the # in front of it. Generated from the option table.\n# docs/configuration.md says when an option can be changed.\n");
        foreach ((OptionSection section, string title, _) in Chapters)
        {
            file.Append($"\n### {title}\n");
            foreach (Option option in options.Where(o => o.Section == section))
                file.Append($"\n# {option.Summary} ({ValuesOf(option)})\n{string.Concat(LinesOf(option).Select(line => $"#{line}\n"))}");
        }

        file.Append("\n### Accepted without effect\n\n");
        foreach (Option[] line in options.Where(o => o.Section == OptionSection.Accepted).Chunk(3))
            file.Append($"# {string.Join(", ", line.Select(o => o.Name))}\n");
        return file.ToString();
    }

    private static bool IsOnlyNamed(Option option) => Familiar.Contains(option.Name)
        || OnlyNamed.Any(prefix => option.Name.StartsWith(prefix, StringComparison.Ordinal));

    private static IEnumerable<string> LinesOf(Option option) =>
        option.Name == "dir" ? ["dir /var/lib/redis-raft"] : option.FileLines;

    private static string Row(Option option)
    {
        string name =
            $"`{option.Name}`" + ((option.Alias ?? option.ValkeyName) is { } other ? $"<br>also `{other}`" : "");
        string initial = option.Name == "dir" ? "current directory" : option.DefaultText.Length > 0
            ? $"`{option.DefaultText}`" : "empty";
        return $"| {name} | {Escape(ValuesOf(option))} | {Escape(initial)} | {When(option)} | {Escape(option.Summary)} |";
    }

    /// <summary>An option of Redis that is parsed but refused with any other value offers only its default.</summary>
    private static string ValuesOf(Option option) =>
        option.Summary.EndsWith($"; only {option.DefaultText}.", StringComparison.Ordinal)
            ? option.DefaultText : option.Accepts;

    private static string When(Option option) =>
        option.Name == GroupDatabases.Name ? "start, group"
        : option.Has(OptionFlags.Immutable) || option.Has(OptionFlags.LocatesData) ? "start"
        : option.Has(OptionFlags.Protected) ? "protected"
        : option.Has(OptionFlags.FixedAfterInit) ? "before init/join"
        : option.Has(OptionFlags.Group) ? "any time, group"
        : "any time";

    private static string Escape(string text) => text.Replace("|", "\\|", StringComparison.Ordinal);
}
