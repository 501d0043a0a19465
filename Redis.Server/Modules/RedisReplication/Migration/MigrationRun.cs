namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The steps of a migration, from whichever stage the servers are in. Each step may be repeated.</summary>
internal sealed class MigrationRun(MigrationSite site)
{
    private static readonly TimeSpan LinkTimeout = TimeSpan.FromSeconds(10);

    private TargetCluster Cluster => site.Cluster;

    /// <exception cref="IOException">The cluster has not become the master, or a later step has failed.</exception>
    public void Run()
    {
        Survey survey = Survey.Begin(site);
        bool hasBegun = survey.Stage is MigrationStage.HandingOver or MigrationStage.HandedOver;
        if (hasBegun && site.Options.IsDryRun)
        {
            site.Report("the cut-over has begun, and a run without --dry-run completes it; nothing was changed");
            return;
        }

        // Applications may be waiting, so there are no checks and no question.
        bool isMaster = hasBegun && new HandOver(site).Resume();
        if (!isMaster && !Move(hasBegun ? Survey.Take(site) : survey))
            return;

        RepointOldServers();
        Advice.ReportEnd(site);
    }

    /// <summary>Returns false after a dry run.</summary>
    private bool Move(Survey survey)
    {
        Advice.Expect(site, survey, MigrationStage.NotStarted, MigrationStage.Occupied, MigrationStage.Following);
        MigrationPlan plan = new Preflight(site, survey).Run();
        if (plan.NodeLogin is null)
            throw new IOException($"{site.Source} allows no replica. {Advice.StepsWithFile}");

        if (plan.ManualReason is not null)
            site.Warn($"the cut-over will be left to you, because {plan.ManualReason}");

        if (site.Options.IsDryRun)
        {
            site.Report("the checks have passed; nothing was changed");
            return false;
        }

        if (plan.ManualReason is null)
            TryRewrite(survey);

        site.Report("the checks have passed");
        site.Stop.ThrowIfCancellationRequested();
        site.Users.Run();

        // The checks take a while, and the copy deletes the cluster's data.
        Advice.Expect(site, Survey.Take(site), survey.Stage);
        DataCopy copy = new(site, plan.NodeLogin);
        copy.Start(survey);
        copy.Complete();
        KeySample sample = new(site, isClusterMaster: false, copy.CatchUp);
        if (plan.ManualReason is not null)
        {
            site.Try("the comparison of both sides has not passed", sample.Compare);
            throw new IOException($"{plan.ManualReason}. {Advice.StepsByHand(site)}");
        }

        sample.Compare();
        site.Confirm("migrate", site.Sentinels is not null ? ""
            : $"Clients of {site.Source} then get READONLY until you connect them to the cluster.");
        new CutOver(site, copy).Run();
        return true;
    }

    /// <summary>The last check, which a dry run leaves out: only writing a file shows that it is writable.</summary>
    private void TryRewrite(Survey survey)
    {
        try
        {
            foreach (RemoteServer server in survey.OldServers(site))
                site.Rewrite(server);
        }
        catch (IOException exception)
        {
            throw new IOException($"{RemoteServer.Describe(exception).TrimEnd('.')}. {Advice.NoRewrite}", exception);
        }
    }

    /// <summary>The old servers stay replicas, as the way back. Applications no longer depend on any of this.</summary>
    private void RepointOldServers()
    {
        Survey survey = Survey.Take(site);
        Advice.Expect(site, survey, MigrationStage.HandedOver);

        // It is prepared already, unless it has restarted, or the operator has made it a replica.
        site.Try($"{site.Source} may be unable to log in", site.OldOptions.PrepareSource);
        site.OldOptions.RestoreDownAfter();
        string master = survey.Sentinels.Select(view => view.Named).FirstOrDefault(Cluster.IsLeaderAt)
            ?? Cluster.FindAnnouncedLeader();
        bool areReady = true;
        foreach (RemoteServer server in survey.OldServers(site))
            areReady &= site.Try($"{server} is not ready as the way back", () => Repoint(server, master));

        site.Report(areReady ? "the old servers are replicas of the cluster" : "run this command again to check them");
    }

    private void Repoint(RemoteServer server, string master)
    {
        if (site.Sentinels is not null)
            site.OldOptions.Disqualify(server);

        if (server.Info("replication") is not { IsLinkUp: true } info || !Cluster.Includes(info.Master))
            server.Require(["REPLICAOF", .. RemoteServer.Words(master)]);

        site.Rewrite(server);
        site.WaitUntilClear(LinkTimeout, () => server.Info("replication").IsLinkUp ? null
            : "its master_link_status is not up yet");
    }
}
