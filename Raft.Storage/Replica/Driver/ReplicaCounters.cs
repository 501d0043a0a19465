namespace Raft.Storage.LowLevel;

/// <summary>Statistics of a replica since its start. Readable from any thread.</summary>
internal sealed class ReplicaCounters
{
    /// <summary>Proposals that were submitted at this member through the replica's batch API.</summary>
    public long Proposals { get; internal set; }

    /// <summary>Linearizable reads that were requested at this member through the replica's batch API.</summary>
    public long Reads { get; internal set; }

    /// <summary>Heartbeat rounds that confirmed the leadership for reads (ReadIndex).</summary>
    public long ReadRounds { get; internal set; }

    /// <summary>Append messages with entries that were sent.</summary>
    public long Appends { get; internal set; }

    /// <summary>Entries in the append messages that were sent.</summary>
    public long AppendedEntries { get; internal set; }

    /// <summary>Append messages that were received, heartbeats included.</summary>
    public long AppendsReceived { get; internal set; }

    /// <summary>Append messages with entries that were received.</summary>
    public long AppendsWithEntriesReceived { get; internal set; }

    /// <summary>Snapshot chunks that were received.</summary>
    public long SnapshotPartsReceived { get; internal set; }

    /// <summary>Elections that this member has begun.</summary>
    public long Elections { get; internal set; }

    /// <summary>Changes of the known leader.</summary>
    public long LeaderChanges { get; internal set; }
}
