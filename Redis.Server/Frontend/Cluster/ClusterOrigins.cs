using System.Text;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// The ids of the clusters from whose snapshots this one was bootstrapped, as by the tool <c>recover</c>. A proxy
/// follows its lost cluster to such a successor. No entry reads them.
/// </summary>
internal sealed class ClusterOrigins : ISnapshotPart
{
    private const string Field = "raft-recovered-from";
    private const int MaxOrigins = 8;

    private volatile string[] _ids = [];

    /// <summary>The most recent first. Thread-safe.</summary>
    public IReadOnlyList<string> Ids => _ids;

    public static ClusterOrigins Of(CommandContext context) =>
        context.State.Parts.Get(static _ => new ClusterOrigins());

    public void OnImported(string clusterId) => _ids = [.. _ids.Prepend(clusterId).Take(MaxOrigins)];

    public void Save(RdbExtras extras)
    {
        if (_ids.Length > 0)
            extras.Add(Field, Encoding.ASCII.GetBytes(string.Join(',', _ids.Select(Uri.EscapeDataString))));
    }

    /// <summary>Adds nothing, because a member may have got its snapshot from a release that drops the field.</summary>
    public void SaveForDigest(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras) => _ids = extras.Find(Field) is { } saved
        ? [.. Encoding.ASCII.GetString(saved).Split(',').Select(Uri.UnescapeDataString)] : [];
}
