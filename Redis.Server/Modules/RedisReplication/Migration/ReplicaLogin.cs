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

    public override string ToString() => $"the user {EffectiveUser}";
}
