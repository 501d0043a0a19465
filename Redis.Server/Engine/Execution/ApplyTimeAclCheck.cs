namespace Redis.Server.Engine;

/// <summary>
/// Checks a request's ACL permissions again when it is applied, if the replicated ACL users have changed since the
/// receiving node checked the request. Suppose a user's rights were revoked, but the receiving node has not applied the
/// change yet. Without the second check, the user could go on reading and writing through that node. The check uses
/// only replicated state, so all nodes agree. Apply thread only.
/// </summary>
internal sealed class ApplyTimeAclCheck(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    // The user to check; null if no check is needed. If _user is set and _rights is null, the user was deleted.
    private string? _user;
    private AclRights? _rights;

    // Whether the request must be refused: its client gave no password, and was admitted by a node that had not yet
    // learned that a password is required.
    private bool _isLockedOut;

    /// <summary>Whether the next request has to pass <see cref="Allows"/>.</summary>
    public bool NeedsCheck => _user is not null;

    /// <summary>
    /// Clears the previous request's user, so that nothing is checked unless <see cref="Prepare"/> is called.
    /// </summary>
    public void Reset() => _user = null;

    /// <summary>
    /// Decides whether the next request needs a second check. If so, this method also puts the user's current rights
    /// into the context, because scripts and SORT check permissions while they run.
    /// </summary>
    public void Prepare(in RequestUser user)
    {
        _isLockedOut = context.Users.LocksOut(user.AdmittedAt);
        if (user.Revision == context.Users.Revision && !_isLockedOut)
            return;

        string name = AclText.Decode(user.Name);
        // IsShared means that the user was in the replicated state when the request was first checked.
        if (!context.Users.TryFind(name, out _rights) && (!user.IsShared || name == AclUser.DefaultName))
            return; // the user exists only in one node's configuration, so no entry can have changed its rights

        _user = name;
        if (_rights is not null)
            context.Caller = _rights.IsUnrestricted ? null : new Caller(name, _rights, context);
    }

    /// <summary>
    /// Whether the request may run. If not, writes the error reply. A transaction is rejected as a whole.
    /// </summary>
    /// <param name="request">A command or a transaction.</param>
    /// <param name="observer">Records a denial in the ACL log; null if the client is connected to another node.</param>
    public bool Allows(ReadOnlySpan<byte> request, IDenialObserver? observer)
    {
        bool isTransaction = request[0] == EntryPayload.Transaction;
        ReadOnlySpan<byte> frames = isTransaction ? request[TransactionPayload.Read(request).FramesAt..] : request;
        string? refusal = _isLockedOut ? "NOAUTH Authentication required."
            : _rights is null ? $"NOPERM User {_user} has been deleted" : null;
        while (refusal is null && !frames.IsEmpty && _parser.Parse(frames, out int length) == ParseStatus.Complete)
        {
            refusal = RefusalOf(_parser.Args(frames[..length]), isTransaction, observer);
            frames = frames[length..];
        }

        if (refusal is not null)
        {
            context.Reply.Error(
                AclText.Bytes(isTransaction ? $"EXECABORT Transaction discarded because of: {refusal}" : refusal));
        }

        return refusal is null;
    }

    private string? RefusalOf(CommandArgs args, bool isTransaction, IDenialObserver? observer)
    {
        // RefusalCommand only replies with an error, so it needs no permission.
        if (context.Table.Lookup(args) is not { } command || RefusalCommand.Rows.Contains(command))
            return null;

        // An internal log command is checked as the client command that it replaces.
        Command called = command.Form?.ClientCommand ?? command;
        AclDenial denial = _rights!.Check(called, args, context.Version);
        if (!denial.IsDenied)
        {
            // RAFT.ONCE (an idempotent request) wraps another command, which must be allowed too.
            return OnceCommand.WrapsCommand(command, args)
                ? RefusalOf(OnceCommand.Unwrap(command, args), isTransaction, observer) : null;
        }

        observer?.OnDenied(
            denial.Reason, isTransaction ? AclContext.Multi : AclContext.TopLevel, denial.Object(called, args));
        return denial.Reply(_user!, called);
    }
}
