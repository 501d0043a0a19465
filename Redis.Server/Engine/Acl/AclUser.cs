namespace Redis.Server.Engine.Acl;

/// <summary>
/// An ACL user, shared by all connections authenticated as it. A change of its rights applies from each connection's
/// next command.
/// </summary>
internal sealed class AclUser(string name, AclRights rights)
{
    public const string DefaultName = "default";

    private volatile AclRights _rights = rights;
    private volatile bool _isDeleted;

    public string Name { get; } = name;

    public AclRights Rights
    {
        get => _rights;
        set => _rights = value;
    }

    /// <summary>Whether the user was deleted. Recreating the name creates a new object. Thread-safe.</summary>
    public bool IsDeleted
    {
        get => _isDeleted;
        set => _isDeleted = value;
    }

    /// <summary>This node's log index when the user was created or last gained a right. Thread-safe.</summary>
    public long WidenedAt { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    public override string ToString() => Name;
}
