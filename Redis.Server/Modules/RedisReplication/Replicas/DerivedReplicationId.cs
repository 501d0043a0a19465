using System.Globalization;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// A special replication id for a full sync in which extra commands (the supplement) follow the RDB file. The
/// supplement goes to that one replica, and is not part of the replication stream that all replicas share. A replica
/// that disconnects before the supplement's end must therefore not get a partial resync. To detect this case, the
/// replica gets an id that contains the offset at which its supplement ends.
/// </summary>
internal static class DerivedReplicationId
{
    // An id has 40 hex digits. A derived id keeps the first 26 of the shared stream's id; the last 14 are the offset.
    private const int CommonLength = 26;

    public static string Derive(string replicationId, long end) =>
        string.Create(CultureInfo.InvariantCulture, $"{replicationId.AsSpan(0, CommonLength)}{end:x14}");

    /// <summary>Whether both ids, derived or not, refer to the same shared stream.</summary>
    public static bool AreSame(string a, string b) => a.Length > CommonLength && b.Length > CommonLength
        && a.AsSpan(0, CommonLength).SequenceEqual(b.AsSpan(0, CommonLength));

    /// <summary>
    /// Returns the shared stream's id (<paramref name="replicationId"/>) if the replica's id derives from it and the
    /// replica has received its whole supplement. Otherwise returns the replica's id unchanged.
    /// </summary>
    public static string Resolve(string replicaId, long offset, string replicationId) =>
        AreSame(replicaId, replicationId) && HasWholeSupplement(replicaId, offset) ? replicationId : replicaId;

    private static bool HasWholeSupplement(string replicaId, long offset)
    {
        ReadOnlySpan<char> digits = replicaId.AsSpan(CommonLength);
        return long.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long end)
            && offset >= end;
    }
}
