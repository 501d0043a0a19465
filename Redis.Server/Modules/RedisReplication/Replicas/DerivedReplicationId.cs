using System.Globalization;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The replication id for a full sync in which extra commands follow the RDB file (<see cref="FullSyncSupplement"/>).
/// The id embeds the offset at which these commands end. Before that offset the replica's stream differs from the
/// shared replication stream (the feed), so a replica that disconnects there must not get a partial resync.
/// </summary>
internal static class DerivedReplicationId
{
    private const int CommonLength = 26;

    public static string Derive(string replicationId, long end) =>
        string.Create(CultureInfo.InvariantCulture, $"{replicationId.AsSpan(0, CommonLength)}{end:x14}");

    /// <summary>Whether both ids are, or derive from, the same feed id.</summary>
    public static bool AreSame(string a, string b) => a.Length > CommonLength && b.Length > CommonLength
        && a.AsSpan(0, CommonLength).SequenceEqual(b.AsSpan(0, CommonLength));

    /// <summary>Maps a replica's id to the feed's id if the replica has received its whole supplement.</summary>
    public static string Resolve(string replicaId, long offset, string replicationId) =>
        AreSame(replicaId, replicationId)
            && long.TryParse(
                replicaId.AsSpan(CommonLength), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
                out long end)
            && offset >= end ? replicationId : replicaId;
}
