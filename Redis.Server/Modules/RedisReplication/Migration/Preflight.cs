using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>What the checks have found to be possible.</summary>
/// <param name="NodeLogin">With which the nodes can follow the old master; null if it allows no copy.</param>
/// <param name="ManualReason">Why the operator must do the cut-over; null if the tool can.</param>
internal sealed record MigrationPlan(ReplicaLogin? NodeLogin, string? ManualReason);

/// <summary>Checks all that could make a migration fail, and reports all problems. It changes nothing.</summary>
internal sealed class Preflight(MigrationSite site, Survey survey)
{
    // From this group version on, the promotion is a log entry, which the leader's death cannot undo.
    private const int NeededGroupVersion = 14;

    // Applications notice if these differ.
    private static readonly string[] VisibleOptions = ["maxmemory", "maxmemory-policy", "notify-keyspace-events"];

    private readonly RaftInfo _source = site.Source.Info("all");
    private readonly RespReply _clients = site.Source.Call("CLIENT", "LIST");
    private bool _hasProblems;

    private RemoteServer Source => site.Source;

    private TargetCluster Cluster => site.Cluster;

    private UserCopy Users => site.Users;

    /// <summary>The fields of the connections of applications and Sentinels.</summary>
    private IEnumerable<Dictionary<string, string>> Clients => _clients.Text.Split('\n')
        .Select(line => InfoFields.Parts(line, ' '))
        .Where(client => client.GetValueOrDefault("name") != ReportedRole.ToolName)
        .Where(client => !client.GetValueOrDefault("flags", "").Contains('S', StringComparison.Ordinal));

    /// <exception cref="IOException">There are problems.</exception>
    public MigrationPlan Run()
    {
        site.Report($"{Source} is {SourceChecks.ProductOf(_source)}, with about "
            + $"{InfoText.HumanBytes(SourceChecks.DataBytes(_source))} of data");
        MigrationPlan plan = new(FindNodeLogin(), FindManualReason());
        bool cutsOver = plan is { NodeLogin: not null, ManualReason: null };
        CheckSource(cutsOver);
        new FeatureChecks(site, _source).Run();
        CheckCluster();
        CheckDatabases();
        CheckCapacity();
        ReportWhatIsLeftBehind();
        Users.ReportDifferences();
        if (cutsOver)
            CheckCutOver();

        if (_hasProblems)
            throw new IOException("the checks have not passed; nothing was changed");

        return plan;
    }

    private void Problem(string text)
    {
        _hasProblems = true;
        site.Report($"problem: {text}");
    }

    private void CheckSource(bool cutsOver)
    {
        string mode = _source.Field("redis_mode") + _source.Field("server_mode"); // Valkey has the second
        if (mode is "cluster" or "sentinel")
            Problem($"{Source} runs in {mode} mode, and --from must name a plain master");

        if (Cluster.Includes(Source.Address))
            Problem($"{Source} is a node of this cluster");

        // A managed service may refuse the question, and its cut-over is left to the operator anyway.
        Action<string> reportRefusal = cutsOver ? Problem : site.Warn;
        bool? isMonitored = site.HasUnnamedSentinels(Source.Call);
        if (isMonitored is null)
            reportRefusal($"{Source} refuses PUBSUB NUMSUB, so Sentinels may monitor it and undo the cut-over");
        else if (isMonitored.Value)
            Problem(Advice.NameSentinels);

        if (SourceChecks.IsNewerThanKnown(_source))
            site.Warn("that release is newer than this server knows. The copy stops at data that it cannot load");
    }

