using System.Text;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>What a generated run may use, beside the clients and faults that every run draws from.</summary>
[Flags]
internal enum Features
{
    None = 0,

    /// <summary>Clients and nodes log in with requirepass.</summary>
    Password = 1,

    /// <summary>Each node has its own <see cref="Swarm.Options"/>, and operators change them.</summary>
    MixedOptions = 2,

    /// <summary>An append of a few hundred bytes is long, as is a script of some thousand instructions.</summary>
    TinyLimits = 4,

    /// <summary>The first node starts with the file of a Redis.</summary>
    Import = 8,

    /// <summary>The group has the version of an earlier release until the step <c>upgrade</c>.</summary>
    Upgrade = 16,

    /// <summary>There are several subscribers, most of which begin at one node.</summary>
    Subscribers = 32,

    /// <summary>Scripts store the replies of other commands, so that a reply that differs changes a digest.</summary>
    StoredReplies = 64,

    RollingRestarts = 128,

    /// <summary>Operators inspect nodes, and change leaders and members with their commands.</summary>
    Administration = 256,

    /// <summary>Operators pause, kill and unblock clients, and kill scripts.</summary>
    ClientControl = 512,

    /// <summary>The leader archives the log, at a destination that has faults.</summary>
    Archive = 1 << 10,

    /// <summary>Nodes take scheduled backups, at the same destination.</summary>
    Backups = 1 << 11,

    /// <summary>The cluster begins with the restore of a backup.</summary>
    Restore = 1 << 12,

    /// <summary>The cluster follows a Redis for a while.</summary>
    ReplicaOf = 1 << 13,

    /// <summary>There are other groups, and slots move between all of them.</summary>
    Groups = 1 << 14,

    /// <summary>Operators form the cluster with INIT and JOIN.</summary>
    ByHand = 1 << 15,

    /// <summary>Nodes find each other by name, and name servers are slow or dead.</summary>
    Names = 1 << 16,

    /// <summary>The first node is the survivor of a cluster that has lost its majority.</summary>
    Recovery = 1 << 17,

    /// <summary>Nodes log in to each other as a user of their own.</summary>
    NodeUser = 1 << 18,

    /// <summary>The passwords of clients and nodes change, if there are any.</summary>
    Rotation = 1 << 19,

    /// <summary>Machines move, lose their disks and are replaced: see <see cref="Procedures"/>.</summary>
    Replacements = 1 << 20,

    /// <summary>Tokens expire after <see cref="Swarm.ShortRetention"/>.</summary>
    TokenExpiry = 1 << 21,

    /// <summary>A few requests fill the queues of entries, and a few messages that of a subscriber.</summary>
    FullQueues = 1 << 22,

    /// <summary>A script that waits for the leader makes its node BUSY, and operators kill it.</summary>
    BusyScripts = 1 << 23,

    /// <summary>
    /// Nodes have little memory, some less than others, and wasteful requests cross the limits.
    /// Half of the seeds evict keys.
    /// </summary>
    LittleMemory = 1 << 24,

    /// <summary>Some writes end or hang every node, until an operator skips them.</summary>
    FatalEntries = 1 << 25,

    /// <summary>A Redis replica follows one node after another.</summary>
    RedisReplica = 1 << 26,

    /// <summary>Strings and collections are so large that snapshots and digests take them in pieces.</summary>
    LargeValues = 1 << 27,

    /// <summary>Clients run the generated scripts that are also compared with redis-server.</summary>
    GeneratedScripts = 1 << 28,

    /// <summary>The group records a stream of changes, whose selection and length follow from the seed.</summary>
    ChangeStream = 1 << 29,

    All = (2 * ChangeStream) - 1,

    /// <summary>Most clients use a proxy. It rules out other features, so it is not among <see cref="All"/>.</summary>
    Proxy = 1 << 30,
}

/// <summary>Configures a cluster for the features of a run.</summary>
internal static class Swarm
{
    public const string Password = "secret";

    public const string Login = $"AUTH default {Password}";

    public const string NewPassword = "rotated";

    public const string NodeUser = "nodes";

    /// <summary>In milliseconds.</summary>
    public const int ShortRetention = 1000;

    /// <summary>About the data that fits with <see cref="Features.LittleMemory"/>: an eighth of the memory.</summary>
    public const int LittleData = 400_000;

    private static readonly string[] EvictionOrders = ["lru", "lfu", "lrm", "ttl", "random"];
    private static readonly string[] FirstKeys = ["imported", "n1", "w1", "x1"];
    private static readonly long FirstExpiry = SimulatedTime.Start.ToUnixTimeMilliseconds() + 5000;

