namespace Redis.Server.Frontend.Security;

internal enum LoginUse : byte
{
    /// <summary>A request that has just arrived.</summary>
    Request,

    /// <summary>A subscription or another local command, once it has reached its position in the log.</summary>
    Subscription,

    /// <summary>A message, an invalidation or a line of MONITOR.</summary>
    Push,
}

internal enum LoginVerdict : byte
{
    Allowed,

    /// <summary>The request reaches data only after a barrier, or with its password in its header.</summary>
    NeedsCheck,

    Refused,
}

/// <summary>One connection's logins, and what they allow. Thread-safe, but only one thread logs in at a time.</summary>
/// <remarks>
/// A node that lags may accept a revoked password, or admit a client without one. Neither reaches data:
/// <code>
/// state        a request                          a subscription    a push
/// LoggedOut    needs an open default user         the same          as before it was logged out
/// Admitted     its header has the time            not locked out    not locked out
/// Unconfirmed  its header has the password, or    not revoked       the entry that revokes the password ends
///              it waits for a barrier                               the connection (IsEndedBy)
/// Confirmed    allowed                            allowed           allowed
/// </code>
/// ApplyTimeAclCheck judges the headers, and LoginGuard arranges the waits. Only a barrier that began after a login
/// confirms it. As in Redis, a confirmed login outlives its password, but not its user.
/// <para>
/// If no barrier can pass, an unconfirmed login is served the stale reads that are enabled, and those commands about
/// its node that LoginProofs allows. Credentials that match only the nodes' options count as confirmed here.
/// </para>
/// </remarks>
internal sealed class ConnectionLogins(UserDirectory users)
{
    // The login that the last batch began with, and where its request ends in the client's input.
    private ClientLogin? _seen;
    private long _seenEnd;

    public ClientLogin Current { get; private set; } = users.Anonymous;

    /// <summary>
    /// MONITOR, tracking and subscriptions outlast a login. These are the logins under which they may have begun, and
    /// which may yet prove invalid. There is at most one for each user. The array is replaced, never changed.
    /// </summary>
    public ClientLogin[] Earlier { get; private set; } = [];

    /// <summary>Permits the nodes' own commands, if the client gave raft.cluster-password; otherwise null.</summary>
    public AclUser? PeerUser { get; private set; }

    /// <summary>Whether a change of its user ends the connection. It then gets no further push.</summary>
    public bool IsSilenced { get; private set; }

    public bool IsLoggedIn => Current.State != LoginState.LoggedOut;

    /// <summary>Whether the login may be revoked, and allows more than a client without one could do.</summary>
    public bool IsInDoubt => Current.IsUnconfirmed && !(Current.User == users.Default && users.AllowsAnonymous);

    /// <summary>The time for a request's header. Any lock-out refuses a client that is not logged in.</summary>
    public long AdmissionTime => IsLoggedIn ? Current.AdmittedAt : long.MaxValue;

    private IEnumerable<ClientLogin> All => Earlier.Append(Current);

    public LoginVerdict VerdictFor(LoginUse use)
    {
        ClientLogin login = Current;
        bool isLoggedOut = login.State == LoginState.LoggedOut && !users.AllowsAnonymous;
        bool isRefused = use switch
        {
            LoginUse.Request => isLoggedOut, // the pipeline closes the connection of a deleted user
            LoginUse.Subscription =>
                isLoggedOut || IsSilenced || login.User.IsDeleted || IsLockedOut(login) || IsRevoked(login),

            // A push does not check the password, because ClientEvents ends an observer in the entry that revokes it.
            _ => IsSilenced || login.User.IsDeleted || IsLockedOut(login) || HasEarlierLockOut(),
        };
        return isRefused ? LoginVerdict.Refused
            : use == LoginUse.Request && login.IsUnconfirmed ? LoginVerdict.NeedsCheck
            : LoginVerdict.Allowed;
    }

    public bool Refuses(LoginUse use) => VerdictFor(use) == LoginVerdict.Refused;

    /// <summary>
    /// Whether the client may have got past requirepass only because a snapshot or an old entry says "nopass", while a
    /// later entry sets a password again. Administrative commands show secrets, and are not checked in the log.
    /// </summary>
    public bool MayEvadeRequirePass(bool hasNodeCaughtUp)
    {
        ClientLogin login = Current;
        bool isDoubtful = (login.IsUnconfirmed && !login.IsStillValid)
            || (!hasNodeCaughtUp && login.User.Rights.NeedsNoPassword);
        return isDoubtful && login.User == users.Default && PeerUser is null
            && users.HasReplicatedPasswords(login.User.Name)
            && users.RequirePassHash is { } hash && hash != login.Password;
    }