    private void CheckCluster()
    {
        RaftInfo leader = survey.Leader;
        long version = leader.Number("raft_group_version");
        if (version < NeededGroupVersion)
        {
            Problem($"the cluster has group version {version}, and needs {NeededGroupVersion}: "
                + "upgrade all nodes, and lift any limit of the version (docs/upgrades.md)");
        }

        if (Cluster.FindOutdatedNodes() is { } outdated)
            Problem(outdated);

        if (Cluster.CountGroups() > 1)
            Problem("the cluster has several groups. Migrate into one group, and add the others afterwards");

        if (survey.Stage == MigrationStage.Occupied && !site.Options.Replaces)
        {
            bool follows = leader.IsReplica && !Fence.IsOfAbortIn(leader);
            Problem((follows ? $"the cluster follows {leader.Master}" : "the cluster has other data")
                + $" (keys: {Survey.KeysOf(leader)}). With --replace, the copy deletes that data");
        }

        foreach (RaftMember member in leader.Members.Where(member => !member.Answers))
            site.Warn($"the node {member.Address} is down");

        if (Users.FindObstacle() is { } obstacle)
            Problem(obstacle);
    }

    /// <summary>A worker may wait in a database that has no keys.</summary>
    private void CheckDatabases()
    {
        long ours = InfoFields.ParseNumber(Cluster.Option("databases"));
        long last = Clients.Select(client => InfoFields.ParseNumber(client.GetValueOrDefault("db")))
            .Append(_source.LastDatabase).Max();
        long theirs = InfoFields.ParseNumber(Source.Option("databases"));
        if (last >= ours)
            Problem($"{Source} uses database {last}: raise the cluster's option databases");
        else if (theirs > ours)
            site.Warn($"{Source} has {theirs} databases, and the cluster only {ours}. Clients may select any of them");

        if (_clients.IsError)
            site.Warn($"{Source} refuses CLIENT LIST, so the databases of its clients could not be checked");
    }

    private void CheckCapacity()
    {
        // A copy that has begun is counted in the nodes' own figures, and the leader watches over it.
        if (survey.Stage == MigrationStage.Following)
        {
            CheckLimit(survey.Leader.Number("used_memory"));
            return;
        }

        long bytes = SourceChecks.DataBytes(_source);
        foreach (RemoteServer node in Cluster.FindNodes())
        {
            RaftInfo info = new(node.Require("INFO", "memory", "raft").Text);
            if (SourceChecks.FindMemoryShortage(info, bytes) is { } shortage)
                Problem($"{node} {shortage}");

            // The copy goes into the log and then into a snapshot, but is often smaller there than in memory.
            long free = info.Number("raft_disk_free_bytes");
            if (free > 0 && free < 2 * bytes)
                site.Warn($"{node} has only {InfoText.HumanBytes(free)} of free disk space");
        }

        CheckLimit(bytes);
    }

    private void CheckLimit(long bytes)
    {
        if (SourceChecks.FindLimitBelow(survey.Leader, bytes, _source) is { } limit)
            Problem(limit);
        else if (SourceChecks.FindEvictions(survey.Leader, bytes) is { } evictions)
            site.Warn(evictions);
    }

    private void ReportWhatIsLeftBehind()
    {
        if (_source.Number("number_of_cached_scripts") is > 0 and long scripts)
            site.Warn($"cached scripts are not copied ({scripts}). Clients must load them again after NOSCRIPT");

        foreach (string name in VisibleOptions)
        {
            string ours = Cluster.Option(name);
            if (Source.Option(name) is not { } theirs)
                site.Warn($"the option {name} could not be compared");
            else if (theirs != ours)
                site.Warn($"options are not copied: {name} is '{theirs}' there, and '{ours}' in the cluster");
        }
    }

    private ReplicaLogin? FindNodeLogin()
    {
        if (Source.Call("COMMAND", "INFO", "psync").Items is [{ Items: [] }])
            return null;

        ReplicaLogin? login = ReplicaLogin.FindForNodes(site);
        if (login is null)
        {
            Problem($"the nodes cannot log in at {Source} as replicas: set their masteruser and masterauth "
                + "to a user with +psync +replconf +ping");
        }

        return login;
    }

