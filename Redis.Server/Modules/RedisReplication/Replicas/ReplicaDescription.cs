namespace Redis.Server.Modules.RedisReplication;

/// <summary>What a plain replica is doing.</summary>
internal enum ReplicaState
{
    /// <summary>It waits for its copy, or for the node to catch up.</summary>
    Waiting,

    /// <summary>The copy is on its way.</summary>
    Copying,

    /// <summary>It gets commands as they happen.</summary>
    Online,
}

/// <summary>What a copy of the data is to have (REPLCONF rdb-filter-only).</summary>
internal enum CopyContent
{
    Everything,

    /// <summary>For redis-cli --functions-rdb.</summary>
    Functions,

    /// <summary>For redis-cli --replica, which only shows the commands behind it.</summary>
    Nothing,
}

/// <summary>
/// A plain replica, as it has introduced itself (REPLCONF) and as far as it says that it is. Any thread.
/// </summary>
internal sealed class ReplicaDescription
{
    /// <summary>The port that it listens at.</summary>
    public int Port { get; set; }

    /// <summary>Where it says that it is; empty: where it comes from.</summary>
    public string Host { get; set; } = "";

    /// <summary>Whether it takes a new replication id when it goes on (capa psync2).</summary>
    public bool TakesNewHistory { get; set; }

    /// <summary>Whether it takes a copy whose length is not announced (capa eof).</summary>
    public bool TakesMark { get; set; }

    /// <summary>Whether it only wants a file, and goes then (rdb-only).</summary>
    public bool IsOnlyFile { get; set; }

    public CopyContent Content { get; set; }

    public ReplicaState State { get; set; }

    /// <summary>How far it has applied the feed.</summary>
    public long Offset { get; set; }

    /// <summary>Whether it says so.</summary>
    public bool Acknowledges { get; set; }

    /// <summary>How far it has the feed on disk; -1: it does not say so, as before Redis 7.2.</summary>
    public long SyncedOffset { get; set; } = -1;

    /// <summary>Whether it has said that it is so far.</summary>
    public bool Has(long offset, bool isOnDisk) => Acknowledges && (isOnDisk ? SyncedOffset : Offset) >= offset;
}
