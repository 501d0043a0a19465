namespace Redis.Server.Tests.Chaos.ListAppend;

/// <summary>
/// Checks that transactions that append to and read lists are strictly serializable. Unlike a register, a list shows
/// which writes preceded a read and in which order, so dependencies need not be guessed and long histories are checked
/// in linear time (Elle: Kingsbury and Alvaro, 2020).
/// </summary>
internal static class ListAppendChecker
{
    /// <summary>Returns all anomalies; none if the history is strictly serializable.</summary>
    public static IReadOnlyList<Anomaly> Check(IReadOnlyList<ListTransaction> history)
    {
        Dictionary<string, ListVersions> versions = ListVersions.Of(history);
        ListWriters writers = new(history);
        List<Anomaly> found = ListReplyChecks.Check(history, versions, writers);
        found.AddRange(new CycleSearch(DependencyGraph.Of(history, versions, writers)).Run());
        return found;
    }
}
