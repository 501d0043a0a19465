using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>
/// Clients that wait keep their place when their user loses the right to do so, and are refused when their turn comes,
/// as in Redis since 7.2. All nodes have to know that: the leader tells them by entries. Application's turn only.
/// </summary>
internal sealed class WaiterRights
{
    private readonly CommandContext _context;
    private readonly UserDirectory _users;
    private readonly BlockedRequests _blocked;
    private readonly IRequestHost _host;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    public WaiterRights(CommandContext context, UserDirectory users, BlockedRequests blocked, IRequestHost host)
    {
        _context = context;
        _users = users;
        _blocked = blocked;
        _host = host;
        users.Changed += Compare;
    }

    /// <summary>A command begins to wait; its user may have changed since it was let in.</summary>
    public void OnBlocked(EntryPosition waiter, RequestStream stream)
    {
        if (_users.Find(stream.Client.UserName) is { Rights: { IsUnrestricted: false } rights } user
            && RefusalOf(waiter, user, rights) is { } refusal)
        {
            Tell(waiter, refusal);
        }
    }

    /// <summary>The waiter's turn has come, and it is refused: ACL LOG says so.</summary>
    public void LogDenial(RequestStream stream, BlockedClient waiter)
    {
        if (_users.Find(stream.Client.UserName) is { } user
            && Check(waiter, user.Rights, out Command command, out CommandArgs args) is { IsDenied: true } denial)
        {
            stream.Client.Denied(denial.Reason, AclContext.TopLevel, denial.Object(command, args));
        }
    }

    private void Compare(AclUser user, AclRights before)
    {
        foreach ((EntryPosition waiter, RequestStream stream) in _blocked.Clients)
        {
            if (stream.Client.UserName != user.Name)
                continue;

            string? refusal = RefusalOf(waiter, user, user.Rights);
            if (refusal != RefusalOf(waiter, user, before))
                Tell(waiter, refusal ?? "");
        }
    }

    /// <summary>With what the command would be refused by these rights; null: it would not.</summary>
    private string? RefusalOf(EntryPosition waiter, AclUser user, AclRights rights) =>
        _context.Databases.Blocked.Find(waiter) is { } client
            && Check(client, rights, out Command command, out _) is { IsDenied: true } denial
            ? denial.Reply(user.Name, command) : null;

    private AclDenial Check(BlockedClient waiter, AclRights rights, out Command command, out CommandArgs args)
    {
        _parser.Parse(waiter.Frame, out _);
        args = _parser.Args(waiter.Frame);
        command = _context.Table.Find(args[0])!;
        return rights.Check(command, args);
    }

    private void Tell(EntryPosition waiter, string refusal)
    {
        if (_context.Version >= GroupVersion.Streams)
            _host.Consensus.ProposeAnywhere(UnblockPayload.BuildRefusal(waiter, refusal), _ => { });
    }
}
