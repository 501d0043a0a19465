using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// A REPLICAOF with port 0, which makes the cluster read-only while it still feeds its replicas. It is a log entry, so
/// it binds every node, and outlasts elections, restarts and the tool.
/// </summary>
/// <remarks>
/// The name of the host tells a later run how far the way back has come. Before the old master is promoted, it gets the
/// position of the cluster's last write. Only a fence without a position may be lifted.
/// </remarks>
internal static class Fence
{
    private const string Host = "migrate-back";

    public static string[] Request(StreamPosition? position) =>
        ["REPLICAOF", position is null ? Host : $"{Host}.{position.ReplicationId}.{position.Offset}", "0"];

    public static bool IsIn(RaftInfo leader) => PartsIn(leader) is [Host, ..];

    public static StreamPosition? PositionIn(RaftInfo leader) =>
        PartsIn(leader) is [Host, var id, var offset] ? new StreamPosition(id, InfoFields.ParseNumber(offset)) : null;

    private static string[] PartsIn(RaftInfo leader) =>
        leader.Field("master_port") == "0" ? leader.Field("master_host").Split('.') : [];
}
