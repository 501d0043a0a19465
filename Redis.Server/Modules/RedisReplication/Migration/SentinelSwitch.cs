namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Sends the Sentinels and their clients to the cluster, once that is the master.</summary>
/// <param name="site">The servers.</param>
/// <param name="sentinels">The Sentinels.</param>
/// <param name="followed">The node that the old master follows, which may have died since.</param>
internal sealed class SentinelSwitch(MigrationSite site, SentinelGroup sentinels, string followed)
{
    private IReadOnlyList<SentinelView> _views = [];

    private TargetCluster Cluster => site.Cluster;

    public void Run()
    {
        // Unless the operator has chosen the master, this is so already.
        site.Try("the Sentinels may be unable to promote a node", () =>
        {
            Cluster.SetEligible(true);
            Cluster.Announce();
        });
        try
        {
            site.WaitDespiteFailures(MigrationSite.SentinelTimeout, Switch);
        }
        catch (IOException exception)
        {
            throw new IOException("the cluster is the master, but the Sentinels' clients may have none. Start any "
                + $"node that is down, and run this command again. The cause: {exception.Message}", exception);
        }

        // Some libraries ask the Sentinels again only when their connection closes. Sentinels close it only if they
        // demote the server themselves.
        site.Try($"clients of {site.Source} may keep getting READONLY", () =>
        {
            site.Source.Require("CLIENT", "KILL", "TYPE", "normal");
            site.Source.Require("CLIENT", "KILL", "TYPE", "pubsub");
        });

        // Until the Sentinels know a second node, only the tool can switch them if the first one dies.
        site.Try("the Sentinels could not replace a failed node yet",
            () => site.WaitUntilClear(MigrationSite.SentinelTimeout, () => Switch() ?? FindUnprepared()));
        site.Report($"the Sentinels name {_views[0].Named}");
    }

    /// <summary>Announces the leader if no Sentinel names it. Returns which one lags, or null.</summary>
    private string? Switch()
    {
        if (Cluster.Refresh().IsReplica)
            throw new IOException($"the cluster follows {Cluster.Latest.Master} again");

        _views = sentinels.Query();
        if (!_views.Any(IsSwitched))
        {
            string master = Cluster.IsLeaderAt(followed) ? followed : Cluster.FindAnnouncedLeader();
            sentinels.Announce(_views, master, Cluster.Includes);
            _views = sentinels.Query();
        }

        return _views.FirstOrDefault(view => !IsSwitched(view)) is not { } late ? null
            : $"the Sentinel {late.Sentinel} still names {late.Named}";
    }

    /// <summary>A Sentinel without peers chooses the node itself.</summary>
    private bool IsSwitched(SentinelView view) => Cluster.IsLeaderAt(view.Named)
        || (view.Peers.Count == 0 && Cluster.Includes(view.Named));

    private string? FindUnprepared()
    {
        bool hasFollowers = Cluster.Latest.Members.Any(member => member.Answers);
        return _views.FirstOrDefault(view => !IsPrepared(view)) is { } late
            ? $"{late.Sentinel} does not reach the other nodes" : null;

        bool IsPrepared(SentinelView view) => Cluster.Includes(view.Master.Address)
            && (!hasFollowers || view.Replicas.Any(one => one.IsUp && Cluster.Includes(one.Address)));
    }
}
