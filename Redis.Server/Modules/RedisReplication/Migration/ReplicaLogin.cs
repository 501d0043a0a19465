namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The options masteruser and masterauth, with which a server logs in at its master.</summary>
internal sealed record ReplicaLogin(string User, string Password)
{
    public static ReplicaLogin None { get; } = new("", "");

    /// <summary>Without a password no AUTH is sent, whatever masteruser says.</summary>
    public string EffectiveUser => User.Length > 0 && Password.Length > 0 ? User : UserDirectory.DefaultName;

    public static ReplicaLogin Of(RemoteServer server) =>
        new(server.Option("masteruser") ?? "", server.Option("masterauth") ?? "");

    public static ReplicaLogin Of(TargetCluster cluster) =>
        new(cluster.Option("masteruser"), cluster.Option("masterauth"));

    public static ReplicaLogin OfTool(MigrationSite site) => new(site.Source.Access.User, site.Source.Access.Password);

    /// <summary>Prefers the login that the nodes are configured with, and uses the tool's only if it must.</summary>
    public static ReplicaLogin? FindForNodes(MigrationSite site) => new[] { Of(site.Cluster), None, OfTool(site) }
        .Distinct().FirstOrDefault(login => site.Source.RefusalOf(login) is null
            && site.Users.Old.FindDenied(login.EffectiveUser, "PSYNC ? -1", "REPLCONF ACK 0") is null);

    public void GiveTo(RemoteServer server) =>
        server.Require("CONFIG", "SET", "masteruser", User, "masterauth", Password);

    public override string ToString() => $"the user {EffectiveUser}";
}
