using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// A REPLICAOF with port 0, which makes the cluster read-only while it still feeds its replicas. It is a log entry, so
/// it binds every node, and outlasts elections, restarts and the tool.
/// </summary>
/// <remarks>
/// The name of the host tells a later run what the fence is for, and how far the way back has come. Before the old
/// master is promoted, it gets a position that includes the cluster's last write. Only a fence without a position may
/// be lifted.
/// </remarks>
internal static class Fence
{
    private const string Host = "migrate-back", AbortHost = "migrate-abort";

    public static string[] RequestOfAbort => ["REPLICAOF", AbortHost, "0"];

    public static string[] Request(StreamPosition? position) =>
        ["REPLICAOF", position is null ? Host : $"{Host}.{position.ReplicationId}.{position.Offset}", "0"];

    /// <summary>Whether the cluster has the fence of the way back.</summary>
    public static bool IsIn(RaftInfo leader) => PartsIn(leader) is [Host, ..];

    public static bool IsOfAbortIn(RaftInfo leader) => PartsIn(leader) is [AbortHost];

    public static StreamPosition? PositionIn(RaftInfo leader) =>
        PartsIn(leader) is [Host, var id, var offset] ? new StreamPosition(id, InfoFields.ParseNumber(offset)) : null;

    private static string[] PartsIn(RaftInfo leader) =>
        leader.Field("master_port") == "0" ? leader.Field("master_host").Split('.') : [];
}
