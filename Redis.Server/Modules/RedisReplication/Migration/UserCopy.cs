namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Compares the users of both sides, and copies those that the cluster lacks. It changes no other.</summary>
internal sealed class UserCopy(MigrationSite site)
{
    public const string ReplicaUser = "migrate-replica";

    public bool AreOldUnknown => OldLines.IsError;

    /// <summary>The old master's users; empty if it does not list them.</summary>
    public UserList Old => field ??= Parse(OldLines);

    /// <summary>The cluster's users as they will be after the copy.</summary>
    public UserList Planned => field ??= QueryCluster().CompletedBy(Old);

    /// <summary>With an aclfile, ACL SETUSER changes only one node.</summary>
    private bool AreInFiles => site.Cluster.Option("aclfile").Length > 0;

    private RespReply OldLines => field ??= site.Source.Call("ACL", "LIST");

    /// <summary>The nodes, or the cluster, that have a list of users of their own.</summary>
    private IEnumerable<RemoteServer.Caller> Holders => AreInFiles
        ? site.Cluster.FindNodes().Select(node => new RemoteServer.Caller(node.Require)) : [site.Cluster.Require];

    /// <summary>Why the users cannot be copied now, or null. Every node has the default user.</summary>
    public string? FindObstacle() => Old.All.Count > 1 ? FindMissingHolder() : null;

    public void ReportDifferences()
    {
        if (AreOldUnknown)
            site.Warn($"{site.Source} does not list its users, so none is copied");

        foreach (ListedUser user in QueryCluster().Lacking(Old))
        {
            if (user.Rights is null)
                site.Warn($"the user {user.Name} cannot be copied: {user.Fault}");
            else if (site.Options.IsDryRun)
                site.Report($"the user {user.Name} would be copied");
        }

        foreach (ListedUser user in Old.All)
        {
            if (string.Join(" and ", Planned.DifferencesFrom(user)) is { Length: > 0 } differences)
                site.Warn($"the cluster keeps its own user {user.Name}, which differs in {differences}");
        }
    }

    public void Run()
    {
        if (FindObstacle() is { } obstacle)
            throw new IOException(obstacle);

        SortedSet<string> copied = new(StringComparer.Ordinal);
        foreach (RemoteServer.Caller holder in Holders)
        {
            foreach (ListedUser user in Parse(holder("ACL", "LIST")).Lacking(Old).Where(one => one.Rights is not null))
            {
                Change(holder, ["ACL", "SETUSER", user.Name, "reset", .. user.Rules]);
                copied.Add(user.Name);
            }
        }

        site.Report($"users copied: {string.Join(", ", copied.DefaultIfEmpty("none"))}");
    }

    /// <summary>Creates a user that may only replicate, with a new random password.</summary>
    public ReplicaLogin CreateReplicaUser()
    {
        ReplicaLogin login = new(ReplicaUser, Convert.ToHexStringLower(Platform.RandomBytes(32)));
        string hash = AclPassword.Hash(ByteText.Encode(login.Password));
        foreach (RemoteServer.Caller holder in Holders)
            Change(holder, "ACL", "SETUSER", login.User, "reset", "on", $"#{hash}", "+psync", "+replconf", "+ping");

        return login;
    }

    public void ReportWhatSourceLacks()
    {
        IEnumerable<string> names = Old.Lacking(QueryCluster()).Select(user => user.Name)
            .Except([ReplicaUser, site.Cluster.Option("raft.cluster-user")]);
        if (string.Join(", ", names) is { Length: > 0 } lacking)
            site.Warn($"users and passwords are not copied back, and {site.Source} lacks the users {lacking}");
    }

    public void RemoveReplicaUser()
    {
        foreach (RemoteServer.Caller holder in Holders)
        {
            if (Parse(holder("ACL", "LIST")).Find(ReplicaUser) is null)
                continue;

            Change(holder, "ACL", "DELUSER", ReplicaUser);
            site.Report($"the user {ReplicaUser} is deleted. Remove its masteruser and masterauth from any old file");
        }

        if (FindMissingHolder() is { } missing)
            site.Warn($"{missing}. If that has the user {ReplicaUser}, remove it by hand");
    }

    /// <summary>Removes the logins that the tool has added, with which either side could follow the other.</summary>
    public void RemoveLogins()
    {
        RemoveReplicaUser();
        foreach (RemoteServer node in site.Cluster.FindNodes())
        {
            ReplicaLogin login = ReplicaLogin.Of(node);
            if (login.Password.Length == 0)
                continue;

            bool isOfTool = login == ReplicaLogin.OfTool(site);
            if (isOfTool)
                ReplicaLogin.None.GiveTo(node);

            site.Report(isOfTool ? $"{node} has lost its masterauth. If CONFIG REWRITE has saved it, remove it there"
                : $"{node} keeps its masteruser and masterauth. Remove them by hand if it needs them no more");
        }
    }

    public UserList QueryCluster() => Parse(site.Cluster.Require("ACL", "LIST"));

    private string? FindMissingHolder() =>
        AreInFiles && site.Cluster.Refresh().Members.FirstOrDefault(member => !member.Answers) is { } down
            ? $"the node {down.Address} is down, and has its users in an aclfile of its own" : null;

    private UserList Parse(RespReply list) => UserList.Parse(list.Items.Select(line => line.Text), site.Commands);

    private void Change(RemoteServer.Caller holder, params IReadOnlyList<string> request)
    {
        holder(request);
        if (AreInFiles)
            holder("ACL", "SAVE");
    }
}
