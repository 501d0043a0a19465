namespace Redis.Server.Modules.Backups;

/// <summary>What the files in a backup store show about one cluster.</summary>
/// <param name="Id">The short id of one of its groups.</param>
/// <param name="Groups">The short ids of its groups.</param>
/// <param name="Began">The time of its oldest backup or, for a replay, its oldest log file, in Unix ms.</param>
/// <param name="Ended">The time of its last backup or archived entry.</param>
/// <param name="MayHaveKeys">False if nothing suggests that it has ever had a key.</param>
/// <param name="Origins">The ids of the groups whose data it was restored from.</param>
/// <param name="Newest">Its newest backup or moment, for messages.</param>
internal sealed record ClusterFacts(string Id, IReadOnlySet<string> Groups, long Began, long Ended, bool MayHaveKeys,
    IReadOnlyList<string> Origins, string Newest)
{
    public bool EndedBefore(ClusterFacts other) => Ended < other.Began;

    /// <summary>Whether this cluster was restored from the other one, which has written nothing since.</summary>
    public bool Succeeds(ClusterFacts other) => other.EndedBefore(this)
        && Origins.Any(origin => other.Groups.Any(group => origin.StartsWith(group, StringComparison.Ordinal)));

    public override string ToString() => $"{Id} (newest: {Newest})";
}

/// <summary>
/// Decides whose files to restore if several clusters have written to the same backup store, such as a lost cluster and
/// its replacement. The "target" is the cluster that is restored into.
/// </summary>
/// <remarks>
/// For example, with files of the clusters A and B, which both have keys except in the first row:
/// <code>
/// what the files show                                   choice
/// only A has keys                                       A
/// B was restored from A, which has not written since    B, unless A is the target
/// both wrote at the same time, and B is the target      B
/// A ended before the unrelated target B began           none: the operator must choose
/// </code>
/// </remarks>
internal static class ClusterChoice
{
    /// <param name="clusters">At least one; the newest first.</param>
    /// <param name="targetGroups">Returns the ids of the groups that are restored into.</param>
    /// <param name="files">The word for the files in messages: "backups" or "logs".</param>
    /// <param name="output">Receives a line for each skipped cluster.</param>
    /// <exception cref="IOException">The choice is ambiguous; the message lists the candidates.</exception>
    public static ClusterFacts Choose(
        List<ClusterFacts> clusters, Func<IEnumerable<string>> targetGroups, string files, Action<string> output)
    {
        ClusterFacts chosen = Choose(clusters, targetGroups, files);
        foreach (ClusterFacts other in clusters.Where(cluster => cluster != chosen))
            output($"skipping the {files} of cluster {other.Id}{ReasonToSkip(other, chosen)}");

        return chosen;
    }

    private static string ReasonToSkip(ClusterFacts other, ClusterFacts chosen)
    {
        if (!other.MayHaveKeys)
            return ", which have no keys";

        return chosen.Succeeds(other) ? $", which {chosen.Id} has replaced" : "";
    }

    private static ClusterFacts Choose(
        List<ClusterFacts> clusters, Func<IEnumerable<string>> targetGroups, string files)
    {
        // Ignore clusters without keys: a new cluster may have stored its empty state while it waited for the restore.
        List<ClusterFacts> remaining = clusters.FindAll(cluster => cluster.MayHaveKeys);
        if (remaining.Count <= 1)
            return remaining.FirstOrDefault() ?? clusters[0];

        HashSet<string> target = [.. targetGroups().Select(BackupName.ShortId)];
        ClusterFacts? own = remaining.Find(cluster => cluster.Groups.Overlaps(target));

        // If one cluster was restored from another, the restored cluster has the newer data, so drop the original.
        remaining = remaining.FindAll(
            cluster => cluster == own || !remaining.Exists(other => other != cluster && other.Succeeds(cluster)));
        if (remaining is [var only])
            return only;

        // Use the target's own files, unless another cluster ended before the target began. The target may then be the
        // replacement for that lost cluster, so the operator must choose.
        if (own is not null && remaining.TrueForAll(other => other == own || !other.EndedBefore(own)))
            return own;

        throw new IOException(
            $"there are {files} of several clusters: {string.Join(", ", remaining)}. Choose with --cluster");
    }
}
