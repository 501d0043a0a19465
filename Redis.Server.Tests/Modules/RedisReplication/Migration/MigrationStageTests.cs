using NUnit.Framework;
using Redis.Server.Modules.RedisReplication.Migration;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>Every combination of what the old master, the cluster and the Sentinels may say.</summary>
internal sealed class MigrationStageTests
{
    // After the roles of both sides, each line has the stages for the values of SentinelChoice.
    private const string Table = """
        source         cluster        NoSentinels     Source          Cluster           Another
        Master         Empty          NotStarted      NotStarted      TwoMasters        SentinelsDisagree
        Master         HasData        Occupied        Occupied        TwoMasters        SentinelsDisagree
        Master         Promoted       TwoMasters      TwoMasters      TwoMasters        SentinelsDisagree
        Master         FollowsSource  Following       Following       GoingBack         SentinelsDisagree
        Master         FollowsAnother Occupied        Occupied        SentinelsDisagree SentinelsDisagree
        Master         Fenced         GoingBack       GoingBack       GoingBack         SentinelsDisagree
        HandingOver    Empty          HandingOver     HandingOver     HandingOver       HandingOver
        HandingOver    HasData        HandingOver     HandingOver     HandingOver       HandingOver
        HandingOver    Promoted       HandingOver     HandingOver     HandingOver       HandingOver
        HandingOver    FollowsSource  HandingOver     HandingOver     HandingOver       HandingOver
        HandingOver    FollowsAnother HandingOver     HandingOver     HandingOver       HandingOver
        HandingOver    Fenced         HandingOver     HandingOver     HandingOver       HandingOver
        FollowsCluster Empty          HandedOver      HandedOver      HandedOver        SentinelsDisagree
        FollowsCluster HasData        HandedOver      HandedOver      HandedOver        SentinelsDisagree
        FollowsCluster Promoted       HandedOver      HandedOver      HandedOver        SentinelsDisagree
        FollowsCluster FollowsSource  NoMaster        NoMaster        NoMaster          SentinelsDisagree
        FollowsCluster FollowsAnother SourceIsReplica SourceIsReplica SourceIsReplica   SentinelsDisagree
        FollowsCluster Fenced         GoingBack       GoingBack       GoingBack         SentinelsDisagree
        FollowsAnother Empty          SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        FollowsAnother HasData        SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        FollowsAnother Promoted       SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        FollowsAnother FollowsSource  SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        FollowsAnother FollowsAnother SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        FollowsAnother Fenced         SourceIsReplica SourceIsReplica SourceIsReplica   SourceIsReplica
        """;

    private static readonly string[][] Rows = [.. Table.Split('\n', StringSplitOptions.TrimEntries)
        .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))];

    [Test]
    public void TheStage_FollowsFromWhatTheServersSay(
        [Values] SourceRole source, [Values] ClusterRole cluster, [Values] SentinelChoice sentinels)
    {
        string[] row = Rows.Single(row => row[0] == $"{source}" && row[1] == $"{cluster}");
        Assert.That($"{MigrationStages.Of(source, cluster, sentinels)}",
            Is.EqualTo(row[Array.IndexOf(Rows[0], $"{sentinels}")]));
    }
}
