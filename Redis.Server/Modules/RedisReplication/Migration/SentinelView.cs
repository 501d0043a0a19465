namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>A master, a replica or another Sentinel, as a Sentinel describes it.</summary>
internal sealed class WatchedServer(RespReply reply)
{
    private readonly Dictionary<string, string> _fields =
        reply.Items.Chunk(2).DistinctBy(pair => pair[0].Text).ToDictionary(pair => pair[0].Text, pair => pair[^1].Text);

    public string Address => $"{Field("ip")}:{Field("port")}";

    public bool IsUp => !Field("flags").Split(',').Any(flag => flag is "s_down" or "disconnected");

    public string Field(string name) => _fields.GetValueOrDefault(name, "");

    public long Number(string name) => InfoFields.ParseNumber(Field(name));
}

/// <summary>What one Sentinel knows about the master.</summary>
/// <param name="Sentinel">That Sentinel.</param>
/// <param name="Named">The address that it gives to clients. In its own failover, that changes before Master.</param>
/// <param name="Master">The master.</param>
/// <param name="Replicas">The replicas, except those with replica-announced no.</param>
/// <param name="Peers">The other Sentinels.</param>
internal sealed record SentinelView(RemoteServer Sentinel, string Named, WatchedServer Master,
    IReadOnlyList<WatchedServer> Replicas, IReadOnlyList<WatchedServer> Peers)
{
    public bool IsFailingOver => Master.Field("flags").Contains("failover_in_progress", StringComparison.Ordinal);

    public static SentinelView Query(RemoteServer sentinel, string name)
    {
        WatchedServer master = new(sentinel.Require("SENTINEL", "MASTER", name));
        string named = string.Join(':', sentinel.Require("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name).Items);
        return new(sentinel, named, master, List("REPLICAS"), List("SENTINELS"));

        WatchedServer[] List(string kind) =>
            [.. sentinel.Require("SENTINEL", kind, name).Items.Select(item => new WatchedServer(item))];
    }
}
