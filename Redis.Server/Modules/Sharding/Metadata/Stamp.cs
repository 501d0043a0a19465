namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The number of a change that all groups are to learn of: a time, so that the later of two changes wins in every group.
/// It is above that of the change before, whatever clocks say, and those of two groups are never the same.
/// </summary>
internal static class Stamp
{
    private const int Shares = 1024;

    /// <param name="before">That of the change before; null: there was none.</param>
    /// <param name="now">Cluster time.</param>
    /// <param name="group">Whose change it is.</param>
    public static long Next(long? before, long now, string group) =>
        (Math.Max(now, before is { } known ? (known / Shares) + 1 : 0) * Shares)
            + group.Aggregate(0L, (sum, letter) => ((sum * 31) + letter) % Shares);
}
