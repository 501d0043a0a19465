using System.Text;

namespace Redis.Server.Frontend.Requests;

/// <summary>A replica, as INFO replication and ROLE list it.</summary>
/// <param name="Host">Its host.</param>
/// <param name="Port">The port that it listens on.</param>
/// <param name="State">Redis's name of its state: wait_bgsave, send_bulk or online.</param>
/// <param name="Offset">The offset that it has acknowledged.</param>
/// <param name="Lag">Seconds since its last message.</param>
internal sealed record ReplicaStatus(string Host, int Port, string State, long Offset, long Lag);

/// <summary>An offset in the replication stream with an id.</summary>
internal sealed record StreamPosition(string ReplicationId, long Offset);

/// <summary>The replication id and offsets that INFO replication and ROLE report.</summary>
/// <param name="Id">The replication id.</param>
/// <param name="BeforeOldest">The offset just before the oldest data that is still available to replicas.</param>
/// <param name="Last">The newest offset.</param>
/// <param name="Applied">The offset that this node has applied.</param>
/// <param name="BacklogSize">Bytes that are retained for replicas.</param>
/// <param name="IndexToOffset">Converts a log index to an offset.</param>
internal sealed record ReplicationOffsets(
    string Id, long BeforeOldest, long Last, long Applied, long BacklogSize, Func<long, long> IndexToOffset)
{
    /// <summary>Where the stream continues that of a former master; null if it does not.</summary>
    public StreamPosition? Predecessor { get; init; }
}

/// <summary>
/// Replication with servers outside the Raft group, which a module may provide. INFO replication, ROLE and WAIT report
/// these servers together with the group's members. Apply thread only, except where a method or property is documented
/// otherwise.
/// </summary>
internal interface IExternalReplication
{
    /// <summary>The external replicas of this node. Thread-safe.</summary>
    IEnumerable<ReplicaStatus> Replicas { get; }

    /// <summary>The offsets of the stream that the external replicas receive; null while there is no stream.</summary>
    ReplicationOffsets? Offsets { get; }

    /// <summary>The options replica-priority and replica-announced.</summary>
    (int Priority, bool IsAnnounced) ReplicaSettings { get; }

    /// <summary>
    /// How many external replicas have acknowledged an offset. With <paramref name="isOnDisk"/>, a replica counts only
    /// if it has also synced that offset to disk. Thread-safe.
    /// </summary>
    int CountAcknowledged(long offset, bool isOnDisk);

    /// <summary>The newest offset of the stream that the external replicas receive. Thread-safe.</summary>
    long StreamEnd { get; }

    /// <summary>
    /// The addresses of the replicas that have yet to acknowledge an offset. Tools that never acknowledge are left out.
    /// Thread-safe.
    /// </summary>
    IReadOnlyList<string> FindReplicasBehind(long offset);

    /// <summary>Asks the external replicas to acknowledge now instead of within the next second. Thread-safe.</summary>
    void RequestAcknowledgements();

    /// <summary>Writes the master_* fields of INFO, if the cluster replicates from another server.</summary>
    void WriteUpstreamInfo(StringBuilder text);

    /// <summary>
    /// The server that the cluster followed until it was promoted, and whether the cluster has had a write since. Null
    /// if it has never followed one, or follows one now.
    /// </summary>
    (string Host, int Port, bool HasWrites)? FormerUpstream { get; }

    /// <summary>
    /// An address of a member, with its replica-announce-ip and replica-announce-port applied. Null while these are
    /// unknown, but probably set.
    /// </summary>
    string? AnnouncedFormOf(int node, string address);

    /// <summary>Keeps <see cref="AnnouncedFormOf"/> up to date. Each INFO of a Sentinel calls it.</summary>
    void RefreshAnnouncedForms();

    /// <summary>Writes the reply to ROLE, if the cluster replicates from another server.</summary>
    bool TryWriteUpstreamRole(RespWriter reply);
}
