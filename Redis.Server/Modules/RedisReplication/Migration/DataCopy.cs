using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Makes the cluster a replica of the old master, and waits until it has caught up.</summary>
internal sealed class DataCopy(MigrationSite site, ReplicaLogin login)
{
    private const int MaxFullSyncs = 3;

    // The old master may write its whole snapshot before it sends the first byte.
    private static readonly TimeSpan StallTimeout = TimeSpan.FromMinutes(15);
    private static readonly TimeSpan FailureTimeout = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan CatchUpTimeout = TimeSpan.FromMinutes(10);

    // The old master's writes are paused for about as long as the cluster lags.
    private static readonly TimeSpan MaxLag = TimeSpan.FromMilliseconds(500);

    private TargetCluster Cluster => site.Cluster;

    /// <param name="survey">Its stage must allow a copy.</param>
    public void Start(Survey survey)
    {
        GiveLogin();
        bool follows = survey.Stage == MigrationStage.Following;

        // Sentinels must neither promote a cluster that lacks the data, nor send readers to it.
        bool hasData = follows && survey.Leader.IsLinkUp;
        if (site.Sentinels is not null && !hasData)
            Cluster.Withdraw();

        if (!follows || survey.Leader.Field("master_refusal").Length > 0)
            Cluster.Require(["REPLICAOF", .. RemoteServer.Words(site.Source.Address)]);

        site.Report($"the cluster follows {site.Source}");
    }

    /// <summary>Waits for the copy that <see cref="Start"/> has begun.</summary>
    public void Complete()
    {
        CatchUp();
        if (site.Sentinels is not null || Cluster.IsWithdrawn)
            Cluster.Announce();

        RaftInfo leader = Cluster.Latest;
        site.Report($"the cluster has copied the data, and gets every write (keys: {Survey.KeysOf(leader)})");
        if (SourceChecks.FindEvictions(leader, leader.Number("used_memory")) is { } evictions)
            site.Warn(evictions);
    }

    /// <summary>Returns once the cluster lags by less than <see cref="MaxLag"/>, or follows no more.</summary>
    public void CatchUp()
    {
        site.WaitUntilClear(CatchUpTimeout, () =>
        {
            WaitForLink();
            long offset = site.Source.Info("replication").Number("master_repl_offset");
            for (long start = Platform.Timestamp; Platform.ElapsedSince(start) < MaxLag; site.Pause())
            {
                RaftInfo leader = Cluster.Refresh();
                long lag = offset - leader.Number("slave_repl_offset");
                if (!leader.IsReplica || lag <= 0)
                    return null;

                site.Context.Progress?.Show($"catching up, {InfoText.HumanBytes(lag)} behind");
            }

            return $"the cluster does not keep up with the writes of {site.Source}";
        });
    }

    private void WaitForLink()
    {
        (string Text, long Since) progress = ("", Platform.Timestamp);
        long term = Cluster.Latest.Term;
        int fullSyncs = 0;
        bool wasCopying = false;
        for (RaftInfo leader = Cluster.Refresh(); leader is { IsReplica: true, IsLinkUp: false }; leader = Next())
        {
            if (leader.Field("master_refusal") is { Length: > 0 } refusal)
                throw new IOException($"the copy has stopped: {refusal}");

            // The new leader may have restarted, and forgotten the login.
            if (leader.Term != term)
                GiveLogin();

            bool isCopying = leader.Field("master_sync_in_progress") == "1";
            if (isCopying && !wasCopying)
                fullSyncs++;

            string failure = leader.Field("raft_source_warning");
            if (fullSyncs > MaxFullSyncs)
                throw new IOException($"the copy keeps breaking off. {Advice.BrokenCopy} {failure}");

            string text = leader.Field("raft_source");
            if (text != progress.Text || leader.Term != term)
                progress = (text, Platform.Timestamp);

            // Between two attempts there is no link, and so no time since its last data.
            bool hasFailed = failure.Length > 0 && leader.Number("master_last_io_seconds_ago") < 0;
            if (Platform.ElapsedSince(progress.Since) > (hasFailed ? FailureTimeout : StallTimeout))
                throw new IOException(hasFailed ? failure : $"the copy makes no progress: {text}");

            site.Context.Progress?.Show(text);
            (term, wasCopying) = (leader.Term, isCopying);
        }

        RaftInfo Next()
        {
            site.Pause();
            return Cluster.Refresh();
        }
    }

    /// <summary>These options belong to each node, and any node may come to lead.</summary>
    private void GiveLogin()
    {
        foreach (RemoteServer node in Cluster.FindNodes())
        {
            site.Try($"{node} may be unable to follow {site.Source}", () => node.Require("CONFIG", "SET",
                "masteruser", login.User, "masterauth", login.Password,
                "tls-replication", site.SourceUsesTls ? "yes" : "no"));
        }
    }
}
