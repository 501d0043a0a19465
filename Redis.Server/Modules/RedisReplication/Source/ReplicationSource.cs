using System.Globalization;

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

    /// <summary>Reads the text of <see cref="Format"/>.</summary>
    /// <exception cref="FormatException">It is malformed.</exception>
    public static ReplicationSource Parse(string text)
    {
        return text.Split('\n', 3) is [var numbers, var host, var refusal]
            && numbers.Split(' ') is [var sourceId, var port, var offset, var database, var replicationId]
            ? new ReplicationSource(Number(sourceId), host, (int)Number(port))
            {
                Offset = Number(offset),
                Database = (int)Number(database),
                ReplicationId = replicationId,
                StopReason = refusal,
            }
            : throw new FormatException($"'{text}' does not say what the cluster follows");

        static long Number(string digits) => long.Parse(digits, NumberStyles.None, CultureInfo.InvariantCulture);
    }

    /// <summary>The form in which snapshots store it.</summary>
    public string Format() => string.Create(
        CultureInfo.InvariantCulture, $"{SourceId} {Port} {Offset} {Database} {ReplicationId}\n{Host}\n{StopReason}");

    /// <summary>Whether a copy is complete, and the cluster has applied this stream exactly up to an offset.</summary>
    public bool IsAt(string replicationId, long offset) =>
        ReplicationId.Length > 0 && ReplicationId == replicationId && Offset == offset;
}
