using System.Net.Sockets;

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
        if (Fence.IsIn(Cluster.Refresh()))
            throw new IOException(Advice.GoingBack);
        if (Cluster.Latest.IsReplica)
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

        if (!site.Options.IsDryRun)
            site.Users.RemoveLogins();

        site.Report(site.Options.IsDryRun ? "nothing was changed" : "the migration is finished");
    }

    private bool Listens(string address)
    {
        (string host, int port) = HostPort.Parse(address);
        try
        {
            RespDialer.Open(host, port, site.Source.Timeout).Dispose();
            return true;
        }
        catch (IOException exception)
        {
            // A machine that is switched off looks like one that is cut off.
            if (exception.GetBaseException() is not SocketException { SocketErrorCode: SocketError.ConnectionRefused })
                site.Warn($"{address} does not answer, so only you can confirm that it is stopped");

            return false;
        }
    }

    private IReadOnlyList<SentinelView> QueryAllSentinels()
    {
        if (site.Sentinels is not { } sentinels)
            return site.HasUnnamedSentinels(Cluster.Require) == true ? throw new IOException(Advice.NameSentinels) : [];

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
        string[] fed = [.. Cluster.FindFedReplicas()];

        // Without Sentinels, the cluster's other replicas can do no harm, and may be wanted.
        IEnumerable<string> others = views.Count > 0 ? watched.Select(one => one.Address).Concat(fed) : [];
        return others.Prepend(site.Source.Address).Distinct().Where(address => !Cluster.Includes(address))
            .Where(address => fed.Any(one => RemoteServer.AreSame(one, address))
                || watched.Any(one => one.IsUp && one.Address == address)
                || Listens(address));
    }

    /// <summary>The count includes the replicas that are not announced.</summary>
    private bool RemembersOldServers(SentinelView view) =>
        view.Master.Number("num-slaves") > view.Replicas.Count(one => Cluster.Includes(one.Address));

    private void Reset(SentinelView before)
    {
        site.Sentinels!.Reset(site, before, replicas: Cluster.FindNodes().Count - 1);
        site.WaitUntilClear(MigrationSite.SentinelTimeout, () =>
            RemembersOldServers(SentinelView.Query(before.Sentinel, site.Sentinels.Name))
                ? $"the Sentinel {before.Sentinel} still knows an old server" : null);
    }
}
