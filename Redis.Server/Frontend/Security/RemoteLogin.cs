namespace Redis.Server.Frontend.Security;

/// <summary>
/// A client's login, as a node reports it when it forwards the client's requests to the leader. Nodes can have
/// different users, so the leader validates the login again.
/// </summary>
/// <param name="User">The user name.</param>
/// <param name="Password">The hash of the password that the client sent; empty if it sent none.</param>
/// <param name="Permissions">The user's permissions on the forwarding node (<see cref="AclText.Permissions"/>).</param>
internal sealed record RemoteLogin(string User, string Password, string Permissions)
{
    /// <summary>The error for a client that sent no password although the leader requires one.</summary>
    public static string NoPassword(string user) =>
        $"NOAUTH the leader asks for a password that the node you are connected to does not ask for: AUTH {user} PASSWORD";

    /// <summary>The error for a password that the forwarding node accepts and the leader does not.</summary>
    public static string OtherPassword(string user) =>
        $"NOAUTH the leader has another password for '{user}' than the node you are connected to: give the nodes the same";

    /// <summary>Whether both logins have a password, and the same user and permissions.</summary>
    public bool DiffersOnlyInPassword(RemoteLogin other) =>
        Password.Length > 0 && other.Password.Length > 0 && (User, Permissions) == (other.User, other.Permissions);

    /// <summary>Returns null if this node also accepts the client, or else the error reply.</summary>
    /// <param name="users">This node's users.</param>
    public string? Validate(UserDirectory users)
    {
        // Never trust a login that lacks a required password: the forwarding node may not yet have applied the entry
        // that set the password.
        if (users.Find(User) is not { } account || (!account.Rights.NeedsNoPassword && Password.Length == 0))
            return NoPassword(User);

        AclRights rights = account.Rights;
        if (!rights.Accepts(Password))
            return OtherPassword(User);
        if (rights.IsUnrestricted || HasSamePermissions(rights, users))
            return null;
        return $"NOPERM '{User}' has other rights on the leader than on the node you are connected to: "
            + "give the nodes the same users";
    }

    /// <summary>
    /// Whether the remote permissions equal the local ones. They are normalized with this node's command table first,
    /// because another release may serialize the same permissions differently.
    /// </summary>
    private bool HasSamePermissions(AclRights rights, UserDirectory users)
    {
        string own = AclText.Permissions(rights, users.Table);
        if (own == Permissions)
            return true;

        try
        {
            return AclText.Permissions(users.Rules.Parse(Permissions), users.Table) == own;
        }
        catch (FormatException)
        {
            return false; // the other node has a command that this one does not know
        }
    }
}
