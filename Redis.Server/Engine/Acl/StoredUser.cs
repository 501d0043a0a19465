namespace Redis.Server.Engine.Acl;

/// <summary>A user as the group stores it.</summary>
/// <param name="Rights">Null for a tombstone.</param>
/// <param name="HidesLocal">Whether some node's configuration might have a user of the same name.</param>
/// <param name="InheritsPasswords">Whether no command has changed its passwords.</param>
internal sealed record StoredUser(AclRights? Rights, bool HidesLocal, bool InheritsPasswords = false)
{
    /// <summary>
    /// Whether no command has changed it at all. Such a user belongs to its group's files, so neither a restore nor
    /// another shard group replaces it.
    /// </summary>
    public bool IsFromFiles { get; init; }

    public bool IsTombstone => Rights is null;
}
