namespace Redis.Server.Frontend.Security;

internal enum LoginState
{
    /// <summary>The client has no login, or has lost it.</summary>
    LoggedOut,

    /// <summary>The default user needed no password when the client connected.</summary>
    Admitted,

    /// <summary>The users that accepted the password may have been stale.</summary>
    Unconfirmed,

    Confirmed,
}

/// <summary>The user and credentials with which a client authenticated.</summary>
/// <param name="User">The authenticated user.</param>
/// <param name="Password">The hash of the password that the client sent; empty if it sent none.</param>
/// <param name="Commands">The command table that the user's permissions refer to.</param>
internal sealed record ClientLogin(AclUser User, string Password, CommandTable Commands)
{
    private volatile LoginState _state;
    private bool _awaitsBarrier;

    /// <summary>Thread-safe.</summary>
    public LoginState State { get => _state; init => _state = value; }

    public bool IsUnconfirmed => State == LoginState.Unconfirmed;

    /// <summary>When the client was admitted without a password, by the leader's clock; 0 if it was not.</summary>
    public long AdmittedAt { get; init; }

    /// <summary>What this node's configuration did not provide at the time of the login.</summary>
    public LoginNeeds Needs { get; init; }

    /// <summary>Whether this node's configuration had the credentials at the time of the login.</summary>
    public bool IsConfigured { get; init; }

    public bool IsStillValid => User.Rights.Accepts(Password);

    public void Confirm() => Interlocked.CompareExchange(ref _state, LoginState.Confirmed, LoginState.Unconfirmed);

    public void LogOut() => _state = LoginState.LoggedOut;

    /// <summary>False if a barrier that will decide this login has already begun. Thread-safe.</summary>
    public bool TryAwaitBarrier() => !Interlocked.Exchange(ref _awaitsBarrier, true);

    public void OnBarrierFailed() => Volatile.Write(ref _awaitsBarrier, false);

    /// <summary>
    /// Describes the login for the node to which the client's requests are forwarded. A client stays logged in when its
    /// password changes, so such a login is described by a present password.
    /// </summary>
    public RemoteLogin Describe()
    {
        AclRights rights = User.Rights;
        bool hasOutlivedPassword = !IsUnconfirmed && Password.Length > 0 && !rights.Accepts(Password);
        string password = hasOutlivedPassword ? rights.Passwords.LastOrDefault(Password) : Password;
        return new RemoteLogin(User.Name, password, AclText.Permissions(rights, Commands));
    }
}