    private string? FindManualReason()
    {
        // Only a server that would run the command complains about this argument.
        RespReply failover = Source.Call("FAILOVER", "TIMEOUT", "0");
        if (!failover.Text.Contains("greater than 0", StringComparison.Ordinal))
            return $"{Source} does not allow FAILOVER";

        if (!SourceChecks.CanFollowCluster(_source))
            return "a Redis before 7.0 cannot be a replica of the cluster";

        if (Source.Option("masterauth") is null)
            return $"{Source} does not allow CONFIG";

        if (site.Sentinels is not null && site.SourceUsesTls != Cluster.UsesTls)
            return "only one side has TLS, so the Sentinels and their clients cannot connect to the cluster";

        bool lacksCertificate = Cluster.UsesTls && string.IsNullOrEmpty(Source.Option("tls-cert-file"));
        return lacksCertificate ? $"{Source} has no tls-cert-file, so it cannot be a replica of the cluster" : null;
    }

    private void CheckCutOver()
    {
        CheckServer(Source, "CLIENT LIST", "CLIENT KILL TYPE type", "CLIENT PAUSE time", "CLIENT UNPAUSE", "SCAN 0");
        if (site.Sentinels is { } sentinels)
        {
            CheckSentinels(sentinels);
            CheckOldReplicas();
            CheckClientLogins();
        }
    }

    private void CheckServer(RemoteServer server, params IEnumerable<string> requests)
    {
        string[] rewrite = site.Options.Rewrites ? ["CONFIG REWRITE"] : [];
        if (server.FindRefused(["CONFIG SET option value", "REPLICAOF host port", .. rewrite, .. requests]) is { } one)
            Problem($"{ReplicaLogin.OfTool(site)} may not send {one} to {server}");

        if (site.Options.Rewrites && server.Info("server").Field("config_file").Length == 0)
            Problem($"{server} runs without a configuration file, so CONFIG REWRITE fails. {Advice.NoRewrite}");
    }

    private void CheckSentinels(SentinelGroup sentinels)
    {
        foreach (WatchedServer peer in sentinels.Peers.Where(peer => !peer.IsUp))
            site.Warn($"the Sentinel {peer.Address} is down. It learns of the cut-over when it returns");

        foreach (SentinelView view in sentinels.Query(onFailure: Problem))
        {
            if (view.Sentinel.Call("SENTINEL", "CKQUORUM", sentinels.Name) is { IsError: true } refusal)
                Problem($"the Sentinel {view.Sentinel} answers: {refusal.Text}");

            if (view.IsFailingOver)
                Problem($"the Sentinel {view.Sentinel} is in a failover");
        }
    }

    private void CheckOldReplicas()
    {
        foreach (RemoteServer replica in survey.OldReplicas(site))
        {
            if (!survey.IsUp(replica))
            {
                site.Warn($"the old replica {replica.Address} is down. It must not return without replica-priority 0");
                continue;
            }

            try
            {
                CheckServer(replica);

                // Its login cannot simply be replaced, because it must work at the old master too.
                ReplicaLogin login = ReplicaLogin.Of(replica);
                if (!Users.Planned.AdmitsReplica(login))
                    Problem($"{replica} could not follow the nodes as {login}. {Advice.ForUser(login.EffectiveUser)}");
            }
            catch (IOException exception)
            {
                Problem(RemoteServer.Describe(exception));
            }
        }
    }

    /// <summary>The Sentinels and their clients will connect to the nodes with the logins that they use now.</summary>
    private void CheckClientLogins()
    {
        if (Users.AreOldUnknown)
            Problem($"{Source} refuses ACL LIST, so the logins of its clients and Sentinels cannot be checked");

        HashSet<string?> inUse = [.. Clients.Select(client => client.GetValueOrDefault("user"))];
        foreach (ListedUser user in Users.Old.All.Where(user => inUse.Contains(user.Name)))
        {
            if (!Users.Planned.AdmitsClientsOf(user))
                Problem($"clients of the user {user.Name} could not log in at a node. {Advice.ForUser(user.Name)}");
        }
    }
}
