namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The upstream Redis that the cluster replicates from, and the progress so far. Part of the replicated state.
/// </summary>
/// <param name="SourceId">
/// The log index of the REPLICAOF entry that selected the source. It identifies the source in later entries.
/// </param>
/// <param name="Host">The source's host name or address.</param>
/// <param name="Port">The source's port.</param>
internal sealed record ReplicationSource(long SourceId, string Host, int Port)
{
    /// <summary>The replication id of the applied data; empty before the first full sync.</summary>
    public string ReplicationId { get; init; } = "";

    /// <summary>The replication offset that has been applied.</summary>
    public long Offset { get; init; }

    /// <summary>The database selected in the replication stream.</summary>
    public int Database { get; init; }

    /// <summary>Why replication has stopped; empty while it is running.</summary>
    public string StopReason { get; init; } = "";
}
