namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Prepares both sides for the <see cref="HandOver"/>, and undoes the preparations if that fails.</summary>
internal sealed class CutOver(MigrationSite site, DataCopy copy)
{
    private const int MaxAttempts = 3;

    // The old servers that this run has begun to prepare.
    private IReadOnlyList<RemoteServer> _prepared = [];

    private TargetCluster Cluster => site.Cluster;

    private OldServerOptions Options => site.OldOptions;

    /// <summary>Returns once the cluster is the master, and the Sentinels name it.</summary>
    public void Run()
    {
        try
        {
            for (int attempt = 1; ; attempt++)
            {
                HandOver handOver = new(site);
                if (TryOnce(handOver))
                    return;

                long term = Cluster.Latest.Term;
                Survey survey = Survey.Take(site);
                Advice.Expect(site, survey, MigrationStage.Following, MigrationStage.HandedOver);

                // Each attempt pauses the applications, and the same leader would be out of reach again.
                bool isHopeless = attempt >= MaxAttempts || (handOver.HasAborted && survey.Leader.Term == term);
                if (isHopeless && survey.Stage == MigrationStage.Following)
                    throw new IOException($"{site.Source} accepts writes as before. {Advice.FailedHandOver}");
            }
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            site.Try(Advice.PrioritiesRemain, Undo);
            throw;
        }
    }

    private bool TryOnce(HandOver handOver)
    {
        copy.CatchUp();
        Survey survey = Survey.Take(site);
        if (survey.Stage == MigrationStage.HandedOver)
            return handOver.Resume();

        Advice.Expect(site, survey, MigrationStage.Following);
        if (SourceChecks.FindLimitBelow(survey.Leader, survey.Leader.Number("used_memory")) is { } limit)
            throw new IOException(limit);

        // It may have been down during the checks.
        if (!survey.Leader.Fields.ContainsKey(InfoFields.SourceId))
            throw new IOException("the leader could not void its promotion: upgrade the nodes to this release");

        _prepared = survey.OldServers(site);
        Options.PrepareSource();
        if (site.Sentinels is not null)
            PrepareSentinels(survey);

        site.Rewrite(site.Source);
        site.Report("the old servers are prepared");
        string target = "";
        site.WaitUntilClear(MigrationSite.SentinelTimeout, () => FindObstacle(out target));
        site.Stop.ThrowIfCancellationRequested();
        return handOver.Try(target);
    }

    /// <summary>From now on the Sentinels may promote only nodes, because an old server could lack writes.</summary>
    private void PrepareSentinels(Survey survey)
    {
        Cluster.SetEligible(true);
        foreach (RemoteServer server in _prepared)
        {
            Options.Disqualify(server);
            site.Rewrite(server);
        }

        foreach (SentinelView view in survey.Sentinels)
            Options.RaiseDownAfter(view);
    }

    /// <summary>Why the hand-over must wait, or null.</summary>
    /// <param name="target">The leader's address as the old master knows it.</param>
    private string? FindObstacle(out string target)
    {
        copy.CatchUp();
        Survey survey = Survey.Take(site);
        Advice.Expect(site, survey, MigrationStage.Following);
        string leader = target = survey.Source.Replicas.FirstOrDefault(Cluster.IsLeaderAt) ?? "";
        if (leader.Length == 0)
        {
            return $"{site.Source} lists its replicas as {string.Join(", ", survey.Source.Replicas)}, and none of "
                + $"these addresses leads to {Cluster.Leader}, so it could not connect to the cluster";
        }

        site.Context.Progress?.Show("waiting for the Sentinels");
        string? silence = null;
        IReadOnlyList<SentinelView> views = site.Sentinels?.Query(onFailure: failure => silence = failure) ?? [];
        return silence ?? views.Select(view => FindObstacle(view, leader)).FirstOrDefault(one => one is not null)
            ?? FindLoginFailure(leader);
    }

    private string? FindObstacle(SentinelView view, string leader)
    {
        // A Sentinel shows this priority only after it has logged in at the node.
        if (!view.Replicas.Any(one => one.Address == leader && one.IsUp && one.Number("slave-priority") == 1))
            return $"the Sentinel {view.Sentinel} does not reach {leader}: check its login, TLS and the firewall";

        WatchedServer? rival = view.Replicas.FirstOrDefault(
            one => one.IsUp && one.Number("slave-priority") != 0 && !Cluster.Includes(one.Address));
        return rival is null ? null : $"the Sentinel {view.Sentinel} could still promote {rival.Address}";
    }

    /// <summary>With a wrong login or port, Redis would pause its writes beyond the timeout of FAILOVER.</summary>
    private string? FindLoginFailure(string target)
    {
        // The certificate has the leader's name, but maybe not this IP address.
        string name = HostPort.Parse(Cluster.Leader.Address).Host;
        RemoteServer leader = new(target,
            Cluster.Access with { Tls = Cluster.Access.Tls is { } tls ? _ => tls(name) : null });
        string? failure;
        try
        {
            failure = leader.RefusalOf(ReplicaLogin.Of(site.Source));
        }
        catch (IOException exception)
        {
            failure = exception.Message;
        }

        return failure is null ? null : $"{site.Source} could not follow {target}: {failure}";
    }

    /// <summary>Lets the old servers fail over among themselves again, unless clients use the cluster.</summary>
    private void Undo()
    {
        if (_prepared.Count == 0)
            return;

        if (HasClusterTakenOver())
        {
            Options.RestoreDownAfter();
            return;
        }

        // While the old master does not answer, the cluster is the best that the Sentinels can choose.
        if (!Options.Restore(_prepared))
            throw new IOException("an old server does not answer");

        site.Report($"{site.Source} is still the master, and the old servers have their options back");
        if (site.Sentinels is not null)
            site.Try("the Sentinels may still promote the cluster", () => Cluster.SetEligible(false));
    }

    private bool HasClusterTakenOver()
    {
        if (site.QueryAnsweringSentinels().Any(view => Cluster.Includes(view.Named)))
            return true;

        try
        {
            return site.Source.Info("replication").IsReplica;
        }
        catch (IOException)
        {
            return !Cluster.Refresh().IsReplica;
        }
    }
}
