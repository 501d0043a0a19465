using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// <c>migrate --back</c>: makes the old master the master again, and the cluster its replica. Each step may be
/// repeated.
/// </summary>
/// <remarks>
/// The <see cref="Fence"/> ends the cluster's writes before the old master gets its first. The pause before it only
/// spares the clients an error, so it may end by itself if the tool is killed.
/// </remarks>
internal sealed class WayBack(MigrationSite given)
{
    private static readonly TimeSpan StepTimeout = TimeSpan.FromSeconds(10);

    // As on the way in, no signal interrupts the seconds without a master.
    private readonly MigrationSite _site = given with { Stop = CancellationToken.None };
    private bool _hasPaused;

    private RemoteServer Source => _site.Source;

    private TargetCluster Cluster => _site.Cluster;

    public void Run()
    {
        // Without the Sentinels, even Reopen would do harm: it would leave no server that they may promote.
        if (given.Sentinels is null && Cluster.FindNodes().Append(Source).Any(IsMonitored))
            throw new IOException(Advice.NameSentinels);

        Cluster.Refresh();
        try
        {
            Survey survey = Survey.Begin(given);
            Check(survey);
            if (given.Options.IsDryRun)
            {
                given.Report("the checks have passed; nothing was changed");
                return;
            }

            if (survey.Stage == MigrationStage.HandedOver)
                given.Confirm("back", $"The cluster then replaces its data by a copy of that of {Source}.");

            // A Sentinel's list is incomplete for a while after its master has changed, so the nodes' lists count too.
            string master = survey.FindSourceAddress(given);
            IEnumerable<string> fed = given.Sentinels is null ? [] : Cluster.FindFedReplicas().Except([master]);
            RemoteServer[] servers = [.. survey.OldServers(given).Union(fed.Select(Source.At))];
            if (survey.Stage != MigrationStage.Following)
                ToolContext.RunToEnd(() => Switch(survey, master));

            RestoreOldServers(servers, master);
            Advice.ReportDownReplicas(given, survey);
            FollowSource();
        }
        catch (IOException) when (!given.Options.IsDryRun)
        {
            given.Try("the cluster may still refuse writes", Reopen);
            throw;
        }
    }

    /// <summary>One server's answer is not enough, because the switch closes the Sentinels' connections.</summary>
    private bool IsMonitored(RemoteServer server)
    {
        bool isMonitored = false;
        given.Try($"{server} may have Sentinels", () => isMonitored = given.HasUnnamedSentinels(server.Call) == true);
        return isMonitored;
    }

    private void Check(Survey survey)
    {
        Advice.Expect(given, survey, MigrationStage.HandedOver, MigrationStage.GoingBack, MigrationStage.Following);

        // At the other stages, applications may be waiting.
        if (survey.Stage != MigrationStage.HandedOver)
            return;

        if (Cluster.FindOutdatedNodes() is { } outdated)
            throw new IOException(outdated);
        if (Cluster.CountGroups() > 1)
            throw new IOException($"the cluster has several groups, and {Source} has the data of only one");
        if (Source.FindRefused("REPLICAOF host port", "CONFIG SET option value") is { } refused)
            throw new IOException($"the tool may not send {refused} to {Source}");

        foreach (SentinelView view in given.Sentinels?.Query(failure => throw new IOException(failure)) ?? [])
        {
            if (!SentinelGroup.AcceptsHello(view.Sentinel))
                throw new IOException($"the tool may not send PUBLISH to the Sentinel {view.Sentinel}");
            if (view.Replicas.Any(one => given.IsSource(one) && !one.IsUp))
                throw new IOException($"the Sentinel {view.Sentinel} does not reach {Source}, or cannot log in there");
        }

        given.Users.ReportWhatSourceLacks();
        CheckData();
        new KeySample(given, isClusterMaster: true, () => AwaitWrites(given)).Compare();
        given.Report("the old master is ready");
    }

