using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>What <c>migrate</c> asks the operator to do. No text contains a password.</summary>
internal static class Advice
{
    public const string NoRewrite = "After a restart, that server would accept writes again, or be promoted. Give it "
        + "a file that it can write, or add --no-rewrite and make sure that it does not restart";

    public const string BrokenCopy =
        "Raise the limit for replicas in the old master's client-output-buffer-limit, and see its log.";

    public const string FailedHandOver = "Its log says why it has not handed over. It must be able to "
        + "connect to the nodes and, with TLS, trust their authority and have a certificate that they trust";

    public const string NameSentinels = "Sentinels monitor the master: add --sentinel and --master-name";
    public const string RolesChanged = "the servers have changed their roles meanwhile. Run this command again";
    public const string GoingBack = "the way back has begun, and migrate --back completes it";
    public const string PrioritiesRemain = "old servers may keep replica-priority 0 until you run migrate --abort";

    public const string StepsWithFile = """
        These steps remain (docs/migration.md#from-a-file-of-redis):
          1. Stop writing to it, and export its data as an RDB file.
          2. Put that file, as dump.rdb, into the empty data directory of the first node of a new cluster.
          3. Form that cluster, create your users there, and connect the applications to it.
        """;

    public static string ForUser(string name) => $"Give the cluster's user {name} the same passwords and rights, "
        + $"for example with ACL SETUSER {name} on >PASSWORD";

    public static string StillPaused(MigrationSite site, IOException cause) =>
        $"the writes of {site.Source} may still be paused, because the cluster may have been promoted. Run this "
        + "command again once both sides answer. To go on without the cluster, keep its nodes stopped, and send "
        + $"{site.Source} CLIENT UNPAUSE. The cause: {cause.Message}";

    public static string SourceMayLackWrites(MigrationSite site) =>
        $"{site.Source} may lack writes of the cluster, for example after a restart. To keep the cluster's data, send "
        + "the cluster REPLICAOF NO ONE, and run migrate without --back. To keep the old master's, send the cluster "
        + $"REPLICAOF {Words(site.Source.Address)}, and run this command again";

    public static string StepsByHand(MigrationSite site)
    {
        List<string> steps =
        [
            $"Stop the writes to {site.Source}: stop the applications, or send it CLIENT PAUSE 3600000 WRITE.",
            $"Wait until slave_repl_offset in INFO replication at {site.Cluster.Leader} has reached "
                + $"master_repl_offset at {site.Source}.",
            "Send the cluster REPLICAOF NO ONE.",
            "Stop the old servers, so that no service manager restarts them.",
            $"Connect the applications to {Nodes(site)}.",
        ];
        if (site.Sentinels is { } sentinels)
            steps.Insert(0, $"Send every Sentinel SENTINEL REMOVE {sentinels.Name}.");

        return "These steps remain (docs/migration.md#cut-over-by-hand):"
            + string.Concat(steps.Select((step, i) => $"{Environment.NewLine}  {i + 1}. {step}"));
    }

    /// <summary>Throws unless the migration is at one of these stages. The message says what to decide.</summary>
    public static void Expect(MigrationSite site, Survey survey, params ReadOnlySpan<MigrationStage> stages)
    {
        foreach (MigrationStage stage in stages)
        {
            if (survey.Stage == stage)
                return;
        }

        string named = string.Join(" and ", survey.Sentinels.Select(view => view.Named).Distinct());
        throw new IOException(survey.Stage switch
        {
            MigrationStage.TwoMasters => TwoMasters(site, survey, named),
            MigrationStage.NoMaster => $"{site.Source} and the cluster follow each other, so neither accepts writes. "
                + "Send REPLICAOF NO ONE to the one whose data shall count, and run this command again",
            MigrationStage.SourceIsReplica => $"{site.Source} is a replica of {survey.Source.Master}, and the cluster "
                + "is not its master. --from must name the master",
            MigrationStage.SentinelsDisagree => $"the Sentinels name {named} as the master, which does not fit "
                + $"the roles of {site.Source} and the cluster. Check --from and --master-name, or let a failover end",
            MigrationStage.GoingBack => GoingBack,
            MigrationStage.HandingOver => "the cut-over has begun, and a run without --dry-run ends it",
            MigrationStage.HandedOver => "the cluster is the master. Run migrate to complete that, or migrate --back",
            MigrationStage.NotStarted or MigrationStage.Occupied =>
                $"{site.Source} is a master, and the cluster does not follow it",
            _ => RolesChanged,
        });
    }

