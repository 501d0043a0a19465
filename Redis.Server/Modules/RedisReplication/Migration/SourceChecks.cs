using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Compares the old master's INFO with what the cluster can do and hold.</summary>
internal static class SourceChecks
{
    // The newest releases whose data is known to load.
    private static readonly Version NewestRedis = new(8, 12);
    private static readonly Version NewestValkey = new(9, 2);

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

    /// <summary>The commands in INFO commandstats that have run.</summary>
    public static IEnumerable<string> UsedCommands(RaftInfo source)
    {
        const string prefix = "cmdstat_";
        return source.Fields.Where(field => field.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Where(field => InfoFields.Parts(field.Value).GetValueOrDefault("calls") != "0")
            .Select(field => field.Key[prefix.Length..]);
    }

    public static IEnumerable<string> LackingCommands(RaftInfo source, CommandTable commands) => UsedCommands(source)
        .Where(name => name != "failover" && !IsSupported(name, commands)) // the tool itself sends FAILOVER
        .Order(StringComparer.Ordinal);

    /// <summary>What the data of a newer Redis may have although no such command has run since its start.</summary>
    public static IEnumerable<string> LackingFeatures(RaftInfo source, bool makesBitmaps)
    {
        if (source.Number("hash_templates") > 0)
            yield return "hash templates";
        if (makesBitmaps)
            yield return "compressed bitmaps (bitmap-default-roaring)";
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
    /// <param name="leader">The INFO of the cluster's leader.</param>
    /// <param name="bytes">The size of the data.</param>
    /// <param name="holder">The INFO of the side that has the data; by default the leader's.</param>
    public static string? FindLimitBelow(RaftInfo leader, long bytes, RaftInfo? holder = null)
    {
        bool canEvictAll = leader.Field("maxmemory_policy").Split('-')[0] switch
        {
            "allkeys" => true,
            "volatile" => (holder ?? leader).HasOnlyExpiringKeys,
            _ => false,
        };
        return canEvictAll ? null : DescribeExcess(leader, bytes, "the cluster would refuse writes");
    }

    /// <summary>Says so if the cluster's policy would evict keys to hold this much data.</summary>
    public static string? FindEvictions(RaftInfo leader, long bytes) => leader.Field("maxmemory_policy") == "noeviction"
        ? null : DescribeExcess(leader, bytes, "the cluster would evict keys after the cut-over");

    /// <summary>Says so if a replica holds more than its maxmemory, which applies only once it is promoted.</summary>
    public static string? FindExcessAsMaster(RaftInfo replica)
    {
        long bytes = replica.Number("used_memory") - replica.Number("mem_not_counted_for_evict");
        string consequence = replica.Field("maxmemory_policy") == "noeviction" ? "refuse writes" : "evict keys";
        return DescribeExcess(replica, bytes, $"the old master would {consequence} after its promotion");
    }

    public static bool EvictsAnyKey(RaftInfo server) => server.Number("maxmemory") > 0
        && server.Field("maxmemory_policy").StartsWith("allkeys", StringComparison.Ordinal);

    /// <summary>Says so if a replica has skipped its master's commands, such as those that it does not know.</summary>
    public static string? FindFailedWrites(RaftInfo replica) =>
        replica.Number("unexpected_error_replies") is > 0 and long count
            ? $"has failed to run replicated commands ({count}), so it may lack writes. Its log names them as "
                + "CRITICAL. Restart it without its data files to let it copy the cluster again, or accept the loss "
                + "with CONFIG RESETSTAT"
            : null;

    /// <summary>Whether the old master's history includes all that the cluster had at its promotion.</summary>
    public static bool HasAllThatWasCopied(RaftInfo source, RaftInfo leader) =>
        HasHistory(source, leader.Field("raft_promoted_replid"), leader.Number("raft_promoted_offset"));

    /// <summary>Whether the old master has exactly what the cluster had at its promotion.</summary>
    public static bool StandsAtPromotion(RaftInfo source, RaftInfo leader) => HasAllThatWasCopied(source, leader)
        && source.Number("master_repl_offset") == leader.Number("raft_promoted_offset");

    /// <summary>A restart from a snapshot, or a promotion, keeps the former id and the first offset it lacks.</summary>
    public static bool HasHistory(RaftInfo source, string id, long offset) => source.Field("master_replid") == id
        || (source.Field("master_replid2") == id && source.Number("second_repl_offset") > offset);

    /// <summary>Whether the old master was the cluster's replica just before it became a master.</summary>
    public static bool HasFollowed(RaftInfo source, RaftInfo leader) =>
        DerivedReplicationId.AreSame(source.Field("master_replid2"), leader.Field("master_replid"));

    private static string? DescribeExcess(RaftInfo server, long bytes, string consequence)
    {
        long limit = server.Number("maxmemory");
        return limit <= 0 || bytes <= limit ? null
            : $"the data takes about {InfoText.HumanBytes(bytes)}, so with its maxmemory of "
                + $"{InfoText.HumanBytes(limit)} {consequence}";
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