    /// <summary>Options on which no rule depends. Each row is a name and the values to draw from.</summary>
    public static readonly string[][] Options = Array.ConvertAll<string, string[]>(
    [
        "raft.append-req-max-count 1 8", "raft.snapshot-req-max-count 1 4", "raft.log-max-cache-size 0 2kb",
        "raft.log-max-file-size 20kb 1mb auto", "raft.digest-interval 0 5 500", "raft.follower-reads stale",
        "raft.remove-dead-after 0", "raft.scan-size 1", "maxclients 200", "maxmemory 1gb", "maxmemory-clients 1gb",
        "timeout 3600", "client-query-buffer-limit 2mb", "tracking-table-max-keys 1 3", "raft.join-timeout 3000",
        "notify-keyspace-events KEA Ex", "script-max-instructions 100000000", "hash-max-listpack-entries 0 2",
        "hash-max-listpack-value 1 8", "list-max-listpack-size 1 3", "set-max-intset-entries 0 2",
        "set-max-listpack-entries 0 2", "set-max-listpack-value 1 8", "zset-max-listpack-entries 0 2",
        "zset-max-listpack-value 1 8", "hll-sparse-max-bytes 0 30", "stream-node-max-bytes 50",
        "stream-node-max-entries 1 3", "stream-idmp-duration 1", "stream-idmp-maxsize 1", "acllog-max-len 0 1",
        "acl-pubsub-default allchannels", "slowlog-log-slower-than -1 0", "slowlog-max-len 0 2",
        "slowlog-entry-max-argc 2", "slowlog-entry-max-string-len 1", "latency-monitor-threshold 1",
        "latency-tracking no", "latency-tracking-info-percentiles 10", "raft.client-scope group",
        "repl-backlog-size 16kb", "raft.replace-slow-leader yes",
    ], row => row.Split(' '));

    /// <summary>Each feature of <see cref="Features"/> alone.</summary>
    public static IEnumerable<Features> Each =>
        Enum.GetValues<Features>().Except([Features.None, Features.All, Features.Proxy]);

    /// <summary>Leaves out the features that another one rules out.</summary>
    public static Features Supported(Features features)
    {
        // The proxy's promise is for the present version, and for tokens that last for minutes.
        if (features.HasFlag(Features.Proxy))
            features &= ~(Features.Upgrade | Features.TokenExpiry);

        // The simulated operators can do these only with a single group.
        return !features.HasFlag(Features.Groups) ? features : features
            & ~(Features.Names | Features.Recovery | Features.NodeUser | Features.Rotation | Features.Replacements
                | Features.ChangeStream | Features.LittleMemory | Features.FatalEntries);
    }

    /// <summary>The name of one of <see cref="Options"/>, a blank and a value.</summary>
    public static string DrawOption(Random random)
    {
        string[] row = Options[random.Next(Options.Length)];
        return $"{row[0]} {row[random.Next(1, row.Length)]}";
    }

    public static ClusterSettings Adjust(ClusterSettings settings, Features features) => settings with
    {
        LongAppendBytes = features.HasFlag(Features.TinyLimits) ? 200 << (settings.Seed % 5) : null,
        QueueBytes = features.HasFlag(Features.FullQueues) ? 500 << (settings.Seed % 4) : null,
        RecentChangeBits = features.HasFlag(Features.TinyLimits) ? (byte)(settings.Seed & 3) : null,
        HasSmallestHistory = HasSmallestHistory(settings.Seed, features),
        UsesNames = features.HasFlag(Features.Names),

        // Under one name, any node may bootstrap the cluster, so none can bring data.
        Formation = features.HasFlag(Features.ByHand) ? Formation.ByHand
            : (features & (Features.Names | Features.Import | Features.Recovery)) == Features.Names ? Formation.SeedName
            : Formation.SeedList,
        Options = string.Join(' ',
            [settings.Options, .. Each.Select(one => OptionsOf(one & features, features, settings.Seed))])
            + DataFeatures.OptionsOf(features),
    };

    /// <summary>Half of the runs with proxies have the smallest journal.</summary>
    public static bool HasSmallestHistory(int seed, Features features) =>
        features.HasFlag(Features.Proxy) && seed / ServerScheduleGenerator.ProxySeedStep % 2 == 0;

    /// <summary>The options with which nodes log in as <see cref="NodeUser"/>.</summary>
    public static string NodeUserOptions(string password) =>
        $"--user {NodeUser} on >{password} -@all +raft.peer +raft.node +raft.nodeshutdown "
        + $"--raft.cluster-user {NodeUser} --raft.cluster-password {password}";

