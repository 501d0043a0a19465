namespace Redis.Server.Engine;

/// <summary>
/// Checks a request's ACL permissions again when it is applied, if the replicated users have changed since the
/// receiving node checked them. Without this, a node that has not applied an acknowledged revocation yet would let the
/// user go on reading and writing. The check uses only replicated state, so all nodes agree. Apply thread only.
/// </summary>
internal sealed class OrderedRights(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private string? _user;
    private AclRights? _rights;
    private bool _isLockedOut;

    /// <summary>Whether the next request has to pass <see cref="Allows"/>.</summary>
    public bool NeedsCheck => _user is not null;

    /// <summary>
    /// Clears the previous request's user, so that nothing is checked unless <see cref="Prepare"/> is called.
    /// </summary>
    public void Reset() => _user = null;

    /// <summary>Notes the user of the next request. Scripts and SORT run with that user's current rights.</summary>
    public void Prepare(in RequestUser user)
    {
        _isLockedOut = context.Users.LocksOut(user.AdmittedAt);
        if (user.Revision == context.Users.Revision && !_isLockedOut)
            return;

        string name = AclText.Decode(user.Name);
        if (!context.Users.TryFind(name, out _rights) && (!user.IsShared || name == AclUser.DefaultName))
            return; // a user of the node's own configuration, which no entry has changed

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
        if (context.Table.Lookup(args) is not { } command || RefusalCommand.Rows.Contains(command))
            return null;

        Command called = command.Form?.ClientCommand ?? command;
        AclDenial denial = _rights!.Check(called, args, context.Version);
        if (!denial.IsDenied)
        {
            return OnceCommand.WrapsCommand(command, args)
                ? RefusalOf(OnceCommand.Unwrap(command, args), isTransaction, observer) : null;
        }

        observer?.OnDenied(
            denial.Reason, isTransaction ? AclContext.Multi : AclContext.TopLevel, denial.Object(called, args));
        return denial.Reply(_user!, called);
    }
}
