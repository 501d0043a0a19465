using System.Globalization;
using System.Text;
using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Raft's metadata in a snapshot. It is stored in auxiliary fields of the RDB file, which Redis ignores.
/// </summary>
/// <param name="Last">The last entry that the snapshot covers.</param>
/// <param name="Time">The leader's timestamp in that entry, in Unix milliseconds.</param>
/// <param name="ClusterId">The cluster id, 32 characters.</param>
/// <param name="Configuration">The members as of the snapshot, and all node ids ever used.</param>
internal sealed record SnapshotFields(EntryId Last, long Time, string ClusterId, ClusterConfiguration Configuration)
{
    private const string LastIndex = "raft-last-index";
    private const string LastTerm = "raft-last-term";
    private const string LastTime = "raft-time";
    private const string Cluster = "raft-cluster-id";
    private const string Members = "raft-configuration";

    public void AddTo(RdbExtras extras)
    {
        extras.Add(LastIndex, Text(Last.Index));
        extras.Add(LastTerm, Text(Last.Term));
        extras.Add(LastTime, Text(Time));
        extras.Add(Cluster, Encoding.ASCII.GetBytes(ClusterId));
        extras.Add(Members, Configuration.Encode());
    }

    /// <summary>Reads the metadata; null if the file is a plain RDB file of Redis.</summary>
    /// <exception cref="FormatException">A field is malformed or missing.</exception>
    public static SnapshotFields? Read(RdbExtras extras) => extras.Find(LastIndex) is null ? null : new SnapshotFields(
        new EntryId(Number(extras, LastTerm), Number(extras, LastIndex)),
        Number(extras, LastTime),
        Encoding.ASCII.GetString(Value(extras, Cluster)),
        ClusterConfiguration.Decode(Value(extras, Members)));

    private static byte[] Value(RdbExtras extras, string name) =>
        extras.Find(name) ?? throw new FormatException($"the field {name} is missing");

    private static byte[] Text(long value) => Encoding.ASCII.GetBytes(value.ToString(CultureInfo.InvariantCulture));

    private static long Number(RdbExtras extras, string name) =>
        long.Parse(Value(extras, name), CultureInfo.InvariantCulture);
}
