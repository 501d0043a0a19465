namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Compares the users of both sides, and copies those that the cluster lacks. It changes no other.</summary>
internal sealed class UserCopy(MigrationSite site, CommandTable commands)
{
    private readonly RespReply _oldLines = site.Source.Call("ACL", "LIST");

    /// <summary>Sends a request to a node or a cluster that has a list of users of its own.</summary>
    private delegate RespReply Holder(params IReadOnlyList<string> words);

    /// <summary>The old master's users; empty if it does not list them.</summary>
    public UserList Old => field ??= Parse(_oldLines);

    /// <summary>The cluster's users as they will be after the copy.</summary>
    public UserList Planned => field ??= QueryCluster().CompletedBy(Old);

    /// <summary>With an aclfile, ACL SETUSER changes only one node.</summary>
    private bool AreInFiles => site.Cluster.Option("aclfile").Length > 0;

    private IEnumerable<Holder> Holders =>
        AreInFiles ? site.Cluster.FindNodes().Select(node => new Holder(node.Require)) : [site.Cluster.Require];

    public void ReportDifferences()
    {
        if (_oldLines.IsError)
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
        SortedSet<string> copied = new(StringComparer.Ordinal);
        foreach (Holder holder in Holders)
        {
            foreach (ListedUser user in Parse(holder("ACL", "LIST")).Lacking(Old).Where(one => one.Rights is not null))
            {
                Set(holder, user.Name, user.Rules);
                copied.Add(user.Name);
            }
        }

        site.Report($"users copied: {string.Join(", ", copied.DefaultIfEmpty("none"))}");
    }

    /// <summary>Creates a user that may only replicate, with a new random password.</summary>
    public ReplicaLogin CreateReplicaUser()
    {
        ReplicaLogin login = new("migrate-replica", Convert.ToHexStringLower(Platform.RandomBytes(32)));
        string hash = AclPassword.Hash(ByteText.Encode(login.Password));
        foreach (Holder holder in Holders)
            Set(holder, login.User, ["on", $"#{hash}", "+psync", "+replconf", "+ping"]);

        return login;
    }

    public UserList QueryCluster() => Parse(site.Cluster.Require("ACL", "LIST"));

    private UserList Parse(RespReply list) => UserList.Parse(list.Items.Select(line => line.Text), commands);

    private void Set(Holder holder, string name, IReadOnlyList<string> rules)
    {
        holder(["ACL", "SETUSER", name, "reset", .. rules]);
        if (AreInFiles)
            holder("ACL", "SAVE");
    }
}
