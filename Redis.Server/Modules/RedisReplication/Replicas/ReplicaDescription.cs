namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The phase of an external replica: a Redis server or tool that replicates from this node with PSYNC.
/// </summary>
internal enum ReplicaState
{
    /// <summary>The replica waits for a snapshot to be taken, or for this node to catch up.</summary>
    Waiting,

    /// <summary>It is receiving the RDB file.</summary>
    Copying,

    /// <summary>It is receiving the command stream.</summary>
    Online,
}

/// <summary>What the RDB file of a full sync contains (REPLCONF rdb-filter-only).</summary>
internal enum CopyContent
{
    Everything,

    /// <summary>For redis-cli --functions-rdb.</summary>
    Functions,

    /// <summary>For redis-cli --replica, which only prints the command stream.</summary>
    Nothing,
}

/// <summary>What an external replica has announced with REPLCONF, and its progress. Thread-safe.</summary>
internal sealed class ReplicaDescription
{
    /// <summary>The port that it listens on.</summary>
    public int Port { get; set; }

    /// <summary>The address that it announced; empty to use that of its connection.</summary>
    public string Host { get; set; } = "";

    /// <summary>Whether it accepts a new replication id in a partial resync (capa psync2).</summary>
    public bool SupportsPsync2 { get; set; }

    /// <summary>Whether it accepts an RDB file that ends with a marker instead of having a length (capa eof).</summary>
    public bool SupportsEofMarker { get; set; }

    /// <summary>Whether it disconnects after the RDB file (rdb-only).</summary>
    public bool IsRdbOnly { get; set; }

    public CopyContent Content { get; set; }

    public ReplicaState State { get; set; }

    /// <summary>The offset that it has acknowledged.</summary>
    public long Offset { get; set; }

    /// <summary>Whether it has sent any acknowledgement.</summary>
    public bool HasAcknowledged { get; set; }

    /// <summary>The offset that it has synced to disk; -1 if it does not report one, as before Redis 7.2.</summary>
    public long SyncedOffset { get; set; } = -1;

    /// <summary>
    /// Whether the replica has confirmed that it has received the stream up to the given offset or, if <c>isOnDisk</c>
    /// is set, that it has synced the stream to disk up to that offset.
    /// </summary>
    public bool HasAcknowledgedOffset(long offset, bool isOnDisk) =>
        HasAcknowledged && (isOnDisk ? SyncedOffset : Offset) >= offset;
}
