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

    public const string StepsWithFile = """
        These steps remain (docs/migration.md#from-a-file-of-redis):
          1. Stop writing to it, and export its data as an RDB file.
          2. Put that file, as dump.rdb, into the empty data directory of the first node of a new cluster.
          3. Form that cluster, create your users there, and connect the applications to it.
        """;

    public static string ForUser(string name) => $"Give the cluster's user {name} the same passwords and rights, "
        + $"for example with ACL SETUSER {name} on >PASSWORD";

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
            _ => "the servers have changed their roles meanwhile. Run this command again",
        });
    }

    public static void ReportEnd(MigrationSite site)
    {
        site.Report(site.Sentinels is null
            ? $"Clients of {site.Source} now get READONLY. Connect them to {Nodes(site)}."
            : "The clients of the Sentinels now use the cluster.");
        site.Report("An old server that restarts from its original file can lose writes. Put these lines at the end of "
            + $"{(site.Sentinels is null ? "the old master's" : "each one's")} file, and into whatever generates it:");
        string master = string.Join(' ', RemoteServer.Words(site.Source.Info("replication").Master));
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
            site.Report($"  sentinel monitor {site.Sentinels!.Name} {string.Join(' ', RemoteServer.Words(view.Named))} "
                + view.Master.Field("quorum"));
            site.Report("The nodes' files need this line, which lets the Sentinels replace a failed node:");
            site.Report("  replica-priority 1");
        }

        site.Report("Once you need no way back, stop the old servers, and repeat this command with --finish.");
    }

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
        return $"""
            {site.Source} and the cluster are both masters. {writes}{sentinels}
            Choose whose data shall count, and then run this command again. The other's own writes are lost.
              To keep the old data, send the cluster CONFIG SET replica-priority 0 and REPLICAOF {Words(site.Source)}
              To keep the cluster's data, send {site.Source} REPLICAOF {Words(site.Cluster.Leader)}
            """;

        static string Words(RemoteServer server) => string.Join(' ', RemoteServer.Words(server.Address));
    }
}
