namespace Redis.Server.Frontend.Security;

/// <summary>The user and credentials with which a client authenticated.</summary>
/// <param name="User">The authenticated user.</param>
/// <param name="Password">The hash of the password that the client sent; empty if it sent none.</param>
/// <param name="Commands">The command table that the user's permissions refer to.</param>
internal sealed record ClientLogin(AclUser User, string Password, CommandTable Commands)
{
    public bool IsStillValid =>
        User.Rights is { IsEnabled: true } rights && (rights.NeedsNoPassword || rights.Passwords.Contains(Password));

    /// <summary>Describes the login for the node to which the client's requests are forwarded.</summary>
    public RemoteLogin Describe() => new(User.Name, Password, AclText.Permissions(User.Rights, Commands));
}
