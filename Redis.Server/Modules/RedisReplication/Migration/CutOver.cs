namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Prepares both sides for the <see cref="HandOver"/>, and undoes the preparations if that fails.</summary>
internal sealed class CutOver(MigrationSite site, DataCopy copy, OldServerOptions options)
{
    private const int MaxAttempts = 3;
    private const string DownAfter = "down-after-milliseconds";

    // A paused master does not answer its Sentinels. If they began a failover before the tool has aborted its own, the
    // old master would accept writes beside the cluster.
    private static readonly long MinDownAfter = (long)HandOver.LongestPause.TotalMilliseconds + 1000;

    // The Sentinels whose value was lower, and that value.
    private readonly List<(RemoteServer Sentinel, long DownAfter)> _slowed = [];

    private TargetCluster Cluster => site.Cluster;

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
            site.Try("the old servers may still have replica-priority 0", Undo);
            throw;
        }
        finally
        {
            foreach ((RemoteServer sentinel, long value) in _slowed)
                site.Try($"{DownAfter} was {value}, and is not restored", () => SetDownAfter(sentinel, value));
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

        options.PrepareSource();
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
        options.Disqualify(site.Source);
        foreach (RemoteServer replica in survey.OldReplicas(site).Where(survey.IsUp))
        {
            options.Disqualify(replica);
            site.Rewrite(replica);
        }

        foreach (SentinelView view in survey.Sentinels.Where(view => view.Master.Number(DownAfter) < MinDownAfter))
        {
            _slowed.Add((view.Sentinel, view.Master.Number(DownAfter)));
            site.Report($"raising {DownAfter} of {view.Sentinel} from {_slowed[^1].DownAfter} during the cut-over");
            SetDownAfter(view.Sentinel, MinDownAfter);
        }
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
        return survey.Sentinels.Select(view => FindObstacle(view, leader)).FirstOrDefault(one => one is not null)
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

    private void SetDownAfter(RemoteServer sentinel, long milliseconds) =>
        sentinel.Require("SENTINEL", "SET", site.Sentinels!.Name, DownAfter, $"{milliseconds}");

    /// <summary>Lets the old servers fail over among themselves again, unless the cluster has been promoted.</summary>
    private void Undo()
    {
        if (!options.HasChanges || !Cluster.Refresh().IsReplica)
            return;

        options.Undo();
        if (site.Sentinels is not null)
            Cluster.SetEligible(false);

        site.Report($"{site.Source} is still the master, and the old servers have their options back");
    }
}
