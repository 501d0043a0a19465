using System.Text;
using Redis.Server.Engine;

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

    /// <summary>The group has the previous version until the step <c>upgrade</c>.</summary>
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

    All = (2 * Groups) - 1,
}

/// <summary>Draws the features of a seed, and configures a cluster for them.</summary>
internal static class Swarm
{
    public const string Password = "secret";

    public const string Login = $"AUTH default {Password}";

    /// <summary>Options on which no rule depends. Each row is a name and the values to draw from.</summary>
    public static readonly string[][] Options = Array.ConvertAll<string, string[]>(
    [
        "raft.append-req-max-count 1 8", "raft.snapshot-req-max-count 1 4", "raft.log-max-cache-size 0 2kb",
        "raft.log-max-file-size 20kb 1mb auto", "raft.digest-interval 0 5 500", "raft.follower-reads stale",
        "raft.remove-dead-after 0", "raft.scan-size 1", "maxclients 200", "maxmemory 1gb", "maxmemory-clients 1gb",
        "timeout 3600", "client-query-buffer-limit 2mb", "tracking-table-max-keys 1 3", "once-retention 300 900",
        "notify-keyspace-events KEA Ex", "script-max-instructions 100000000", "hash-max-listpack-entries 0 2",
        "hash-max-listpack-value 1 8", "list-max-listpack-size 1 3", "set-max-intset-entries 0 2",
        "set-max-listpack-entries 0 2", "set-max-listpack-value 1 8", "zset-max-listpack-entries 0 2",
        "zset-max-listpack-value 1 8", "hll-sparse-max-bytes 0 30", "stream-node-max-bytes 50",
        "stream-node-max-entries 1 3", "stream-idmp-duration 1", "stream-idmp-maxsize 1", "acllog-max-len 0 1",
        "acl-pubsub-default allchannels", "slowlog-log-slower-than -1 0", "slowlog-max-len 0 2",
        "slowlog-entry-max-argc 2", "slowlog-entry-max-string-len 1", "latency-monitor-threshold 1",
        "latency-tracking no", "latency-tracking-info-percentiles 10",
    ], row => row.Split(' '));

    /// <summary>Each feature of <see cref="Features"/> alone.</summary>
    public static IEnumerable<Features> Each => Enum.GetValues<Features>().Except([Features.None, Features.All]);

    /// <summary>Some seeds have few features and some have most, since one feature may hide another's faults.</summary>
    public static Features FeaturesOf(int seed)
    {
        Random random = RandomOf(seed, purpose: 1);
        int percent = random.Next(10, 80);

        // Several groups are rarer, because they rule out databases, most transactions and REPLICAOF.
        return Each.Where(one => random.Next(one == Features.Groups ? 250 : 100) < percent)
            .Aggregate(Features.None, (all, one) => all | one);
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
        Options = settings.Options + (features.HasFlag(Features.Password) ? $" --requirepass {Password}" : "")
            + DataFeatures.OptionsOf(features)
            + (features.HasFlag(Features.TinyLimits) ? " --script-max-memory 1mb" : ""),
    };

    /// <summary>Prepares the nodes for their first start.</summary>
    public static void Prepare(SimulatedCluster cluster, RunHistory history)
    {
        if (history.Features.HasFlag(Features.MixedOptions))
        {
            Random random = RandomOf(cluster.Settings.Seed, purpose: 2);
            foreach (SimulatedNode node in cluster.Nodes)
                node.Options = string.Join(' ', Enumerable.Range(0, 8).Select(_ => $"--{DrawOption(random)}"));
        }

        if (history.Features.HasFlag(Features.Import))
            cluster[1].ReplaceDisk(history.ImportedFile = CreateRedisFile(history.Features));

        if (history.Features.HasFlag(Features.Upgrade))
            cluster.VersionLimit = GroupVersion.Newest - 1;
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
            foreach (string key in (string[])["imported", "n1", "w1", "x1"])
            {
                RdbFile.WriteKey(output, Encoding.ASCII.GetBytes(key), RdbType.String,
                    expiry: key == "x1" ? SimulatedTime.Start.ToUnixTimeMilliseconds() + 5000 : -1);
                output.String("1000"u8);
            }
        }

        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }
}
