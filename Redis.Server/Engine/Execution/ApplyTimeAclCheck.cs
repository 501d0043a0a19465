using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Checks a request's ACL permissions again when it is applied, if the replicated ACL users have changed since the
/// receiving node checked the request. Otherwise a user whose rights were revoked could go on working through a lagging
/// node. The check uses only replicated state, so all nodes agree. Apply thread only.
/// </summary>
internal sealed class ApplyTimeAclCheck(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly ReplicatedUsers _users = ReplicatedUsers.Of(context);

    /// <summary>
    /// Decides whether the next request needs a second check. If so, this method also puts the user's current rights
    /// into <paramref name="caller"/>, because scripts and SORT check permissions while they run.
    /// </summary>
    public UserToCheck? Prepare(in RequestUser user, ref ICaller? caller)
    {
        bool hasRevokedLogin = HasRevokedLogin(user);
        bool isLockedOut = _users.LocksOut(user.AdmittedAt) || hasRevokedLogin;
        if (user.Revision == _users.Revision && !isLockedOut)
            return null;

        string name = AclText.Decode(user.Name);
        bool isReplicated = _users.TryFind(name, out AclRights? rights);

        // IsShared means that the user was in the replicated state when the request was first checked. If such a user
        // is missing now, it was deleted, which cannot happen to the default user.
        bool mayBeDeleted = user.IsShared && name != AclUser.DefaultName;
        if (!isReplicated && !mayBeDeleted && !hasRevokedLogin)
            return null; // the user exists only in one node's configuration, so no entry can have changed its rights

        if (rights is not null)
        {
            CommandNames? names = caller?.Names;
            caller = rights.IsUnrestricted && names is null
                ? null : new Caller(name, rights, context) { Names = names };
        }

        return new UserToCheck(name, rights, isLockedOut);
    }

    /// <summary>
    /// Whether the request may run. If not, writes the error reply. A transaction is rejected as a whole.
    /// </summary>
    public bool Allows(ReadOnlySpan<byte> request, UserToCheck user)
    {
        bool isTransaction = request[0] == EntryPayload.Transaction;
        ReadOnlySpan<byte> frames = isTransaction ? request[TransactionPayload.Read(request).FramesAt..] : request;
        string? refusal = null;
        if (user.IsLockedOut)
            refusal = "NOAUTH Authentication required.";
        else if (user.Rights is null)
            refusal = $"NOPERM User {user.Name} has been deleted";
        while (refusal is null && !frames.IsEmpty && _parser.Parse(frames, out int length) == ParseStatus.Complete)
        {
            refusal = RefusalOf(_parser.Args(frames[..length]), isTransaction, user);
            frames = frames[length..];
        }

        if (refusal is not null)
        {
            context.Reply.Error(
                AclText.Bytes(isTransaction ? ProxyProtocol.ExecRefused + refusal : refusal));
        }

        return refusal is null;
    }

    private bool HasRevokedLogin(in RequestUser user) => !user.UnconfirmedPassword.IsEmpty
        && _users.Rejects(AclText.Decode(user.Name), AclText.Decode(user.UnconfirmedPassword), user.Needs);

    private string? RefusalOf(CommandArgs args, bool isTransaction, UserToCheck user)
    {
        // RefusalCommand only replies with an error, so it needs no permission.
        if (context.Table.Lookup(args) is not { } command || RefusalCommand.Rows.Contains(command))
            return null;

        // A fence names a key only to reach that key's shard group.
        if (FenceCommands.Includes(command))
            return null;

        Command called = command.Called;
        AclDenial denial = user.Rights!.Check(called, args, context.Version);
        if (!denial.IsDenied)
        {
            // RAFT.ONCE wraps another command, which must be allowed too.
            return OnceCommand.WrapsCommand(command, args)
                ? RefusalOf(OnceCommand.Unwrap(command, args), isTransaction, user) : null;
        }

        context.Observers.OnDenied(
            denial.Reason, isTransaction ? AclContext.Multi : AclContext.TopLevel, denial.Object(called, args));
        return denial.Reply(user.Name, called);
    }
}

/// <summary>A user whose request has to pass <see cref="ApplyTimeAclCheck.Allows"/>.</summary>
/// <param name="Name">The user name.</param>
/// <param name="Rights">Null if the user was deleted.</param>
/// <param name="IsLockedOut">
/// Whether the request must be refused: its client was admitted by a node that had not yet learned that a password is
/// required, or that the client's password was revoked.
/// </param>
internal readonly record struct UserToCheck(string Name, AclRights? Rights, bool IsLockedOut);
