using System.Globalization;
using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Reads the fields of INFO that Redis and the nodes have in common.</summary>
internal static class InfoFields
{
    /// <summary>The replication id under which the cluster follows its source. Release 0.15.0 lacks it.</summary>
    public const string SourceId = "raft_source_replid";

    extension(RaftInfo info)
    {
        public bool IsReplica => info.Field("role") == "slave";

        public bool IsLinkUp => info.Field("master_link_status") == "up";

        /// <summary>Whether a FAILOVER is under way, during which the server's writes are paused.</summary>
        public bool IsHandingOver => info.Field("master_failover_state") is not ("" or "no-failover");

        public string Master => $"{info.Field("master_host")}:{info.Field("master_port")}";

        /// <summary>The addresses of the connected replicas, except those that listen on no port.</summary>
        public IEnumerable<string> Replicas => info.Numbered("slave").Select(row => Parts(row.Value))
            .Where(parts => parts["port"] != "0").Select(parts => $"{parts["ip"]}:{parts["port"]}");

        public long Keys => info.Numbered("db").Sum(row => ParseNumber(Parts(row.Value)["keys"]));

        public bool HasOnlyExpiringKeys =>
            info.Numbered("db").Select(row => Parts(row.Value)).All(parts => parts["expires"] == parts["keys"]);

        /// <summary>The numbers of the databases that have keys.</summary>
        public IEnumerable<long> Databases => info.Numbered("db").Select(row => row.Number);

        public long LastDatabase => info.Databases.DefaultIfEmpty().Max();

        /// <summary>Whether this replica has acknowledged the server's offset.</summary>
        public bool HasSentAllTo(string replica) => info.Numbered("slave").Select(row => Parts(row.Value)).Any(parts =>
            $"{parts["ip"]}:{parts["port"]}" == replica && parts["offset"] == info.Field("master_repl_offset"));

        private IEnumerable<(long Number, string Value)> Numbered(string prefix) => info.Fields
            .Where(row => row.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Select(row => (Number: ParseNumber(row.Key[prefix.Length..]), row.Value))
            .Where(row => row.Number >= 0);
    }

    /// <summary>Splits a text such as "keys=1,expires=0".</summary>
    public static Dictionary<string, string> Parts(string text, char separator = ',') => text.Split(separator)
        .Select(part => part.Split('=', 2)).Where(pair => pair.Length == 2).DistinctBy(pair => pair[0])
        .ToDictionary(pair => pair[0], pair => pair[1], StringComparer.Ordinal);

    /// <summary>Returns -1 for a text that is no number.</summary>
    public static long ParseNumber(string? text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : -1;
}