    /// <summary>
    /// Whether the change of a user that is being applied ends the connection at once, because the very next entry may
    /// cause a push. Other unconfirmed logins are left to their barrier, because a later entry may make them valid.
    /// If the change has made a configured password apply, protectedSince is its time. The log does not have that
    /// password, so nothing else would end the clients that came without it while the node lagged.
    /// </summary>
    public bool IsEndedBy(AclUser user, bool isObserver, long? protectedSince)
    {
        if (Earlier.Any(one => one.User == user && (user.IsDeleted ? one.IsUnconfirmed : IsRevoked(one))))
            return true;
        if (isObserver && Current.User == user && !user.IsDeleted && IsRevoked(Current))
            return true;

        return protectedSince is { } since && IsLoggedIn && PeerUser is null
            && All.Any(one => one.User == user && !one.IsStillValid && (one.IsUnconfirmed || one.AdmittedAt > since));
    }

    /// <summary>Begins or resets the connection. <paramref name="time"/> is by the leader's clock.</summary>
    public void Admit(long time)
    {
        Earlier = [];
        PeerUser = null;
        Current = !users.AllowsAnonymous ? users.Anonymous : users.Anonymous with
        {
            State = LoginState.Admitted,
            AdmittedAt = users.UsesFile ? 0 : time, // even a cluster that the node joins later may lock it out
            IsConfigured = users.FindLocal(UserDirectory.DefaultName)!.NeedsNoPassword,
        };
    }

    /// <summary>Records accepted credentials. They may match an ACL user, the nodes' options, or both.</summary>
    public void LogIn(AclUser user, AclUser? peerUser, string hash, bool isObserver)
    {
        Earlier = isObserver
            ? [.. All.Where(one => one.User != user && (one.IsUnconfirmed || one.AdmittedAt > 0))] : [];
        Current = new ClientLogin(user, hash, users.Table)
        {
            State = user == peerUser || users.UsesFile ? LoginState.Confirmed : LoginState.Unconfirmed,
            Needs = users.NeedsOf(user.Name, hash),
            IsConfigured = peerUser is not null || users.IsConfigured(user.Name, hash),
        };
        PeerUser = peerUser;
    }

    /// <summary>A login ends its batch, so it is first seen here. Returns false if it has proved revoked.</summary>
    /// <param name="bytesParsed">Where the batch begins in the client's input.</param>
    /// <param name="passedBytes">How much input had arrived when the last barrier that has passed began.</param>
    public bool TryBeginBatch(long bytesParsed, long passedBytes)
    {
        UpgradePeerToAclUser();
        ClientLogin login = Current;
        bool isNew = !ReferenceEquals(login, _seen);
        _seen = login;
        if (isNew)
            _seenEnd = bytesParsed;

        if (!login.IsUnconfirmed || passedBytes < _seenEnd)
            return true;
        if (!isNew)
            return TryConfirm(login);

        login.Confirm(); // the barrier preceded AUTH, so the present users have accepted the password
        return true;
    }

    /// <summary>
    /// Requires that a barrier has passed which began after the login was sent. Returns false if the connection
    /// depends on a revoked login.
    /// </summary>
    public bool TryConfirm(ClientLogin login)
    {
        if (IsRevoked(login))
            return !All.Any(one => ReferenceEquals(one, login));

        login.Confirm();
        return true;
    }

    public void LogOutIfLockedOut()
    {
        if (IsLockedOut(Current))
            Current.LogOut();
    }

    public void Silence() => IsSilenced = true;

    public void LogOut() => Current = users.Anonymous;

    /// <summary>Whether the client got in only because this node had not applied the first password.</summary>
    private bool IsLockedOut(ClientLogin login) => users.Replicated.LocksOut(login.AdmittedAt);

    private bool HasEarlierLockOut() => Earlier.Length > 0 && Array.Exists(Earlier, IsLockedOut);

    /// <summary>Whether the log, as far as it is applied, invalidates an unconfirmed login.</summary>
    private bool IsRevoked(ClientLogin login)
    {
        string name = login.User.Name;
        if (!login.IsUnconfirmed)
            return false;
        if (users.IsGoverned)
            return login.User.IsDeleted || !login.IsStillValid;
        if (users.IsReplicated(name) && users.ConfiguredPasswordsOf(name).Count == 0)
            return !login.IsStillValid;

        return users.Replicated.Rejects(name, login.Password, login.Needs);
    }

    /// <summary>Credentials that matched only the options may match an ACL user that was applied late.</summary>
    private void UpgradePeerToAclUser()
    {
        if (Current.User != PeerUser || users.Find(PeerUser.Name) is not { Rights.IsEnabled: true } user)
            return;

        if (user.Rights.Passwords.Contains(Current.Password))
            LogIn(user, PeerUser, Current.Password, isObserver: true);
    }
}
