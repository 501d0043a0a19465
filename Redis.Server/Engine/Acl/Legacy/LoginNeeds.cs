namespace Redis.Server.Engine.Acl;

/// <summary>
/// What a login needs from the replicated users, because the configuration of the client's node does not provide it.
/// Other nodes do not know that configuration, so log entries store these values. They share a byte with two flags of
/// UserPayload, so 1 and 2 are taken.
/// </summary>
[Flags]
internal enum LoginNeeds : byte
{
    None = 0,

    /// <summary>The node does not configure the password.</summary>
    StoredPassword = 4,

    /// <summary>The node's local user is missing or would refuse the login.</summary>
    StoredUser = 8,

    /// <summary>The node configures only other passwords, so the user must not inherit them.</summary>
    OverriddenPasswords = 16,
}
