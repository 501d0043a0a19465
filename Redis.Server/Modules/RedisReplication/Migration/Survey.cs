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
    public static Survey Take(MigrationSite site)
    {
        // The source comes first. It follows the cluster only after the promotion, which the leader then shows too.
        RaftInfo source = site.Source.Info("replication");
        RaftInfo leader = site.Cluster.Refresh();
        IReadOnlyList<SentinelView> views = site.QuerySentinels();
        MigrationStage stage =
            MigrationStages.Of(RoleOfSource(site, source), RoleOfCluster(site, leader), ChoiceOf(site, views));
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

    private static SourceRole RoleOfSource(MigrationSite site, RaftInfo source) => source switch
    {
        { IsHandingOver: true } => SourceRole.HandingOver,
        { IsReplica: false } => SourceRole.Master,
        _ when site.Cluster.Includes(source.Master) => SourceRole.FollowsCluster,
        _ => SourceRole.FollowsAnother,
    };

    private static ClusterRole RoleOfCluster(MigrationSite site, RaftInfo leader) => leader switch
    {
        { IsReplica: true } when RemoteServer.AreSame(leader.Master, site.Source.Address) => ClusterRole.FollowsSource,
        { IsReplica: true } => ClusterRole.FollowsAnother,
        _ when leader.Field("raft_promoted_replid").Length > 0 => ClusterRole.Promoted,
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