    public static void ReportEnd(MigrationSite site)
    {
        site.Report(site.Sentinels is null
            ? $"Clients of {site.Source} now get READONLY. Connect them to {Nodes(site)}."
            : "The clients of the Sentinels now use the cluster.");
        site.Report("An old server that restarts from its original file can lose writes. Put these lines at the end of "
            + $"{(site.Sentinels is null ? "the old master's" : "each one's")} file, and into whatever generates it:");
        string master = Words(site.Source.Info("replication").Master);
        site.Report($"  replicaof {master}");
        site.Report("  replica-priority 0");
        site.Report("  replica-read-only yes");
        ReplicaLogin login = ReplicaLogin.Of(site.Source);
        if (login.User.Length > 0)
            site.Report($"  masteruser {ConfigTokenizer.Quote(login.User)}");
        if (login.Password.Length > 0)
            site.Report("  masterauth <what CONFIG GET masterauth shows there>");
        if (site.Cluster.UsesTls)
            site.Report("  tls-replication yes");

        if (site.QuerySentinels() is [var view, ..])
        {
            site.Report("Whatever generates the Sentinels' files needs this line instead of the old one:");
            site.Report($"  sentinel monitor {site.Sentinels!.Name} {Words(view.Named)} {view.Master.Field("quorum")}");
            site.Report("The nodes' files need this line, which lets the Sentinels replace a failed node:");
            site.Report("  replica-priority 1");
        }

        site.Report("Once you need no way back, stop the old servers, and repeat this command with --finish.");
    }

    public static void ReportReturn(MigrationSite site)
    {
        site.Report(site.Sentinels is null ? $"Clients of the cluster now get READONLY. Connect them to {site.Source}."
            : $"The clients of the Sentinels now use {site.Source}.");
        site.Report("Remove the lines that migrate has printed from whatever generates the files of the old servers, "
            + "the Sentinels and the nodes. With them, the old master would lose writes at a restart.");
        site.Report("Run migrate to move in again, or migrate --abort to detach the cluster.");
    }

    public static void ReportDownReplicas(MigrationSite site, Survey survey)
    {
        foreach (RemoteServer replica in survey.OldReplicas(site).Where(one => !survey.IsUp(one)))
            site.Warn($"the old replica {replica} is down. If it returns with replica-priority 0, raise that by hand");
    }

    private static string Words(string address) => string.Join(' ', RemoteServer.Words(address));

    private static string Nodes(MigrationSite site) => string.Join(", ", site.Cluster.FindNodes());

    private static string TwoMasters(MigrationSite site, Survey survey, string named)
    {
        string writes = survey.Leader.Field("raft_promoted_writes") switch
        {
            // Otherwise the old data would seem to be the safe choice, although a restart may have emptied it.
            "0" when !SourceChecks.HasAllThatWasCopied(survey.Source, survey.Leader) =>
                $"{site.Source} may have lost data that the cluster has, for example in a restart.",
            "0" => "The cluster has accepted no write since its promotion.",
            "1" => "The cluster has accepted writes since its promotion.",
            _ => "The cluster may have accepted writes.",
        };
        string sentinels = named.Length > 0 ? $" The Sentinels name {named}." : "";

        // REPLICAOF erases a server. One that has not followed the cluster may have data that exists nowhere else.
        bool mayFollow =
            SourceChecks.HasFollowed(survey.Source, survey.Leader) || site.Source.Info("keyspace").Keys == 0;
        string source = Words(site.Source.Address);
        string keepCluster = mayFollow ? $"send {site.Source} REPLICAOF {Words(site.Cluster.FindAnnouncedLeader())}"
            : $"stop the old servers, and connect the applications to {Nodes(site)}";
        return $"""
            {site.Source} and the cluster are both masters. {writes}{sentinels}
            Choose whose data shall count, and then run this command again. The other's own writes are lost.
              To keep the old data, send the cluster CONFIG SET replica-priority 0 and REPLICAOF {source}
              To keep the cluster's data, {keepCluster}
            """;
    }
}
