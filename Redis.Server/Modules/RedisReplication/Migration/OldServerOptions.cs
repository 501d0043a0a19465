namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Changes options of the old servers, and remembers their values until the run ends.</summary>
internal sealed class OldServerOptions(MigrationSite site, UserCopy users)
{
    private readonly List<(RemoteServer Server, string Option, string Before)> _changes = [];

    public bool HasChanges => _changes.Count > 0;

    /// <summary>Keeps the Sentinels from promoting a server.</summary>
    public void Disqualify(RemoteServer server) => Change(server, "replica-priority", "0");

    /// <summary>Lets the old master follow the cluster. It keeps its own login if the cluster accepts that.</summary>
    public void PrepareSource()
    {
        if (!users.QueryCluster().AdmitsReplica(ReplicaLogin.Of(site.Source)))
        {
            ReplicaLogin login = users.CreateReplicaUser();
            Change(site.Source, "masteruser", login.User);
            Change(site.Source, "masterauth", login.Password);
            site.Report($"{site.Source} logs in at the cluster as the new user {login.User}");
        }

        Change(site.Source, "tls-replication", site.Cluster.UsesTls ? "yes" : "no");

        // A writable replica would acknowledge writes that never reach the cluster.
        Change(site.Source, "replica-read-only", "yes");
    }

    public void Undo()
    {
        foreach ((RemoteServer server, string option, string before) in Enumerable.Reverse(_changes))
            server.SetOption(option, before);

        foreach (RemoteServer server in _changes.Select(change => change.Server).Distinct())
            site.Rewrite(server);
    }

    private void Change(RemoteServer server, string option, string value)
    {
        // A Redis that was built without TLS lacks those options.
        if (server.Option(option) is not { } before || before == value)
            return;

        _changes.Add((server, option, before));
        server.SetOption(option, value);
    }
}