    /// <summary>The way back ends with a copy that replaces the cluster's data, so nothing may be lacking.</summary>
    private void CheckData()
    {
        AwaitWrites(given);
        RaftInfo source = Source.Info("all");
        if (SourceChecks.FindFailedWrites(source) is { } failures)
            throw new IOException($"{Source} {failures}");

        if (SourceChecks.FindExcessAsMaster(source) is not { } excess)
            return;

        // If the cluster evicts any key too, the data is a cache.
        if (SourceChecks.EvictsAnyKey(source) && SourceChecks.EvictsAnyKey(Cluster.Leader.Info("memory")))
            given.Warn(excess);
        else
            throw new IOException($"{excess}. Raise that option at {Source}");
    }

    private bool Switch(Survey survey, string master)
    {
        MakeSourceMaster(survey.Source);
        if (_site.Sentinels is { } sentinels)
        {
            _site.WaitDespiteFailures(MigrationSite.SentinelTimeout, () => SwitchSentinels(sentinels, master));

            // Until the switch ended it, a Sentinel's failover between two nodes could demote the old master again.
            // That one keeps its writes, because a fenced cluster refuses it a full sync.
            if (Source.Info("replication") is { IsReplica: true } demoted && Cluster.Includes(demoted.Master))
                MakeSourceMaster(demoted);

            _site.Report($"the Sentinels name {master}");
        }

        CloseClients("normal", "pubsub");
        _site.Try("the cluster's clients may wait for some seconds", () => Cluster.Require("CLIENT", "UNPAUSE"));
        return true;
    }

    private void MakeSourceMaster(RaftInfo source)
    {
        if (source.IsReplica)
            Promote();

        // It may have been promoted by somebody else, or have restarted since. The cluster's data must then stay.
        RaftInfo leader = Cluster.Refresh();
        bool hasAllWrites = Fence.PositionIn(leader) is { } end
            ? SourceChecks.HasHistory(Source.Info("replication"), end.ReplicationId, end.Offset)
            : leader.IsReplica && !Fence.IsIn(leader);
        if (!hasAllWrites)
            throw new IOException(Advice.SourceMayLackWrites(_site));

        _site.Try($"{Source} would restart as a replica", () => _site.Rewrite(Source));
        _site.Report($"{Source} is the master");
    }

    private void Promote()
    {
        Cluster.Require(Fence.Request(FindPositionPastFence() ?? EndWrites()));
        _site.WaitDespiteFailures(StepTimeout,
            () => Source.Call("REPLICAOF", "NO", "ONE") is { IsError: true } refusal ? refusal.Text : null);
    }

    /// <summary>
    /// The old master's position, if it has all writes up to the fence. After a demotion it also has writes of its own,
    /// and a second promotion makes it forget the cluster's replication id.
    /// </summary>
    private StreamPosition? FindPositionPastFence()
    {
        if (Fence.PositionIn(Cluster.Refresh()) is not { } end)
            return null;

        RaftInfo source = Source.Info("replication");
        StreamPosition own = new(source.Field("master_replid"), source.Number("master_repl_offset"));
        return SourceChecks.HasHistory(source, end.ReplicationId, end.Offset) && own.Offset >= end.Offset ? own : null;
    }

    /// <summary>Makes the cluster read-only, and returns its last position once the old master has that.</summary>
    private StreamPosition EndWrites()
    {
        _hasPaused = true;
        _site.Try("the cluster's clients may get READONLY", () => Cluster.Require("CLIENT", "PAUSE", "30000", "WRITE"));
        _site.Report("the cluster has paused its writes");
        AwaitWrites(_site);

        // A Sentinel's promotion of a node would lift the fence.
        if (_site.Sentinels is not null)
            Cluster.SetEligible(false);

        // An earlier run may have told the old master, so its fence must not become one that can be lifted.
        if (!Fence.IsIn(Cluster.Refresh()))
        {
            CloseClients("normal"); // the blocked ones would get UNBLOCKED
            Cluster.Leader.Require(Fence.Request(position: null));
        }

        _site.Report("the cluster is read-only");
        return AwaitWrites(_site);
    }

