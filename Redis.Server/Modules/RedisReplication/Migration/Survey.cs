using Redis.Server.Engine.Changes;
using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>What the servers say at one moment.</summary>
/// <param name="Source">INFO replication of the old master.</param>
/// <param name="Leader">The INFO of the cluster's leader.</param>
/// <param name="Sentinels">The Sentinels that have answered.</param>
/// <param name="Stage">What follows from these.</param>
internal sealed record Survey(
    RaftInfo Source, RaftInfo Leader, IReadOnlyList<SentinelView> Sentinels, MigrationStage Stage)
{
    /// <summary>The first survey of a run. A pause that an earlier run has left is ended before all else.</summary>
    public static Survey Begin(MigrationSite site)
    {
        if (!site.Options.IsDryRun)
            new HandOver(site).EndPause();

        return Take(site);
    }

    public static Survey Take(MigrationSite site)
    {
        // The source comes first. It follows the cluster only after the promotion, which the leader then shows too.
        RaftInfo source = site.Source.Info("replication");
        RaftInfo leader = site.Cluster.Refresh();
        IReadOnlyList<SentinelView> views = QuerySentinels(site);
        MigrationStage stage =
            MigrationStages.Of(RoleOfSource(site, source), RoleOfCluster(site, source, leader), ChoiceOf(site, views));
        return new(source, leader, views, stage);
    }

    public static long KeysOf(RaftInfo leader) =>
        UserData.CountKeys(leader.Keys, recordsChanges: leader.Field("raft_change_stream") == "recording");

    /// <summary>The other old servers that the old master or a Sentinel knows.</summary>
    public IEnumerable<RemoteServer> OldReplicas(MigrationSite site) => Source.Replicas
        .Concat(Sentinels.SelectMany(view => view.Replicas).Where(one => !site.IsSource(one))
            .Select(one => one.Address))
        .Distinct().Where(address => !site.Cluster.Includes(address)).Select(site.Source.At);

    /// <summary>Whether the old master or a Sentinel is connected to this replica.</summary>
    public bool IsUp(RemoteServer replica) => Source.Replicas.Contains(replica.Address)
        || Sentinels.SelectMany(view => view.Replicas).Any(one => one.IsUp && one.Address == replica.Address);

    /// <summary>The old master, and the replicas that its Sentinels could promote.</summary>
    /// <remarks>Without Sentinels nothing promotes the old replicas, so they stay behind the old master.</remarks>
    public IReadOnlyList<RemoteServer> OldServers(MigrationSite site) =>
        site.Sentinels is null ? [site.Source] : [site.Source, .. OldReplicas(site).Where(IsUp)];

    /// <summary>The address by which the Sentinels know the old master. By default, they resolve no names.</summary>
    public string FindSourceAddress(MigrationSite site) =>
        Sentinels.SelectMany(view => view.Replicas.Prepend(view.Master)).FirstOrDefault(site.IsSource)?.Address
        ?? RemoteServer.Resolve(site.Source.Address).FirstOrDefault(site.Source.Address);

    public bool WasCopied(MigrationSite site) => WasCopied(site, Source, Leader);

    /// <summary>Whether the cluster's data comes from this Redis. After a restart, only its address says so.</summary>
    private static bool WasCopied(MigrationSite site, RaftInfo source, RaftInfo leader) =>
        leader.Field("raft_promoted_replid") is { Length: > 0 } id
        && (source.Field("master_replid") == id || source.Field("master_replid2") == id
            || SourceChecks.HasFollowed(source, leader)
            || RemoteServer.AreSame(leader.Field("raft_promoted_from"), site.Source.Address));

    /// <summary>A copy that --abort has withdrawn, or that has nothing of its own, is just other data.</summary>
    private static bool IsSuccessor(MigrationSite site, RaftInfo source, RaftInfo leader)
    {
        bool isRedundant =
            leader.Field("raft_promoted_writes") == "0" && SourceChecks.HasAllThatWasCopied(source, leader);
        return WasCopied(site, source, leader) && !isRedundant && !site.Cluster.IsWithdrawn;
    }

    /// <summary>A Sentinel that has just switched, or was reset, has yet to read the run id of its master.</summary>
    private static IReadOnlyList<SentinelView> QuerySentinels(MigrationSite site)
    {
        IReadOnlyList<SentinelView> views = [];
        site.WaitUntilClear(MigrationSite.SentinelTimeout, () =>
        {
            views = site.QuerySentinels();
            bool isUndecided = ChoiceOf(site, views) == SentinelChoice.Another
                && views.Any(view => view.Master.Field("runid").Length == 0);
            return isUndecided ? $"the Sentinels do not reach their master {views[0].Named}" : null;
        });
        return views;
    }

    private static SourceRole RoleOfSource(MigrationSite site, RaftInfo source) => source switch
    {
        { IsHandingOver: true } => SourceRole.HandingOver,
        { IsReplica: false } => SourceRole.Master,
        _ when site.Cluster.Includes(source.Master) => SourceRole.FollowsCluster,
        _ => SourceRole.FollowsAnother,
    };

    private static ClusterRole RoleOfCluster(MigrationSite site, RaftInfo source, RaftInfo leader) => leader switch
    {
        _ when Fence.IsIn(leader) => ClusterRole.Fenced,
        _ when Fence.IsOfAbortIn(leader) => ClusterRole.FollowsAnother,
        { IsReplica: true } when RemoteServer.AreSame(leader.Master, site.Source.Address) => ClusterRole.FollowsSource,
        { IsReplica: true } => ClusterRole.FollowsAnother,
        _ when IsSuccessor(site, source, leader) => ClusterRole.Promoted,
        _ when KeysOf(leader) + leader.Number("number_of_libraries") > 0 => ClusterRole.HasData,
        _ => ClusterRole.Empty,
    };

    private static SentinelChoice ChoiceOf(MigrationSite site, IReadOnlyList<SentinelView> views) => views switch
    {
        [] => SentinelChoice.NoSentinels,
        _ when views.Any(view => site.Cluster.Includes(view.Named)) => SentinelChoice.Cluster,
        _ when views.All(view => view.Named == view.Master.Address && site.IsSource(view.Master)) =>
            SentinelChoice.Source,
        _ => SentinelChoice.Another,
    };
}
