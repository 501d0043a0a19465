using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Compares the old master's INFO with what the cluster can do and hold.</summary>
internal static class SourceChecks
{
    // The newest releases whose data is known to load.
    private static readonly Version NewestRedis = new(8, 10);
    private static readonly Version NewestValkey = new(9, 1);

    // What used_memory counts besides the data.
    private static readonly string[] Overheads =
    [
        "used_memory_startup", "mem_replication_backlog", "mem_clients_slaves", "mem_clients_normal", "mem_aof_buffer",
    ];

    /// <summary>Such as "Valkey 9.1.0".</summary>
    public static string ProductOf(RaftInfo source) => source.Field("valkey_version") is { Length: > 0 } version
        ? $"Valkey {version}" : $"Redis {source.Field("redis_version")}";

    /// <summary>Whether it can load the cluster's snapshots. An older Redis empties itself when it tries.</summary>
    public static bool CanFollowCluster(RaftInfo source) => ReleaseOf(source, "redis_version").Major >= 7;

    public static bool IsNewerThanKnown(RaftInfo source) =>
        ReleaseOf(source, "redis_version") > NewestRedis || ReleaseOf(source, "valkey_version") > NewestValkey;

    /// <summary>The commands in INFO commandstats that have run, and that this server lacks.</summary>
    public static IEnumerable<string> LackingCommands(RaftInfo source, CommandTable commands)
    {
        const string prefix = "cmdstat_";
        return source.Fields.Where(field => field.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Where(field => InfoFields.Parts(field.Value).GetValueOrDefault("calls") != "0")
            .Select(field => field.Key[prefix.Length..])
            .Where(name => name != "failover" && !IsSupported(name, commands)) // the tool itself sends FAILOVER
            .Order(StringComparer.Ordinal);
    }

    /// <summary>An estimate of the memory that the data takes.</summary>
    public static long DataBytes(RaftInfo source) =>
        Math.Max(0, source.Number("used_memory") - Overheads.Sum(source.Number));

    /// <summary>Why a node cannot load this much beside its own data, or null.</summary>
    public static string? FindMemoryShortage(RaftInfo node, long incoming)
    {
        long used = node.Number("used_memory");
        long capacity = HeapBudget.DataCapacity(node.Number("total_system_memory"));
        return capacity <= 0 || used + incoming <= capacity ? null
            : $"has memory for {InfoText.HumanBytes(capacity)} of data, and would need about "
                + $"{InfoText.HumanBytes(incoming)} beside the {InfoText.HumanBytes(used)} that it holds";
    }

    /// <summary>Why the cluster would refuse writes with this much data, or null.</summary>
    public static string? FindLimitBelow(RaftInfo leader, long bytes)
    {
        long limit = leader.Number("maxmemory");
        bool refusesWrites = limit > 0 && bytes > limit && leader.Field("maxmemory_policy") == "noeviction";
        return !refusesWrites ? null
            : $"the data takes about {InfoText.HumanBytes(bytes)}, so with its maxmemory of "
                + $"{InfoText.HumanBytes(limit)} the cluster would refuse writes";
    }

    /// <summary>Whether the old master's history includes all that the cluster had at its promotion.</summary>
    public static bool HasAllThatWasCopied(RaftInfo source, RaftInfo leader)
    {
        string id = leader.Field("raft_promoted_replid");
        long offset = leader.Number("raft_promoted_offset");

        // A restart from a snapshot, or a promotion, keeps the former id with the first offset that it lacks.
        return source.Field("master_replid") == id
            || (source.Field("master_replid2") == id && source.Number("second_repl_offset") > offset);
    }

    private static bool IsSupported(string name, CommandTable commands)
    {
        string[] words = name.Split('|');
        Command? command = commands.Find(ByteText.Encode(words[0]));
        if (command is { Subcommands.Count: > 0 } && words.Length > 1)
            command = commands.FindSubcommand(command, ByteText.Encode(words[1]));

        bool isRefused = command is LocalCommand<object> { Refusal: not null } && RefusedCommands.Includes(command);
        return command is not null && !isRefused;
    }

    private static Version ReleaseOf(RaftInfo source, string field) =>
        Version.TryParse(source.Field(field), out Version? version) ? new(version.Major, version.Minor) : new(0, 0);
}
