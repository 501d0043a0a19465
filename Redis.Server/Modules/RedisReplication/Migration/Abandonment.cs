namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// <c>migrate --abort</c>: ends a migration whose old master is still the master, and so has every write. The cluster
/// keeps its copy. Each step may be repeated.
/// </summary>
internal sealed class Abandonment(MigrationSite site)
{
    private static readonly TimeSpan DisconnectTimeout = TimeSpan.FromSeconds(15);

    private TargetCluster Cluster => site.Cluster;

    public void Run()
    {
        Survey survey = Survey.Begin(site);
        Check(survey);
        bool hasBegun = survey.Leader.IsReplica || survey.WasCopied(site) || Cluster.IsWithdrawn;
        if (!hasBegun || site.Options.IsDryRun)
        {
            site.Report($"{(hasBegun ? "the checks have passed" : "no migration has begun")}; nothing was changed");
            return;
        }

        // The nodes refuse a Sentinel's promotion from now on, but one may just have got through.
        Cluster.Withdraw();
        if (Cluster.Refresh().IsReplica != survey.Leader.IsReplica)
            throw new IOException(Advice.RolesChanged);

        site.Report("no Sentinel can promote the cluster");
        IReadOnlyList<RemoteServer> servers = survey.OldServers(site);
        if (!site.OldOptions.Restore(servers))
            throw new IOException("the old servers do not have their options back. Run this command again");

        site.OldOptions.EnsureCandidates(servers);
        Advice.ReportDownReplicas(site, survey);
        site.Report("the old servers have their options back");
        StopFollowing(survey);
        site.Report($"the cluster has stopped following {site.Source}");
        site.Users.RemoveLogins();
        if (site.Sentinels is { } sentinels)
            ResetSentinels(sentinels);

        site.Report($"the migration is aborted, and {site.Source} is the master. The cluster keeps an outdated copy, "
            + "which migrate --replace deletes");
        if (Fence.IsOfAbortIn(Cluster.Refresh()))
            site.Report("the copy is read-only. To test with it, restart your applications, and send REPLICAOF NO ONE");
    }

    /// <summary>A client of the Sentinels may remember the nodes, and write to one that says it is a master.</summary>
    private void StopFollowing(Survey survey)
    {
        bool isUnused = survey.Leader.IsReplica || survey.Leader.Field("raft_promoted_writes") == "0";
        if (site.Sentinels is null && !Fence.IsOfAbortIn(survey.Leader))
            Cluster.Require("REPLICAOF", "NO", "ONE");
        else if (isUnused)
            Cluster.Require(Fence.RequestOfAbort);
    }

    private void Check(Survey survey)
    {
        Advice.Expect(site, survey, MigrationStage.NotStarted, MigrationStage.Occupied, MigrationStage.Following);
        if (site.HasUnnamedSentinels(site.Source.Call) == true)
            throw new IOException(Advice.NameSentinels);

        if (survey.Sentinels.FirstOrDefault(view => view.IsFailingOver) is { } busy)
            throw new IOException($"the Sentinel {busy.Sentinel} is in a failover. Let that end first");

        // After a failover among the old servers, the cluster still follows their former master.
        bool followsStranger = survey is { Leader.IsReplica: true, Stage: MigrationStage.Occupied }
            && !Fence.IsOfAbortIn(survey.Leader)
            && !survey.OldReplicas(site).Any(one => RemoteServer.AreSame(one.Address, survey.Leader.Master));
        if (followsStranger)
            throw new IOException($"the cluster follows {survey.Leader.Master}, and not {site.Source}");
    }

    /// <summary>They would otherwise keep telling the nodes to follow the old master.</summary>
    private void ResetSentinels(SentinelGroup sentinels)
    {
        string[] replicas = [];
        site.WaitUntilClear(DisconnectTimeout, () =>
        {
            replicas = [.. site.Source.Info("replication").Replicas];
            return replicas.Any(Cluster.Includes) ? $"{site.Source} still lists a node. Run this command again" : null;
        });

        // The count includes the nodes, which are not announced.
        foreach (SentinelView view in sentinels.Query().Where(one => one.Master.Number("num-slaves") > replicas.Length))
            sentinels.Reset(site, view, replicas.Length);

        site.Report("the Sentinels have forgotten the nodes");
    }
}