    /// <summary>Prepares the nodes for their first start.</summary>
    public static void Prepare(SimulatedCluster cluster, RunHistory history)
    {
        if (history.Features.HasFlag(Features.MixedOptions))
        {
            Random random = RandomOf(cluster.Settings.Seed, purpose: 2);
            foreach (SimulatedNode node in cluster.Nodes)
                node.Options = string.Join(' ', Enumerable.Range(0, 8).Select(_ => $"--{DrawOption(random)}"));
        }

        if (history.Features.HasFlag(Features.LittleMemory))
            history.MaxMemory = cluster.Settings.Seed % 2 == 0 ? LittleData / 4 : LittleData;

        // An earlier group version has no limit, so its data could leave no memory for the copy of a source.
        if (history.Features.HasFlag(Features.LittleMemory)
            && !history.Features.HasFlag(Features.Upgrade | Features.ReplicaOf))
        {
            Random random = RandomOf(cluster.Settings.Seed, purpose: 60);
            foreach (SimulatedNode node in cluster.Nodes)
                node.Memory = LittleData * random.Next(8, 11);
        }

        if (history.Features.HasFlag(Features.NodeUser))
            cluster.Options = NodeUserOptions($"{NodeUser}-{Password}");

        if (history.Features.HasFlag(Features.Upgrade))
            cluster.VersionLimit = GroupVersion.Newest - 1;

        if (history.Features.HasFlag(Features.Recovery))
        {
            cluster[1].ReplaceDisk(history.ImportedFile = RecoverPredecessorOf(cluster));
            history.InheritedVersion = cluster.VersionLimit;
        }
        else if (history.Features.HasFlag(Features.Import))
        {
            cluster[1].ReplaceDisk(history.ImportedFile = CreateRedisFile(history.Features));
        }
    }

    private static string OptionsOf(Features feature, Features all, int seed) => feature switch
    {
        Features.Password => $"--requirepass {Password}",
        Features.TinyLimits => "--script-max-memory 1mb",

        // The rules about jobs and counters forbid the loss of keys without an expiry.
        Features.LittleMemory when seed % 2 == 0 => $"--maxmemory {LittleData / 4} --maxmemory-samples 2 "
            + $"--maxmemory-policy volatile-{EvictionOrders[(seed >>> 1) % 5]} --lfu-log-factor 1 --lfu-decay-time 0",
        Features.ByHand => $"--raft.standalone {(seed % 5 == 0 ? "member" : "no")}",
        Features.Names => "--raft.cluster-name swarm",
        Features.Replacements => "--raft.remove-dead-after 500",
        Features.TokenExpiry => $"--once-retention {ShortRetention / 1000}",
        Features.FullQueues => "--client-output-buffer-limit pubsub 1000 0 0",
        Features.BusyScripts => "--busy-reply-threshold 1 --script-max-memory 1mb",
        Features.ChangeStream => ChangeStreamChecker.OptionsOf(seed),
        Features.FatalEntries => FatalEntries.Options,
        Features.Administration when seed % 4 == 0 => "--raft.preferred-leader "
            + $"{(all.HasFlag(Features.Names) ? SimulatedNameServers.NameOf(2) : "10.0.0.2")}:{SimulatedNode.Port}",
        _ => "",
    };

    /// <summary>
    /// The snapshot that <c>recover</c> leaves. The lost cluster had the keys of the Redis file, and clients
    /// of which nothing may remain.
    /// </summary>
    private static byte[] RecoverPredecessorOf(SimulatedCluster cluster)
    {
        using SimulatedCluster lost =
            new(new ClusterSettings { Seed = ~cluster.Settings.Seed, ElectionTimeout = GeneratedRun.ElectionTimeout });
        lost.VersionLimit = cluster.VersionLimit;
        lost.Form();
        SimulatedNode survivor = lost[lost.Random.Next(3) + 1];
        using SimulatedClient writer = survivor.Connect(), worker = lost[1].Connect(), subscriber = lost[2].Connect();
        worker.Send("BLPOP q1 0");
        subscriber.Call("SUBSCRIBE news");
        for (int database = 0; database < 2; database++)
        {
            if (lost.Random.Next(2) == 0)
                survivor.Compact();

            writer.Pipeline(
                [$"SELECT {database}", .. FirstKeys.Select(key => $"SET {key} 1000"), $"PEXPIREAT x1 {FirstExpiry}"]);
        }

        lost.RunFor(10); // until the survivor has written them too
        foreach (SimulatedNode node in lost.Nodes)
            node.Crash(CrashKind.Lost);

        if (survivor.Recover("--force") is (not 0, var output))
            throw new SimulationException("recovery", output);

        using OracleEngine expected = new([], CreateRedisFile(Features.None));
        using OracleEngine recovered = new([], survivor.ReadSnapshot());
        return StateDigest.Of(recovered.Context).Data.Equals(StateDigest.Of(expected.Context).Data)
            ? survivor.ReadSnapshot() : throw new SimulationException("replicas differ", "recover has changed data");
    }

    /// <summary>The numbers of <see cref="Random"/> are correlated for nearby seeds, so the seed is hashed.</summary>
    public static Random RandomOf(int seed, byte purpose) =>
        new((int)(SipHash.Hash([.. BitConverter.GetBytes(seed), purpose]) & int.MaxValue));

    public static byte[] CreateRedisFile(Features features)
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, []);
        for (int database = 0; database < (features.HasFlag(Features.Groups) ? 1 : 2); database++)
        {
            RdbFile.WriteDatabase(output, database);
            foreach (string key in FirstKeys)
            {
                RdbFile.WriteKey(output, Encoding.ASCII.GetBytes(key), RdbType.String,
                    expiry: key == "x1" ? FirstExpiry : -1);
                output.String("1000"u8);
            }
        }

        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }
}
