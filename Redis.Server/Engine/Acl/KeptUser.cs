namespace Redis.Server.Engine.Acl;

/// <summary>What a restore leaves of a user that commands have changed since the backup.</summary>
internal enum KeptPart
{
    /// <summary>Only what a node's configuration says, into which CONFIG REWRITE may have written the change.</summary>
    Line,

    Passwords,
    Rules,
    Deletion,

    /// <summary>The whole default user, because the nodes could not log in as the backup's.</summary>
    LoginOfNodes,
}

/// <param name="Name">The user's name.</param>
/// <param name="Part">What stays.</param>
/// <param name="Saved">The rights in the backup; null if the user was only configured then.</param>
internal sealed record KeptUser(string Name, KeptPart Part, AclRights? Saved);