    /// <summary>Waits until the old master has all that the cluster has now, and returns that position.</summary>
    private StreamPosition AwaitWrites(MigrationSite site)
    {
        RaftInfo leader = Cluster.Refresh();
        long offset = leader.Number("master_repl_offset");
        string id = "";
        site.WaitDespiteFailures(StepTimeout, () =>
        {
            RaftInfo source = Source.Info("replication");
            id = source.Field("master_replid");
            bool isInStream = source.IsLinkUp && DerivedReplicationId.AreSame(id, leader.Field("master_replid"));
            if (isInStream && source.Number("slave_repl_offset") >= offset)
                return null;

            // Its node may have died.
            Cluster.Refresh();
            bool isOrphaned = source is { IsReplica: true, IsLinkUp: false } && !Cluster.IsLeaderAt(source.Master);
            if (isOrphaned && !site.Options.IsDryRun)
                Source.Require(["REPLICAOF", .. RemoteServer.Words(Cluster.FindAnnouncedLeader())]);

            return $"{Source} lacks writes of the cluster. Run this command again once it has caught up";
        });
        return new StreamPosition(id, offset);
    }

    private static string? SwitchSentinels(SentinelGroup sentinels, string master)
    {
        IReadOnlyList<SentinelView> views = sentinels.Query();
        if (views.FirstOrDefault(view => view.Master.Address != master) is not { } late)
            return null;

        sentinels.Announce(views, master, isNode: _ => false);
        return $"the Sentinel {late.Sentinel} still names {late.Named}, so its clients have no master";
    }

    private void CloseClients(params string[] types)
    {
        foreach (RemoteServer node in Cluster.FindNodes())
        {
            _site.Try($"clients of {node} may get errors",
                () => node.CallAll([.. types.Select(type => new[] { "CLIENT", "KILL", "TYPE", type })]));
        }
    }

    /// <summary>Lets the cluster accept writes again, unless the old master may have been told to take over.</summary>
    private void Reopen()
    {
        RaftInfo leader = Cluster.Refresh();
        if (Fence.PositionIn(leader) is not null)
        {
            _site.Warn($"the cluster stays read-only, because {Source} may be the master. Run this command again. If "
                + "that server is gone for good, send the cluster REPLICAOF NO ONE and CONFIG SET replica-priority 1");
            return;
        }

        if (!Fence.IsIn(leader) && (leader.IsReplica || !_hasPaused))
            return;

        Cluster.Require("REPLICAOF", "NO", "ONE");
        if (_site.Sentinels is not null)
            Cluster.SetEligible(true);

        Cluster.Require("CLIENT", "UNPAUSE");
        _site.Report("the cluster is still the master");
    }

    private void RestoreOldServers(RemoteServer[] servers, string master)
    {
        // A server that still follows the cluster lacks the old master's writes, and must not become a candidate.
        RemoteServer[] ready =
            [.. servers.Where(server => given.Try($"{server} may still follow the cluster", () => Repoint(server)))];
        if (!given.OldOptions.Restore(ready) || ready.Length < servers.Length)
            throw new IOException($"{Source} is the master, but an old server is not ready. Run this command again");

        given.OldOptions.EnsureCandidates(ready);
        given.Report("the old servers have their options back");

        void Repoint(RemoteServer server)
        {
            if (server.Info("replication") is not { IsReplica: true } info || !Cluster.Includes(info.Master))
                return;
            if (server == Source || server.Address == master)
                throw new IOException("it has been made a replica again");

            server.Require(["REPLICAOF", .. RemoteServer.Words(master)]);
        }
    }

    private void FollowSource()
    {
        if (given.Sentinels is not null)
            Cluster.Withdraw();

        // The copy will replace the cluster's data, so the old master must still be the one that has taken over.
        Survey survey = Survey.Take(given);
        Advice.Expect(given, survey, MigrationStage.GoingBack, MigrationStage.Following);
        if (Fence.PositionIn(survey.Leader) is { } end
            && (survey.Source.IsReplica || !SourceChecks.HasHistory(survey.Source, end.ReplicationId, end.Offset)))
        {
            throw new IOException(Advice.SourceMayLackWrites(given));
        }

        given.Users.RemoveReplicaUser();
        new DataCopy(given, ReplicaLogin.FindForNodes(given) ?? ReplicaLogin.OfTool(given)).Start(survey);
        Advice.ReportReturn(given);
    }
}
