namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>What the server of --from is.</summary>
internal enum SourceRole
{
    Master,

    /// <summary>It runs a FAILOVER.</summary>
    HandingOver,
    FollowsCluster,
    FollowsAnother,
}

/// <summary>What the cluster is. In the first three roles it is a master.</summary>
internal enum ClusterRole
{
    Empty,
    HasData,

    /// <summary>It has copied this Redis, and then become a master. It may have writes that exist only there.</summary>
    Promoted,
    FollowsSource,
    FollowsAnother,

    /// <summary>It is read-only for the way back (<see cref="Fence"/>).</summary>
    Fenced,
}

/// <summary>Whom the Sentinels name as the master.</summary>
internal enum SentinelChoice
{
    NoSentinels,
    Source,

    /// <summary>At least one of them names a node.</summary>
    Cluster,
    Another,
}

/// <summary>How far a migration has come. From TwoMasters on, the operator must decide.</summary>
internal enum MigrationStage
{
    NotStarted,

    /// <summary>Not started, and the copy would replace other data.</summary>
    Occupied,
    Following,
    HandingOver,

    /// <summary>The cluster is the master. The Sentinels and the old replicas may not know that yet.</summary>
    HandedOver,

    /// <summary>The cluster accepts no writes, and the old master has not taken over completely.</summary>
    GoingBack,
    TwoMasters,

    /// <summary>Each side follows the other.</summary>
    NoMaster,
    SourceIsReplica,
    SentinelsDisagree,
}

/// <summary>The tool keeps no state, so this table decides where a run begins, and whether it may go on.</summary>
internal static class MigrationStages
{
    public static MigrationStage Of(SourceRole source, ClusterRole cluster, SentinelChoice sentinels) =>
        (source, cluster, sentinels) switch
        {
            // Its writes are paused, so ending that comes before all else.
            (SourceRole.HandingOver, _, _) => MigrationStage.HandingOver,
            (SourceRole.FollowsAnother, _, _) => MigrationStage.SourceIsReplica,
            (_, _, SentinelChoice.Another) => MigrationStage.SentinelsDisagree,
            (_, ClusterRole.Fenced, _) => MigrationStage.GoingBack,
            (SourceRole.FollowsCluster, ClusterRole.FollowsSource, _) => MigrationStage.NoMaster,
            (SourceRole.FollowsCluster, ClusterRole.FollowsAnother, _) => MigrationStage.SourceIsReplica,
            (SourceRole.FollowsCluster, _, _) => MigrationStage.HandedOver,

            // In the remaining rows, the source is a master.
            (_, ClusterRole.FollowsSource, SentinelChoice.Cluster) => MigrationStage.GoingBack,
            (_, ClusterRole.FollowsAnother, SentinelChoice.Cluster) => MigrationStage.SentinelsDisagree,
            (_, _, SentinelChoice.Cluster) => MigrationStage.TwoMasters,
            (_, ClusterRole.Promoted, _) => MigrationStage.TwoMasters,
            (_, ClusterRole.FollowsSource, _) => MigrationStage.Following,
            (_, ClusterRole.Empty, _) => MigrationStage.NotStarted,
            _ => MigrationStage.Occupied,
        };
}
