namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// <c>migrate --finish</c>. A Sentinel never forgets a replica by itself, and could promote an old server that returns
/// with its original file.
/// </summary>
internal sealed class Retirement(MigrationSite site)
{
    private TargetCluster Cluster => site.Cluster;

    public void Run()
    {
        if (Cluster.Refresh().IsReplica)
            throw new IOException($"the cluster still follows {Cluster.Latest.Master}: run migrate without --finish");

        IReadOnlyList<SentinelView> views = QueryAllSentinels();
        if (views.FirstOrDefault(view => !Cluster.Includes(view.Master.Address)) is { } late)
            throw new IOException($"the Sentinel {late.Sentinel} names {late.Named}: run migrate without --finish");

        if (string.Join(", ", FindRunning(views)) is { Length: > 0 } running)
            throw new IOException($"stop these old servers, so that no service manager restarts them: {running}");

        site.Report("the old servers are stopped");
        foreach (SentinelView view in views.Where(RemembersOldServers))
        {
            if (site.Options.IsDryRun)
                site.Report($"the Sentinel {view.Sentinel} would be reset, because it remembers old servers");
            else
                Reset(view);
        }

        if (views.Count > 0 && !site.Options.IsDryRun)
            site.Report("the Sentinels have forgotten them");

        site.Report(site.Options.IsDryRun ? "nothing was changed" : "the migration is finished");
    }

    private static bool Listens(string address, TimeSpan timeout)
    {
        (string host, int port) = HostPort.Parse(address);
        try
        {
            RespDialer.Open(host, port, timeout).Dispose();
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private IReadOnlyList<SentinelView> QueryAllSentinels()
    {
        if (site.Sentinels is not { } sentinels)
        {
            bool isMonitored = Cluster.Require("PUBSUB", "NUMSUB", SentinelGroup.HelloChannel).Items[1].Text != "0";
            return isMonitored
                ? throw new IOException("Sentinels monitor the cluster: add --sentinel and --master-name") : [];
        }

        if (sentinels.Peers.FirstOrDefault(peer => !peer.IsUp) is { } down)
        {
            throw new IOException($"the Sentinel {down.Address} is down, and may return with the old servers in its "
                + $"file. Start it or, if it is gone for good, send the others SENTINEL RESET {sentinels.Name}");
        }

        return sentinels.Query(onFailure: failure => throw new IOException(failure));
    }

    /// <summary>A server that the tool cannot reach may still be connected to a Sentinel or a node.</summary>
    private IEnumerable<string> FindRunning(IReadOnlyList<SentinelView> views)
    {
        WatchedServer[] watched = [.. views.SelectMany(view => view.Replicas)];
        string[] fed = [.. Cluster.FindNodes().SelectMany(node => node.Info("replication").Replicas)];

        // Without Sentinels, the cluster's other replicas can do no harm, and may be wanted.
        IEnumerable<string> others = views.Count > 0 ? watched.Select(one => one.Address).Concat(fed) : [];
        return others.Prepend(site.Source.Address).Distinct().Where(address => !Cluster.Includes(address))
            .Where(address => fed.Any(one => RemoteServer.AreSame(one, address))
                || watched.Any(one => one.IsUp && one.Address == address)
                || Listens(address, site.Source.Timeout));
    }

    /// <summary>The count includes the replicas that are not announced.</summary>
    private bool RemembersOldServers(SentinelView view) =>
        view.Master.Number("num-slaves") > view.Replicas.Count(one => Cluster.Includes(one.Address));

    /// <summary>A reset Sentinel forgets its peers too. The next one waits for it, so that a quorum remains.</summary>
    private void Reset(SentinelView before)
    {
        string name = site.Sentinels!.Name;
        string pattern = string.Concat(name.Select(letter => "*?[]\\".Contains(letter) ? $"\\{letter}" : $"{letter}"));
        before.Sentinel.Require("SENTINEL", "RESET", pattern);
        site.WaitUntilClear(MigrationSite.SentinelTimeout, () => SentinelView.Query(before.Sentinel, name) switch
        {
            { Master.IsUp: false } => $"the Sentinel {before.Sentinel} does not reach {before.Named}",
            var view when view.Peers.Count < before.Peers.Count =>
                $"the Sentinel {before.Sentinel} has not found the other Sentinels again",
            var view when view.Replicas.Count < Cluster.FindNodes().Count - 1 =>
                $"the Sentinel {before.Sentinel} has not found the nodes again",
            var view when RemembersOldServers(view) => $"the Sentinel {before.Sentinel} still knows an old server",
            _ => null,
        });
    }
}
