using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Rechecks the permissions of blocked clients. As in Redis 7.2, a client whose user loses the permission stays
/// blocked, and gets the error when it would otherwise be served. All nodes must agree on whether the client is served,
/// so the node that it is connected to proposes the result of the check as a log entry. From
/// <see cref="GroupVersion.UsersOfWaiters"/> on, the engine checks replicated users itself. Apply thread only.
/// </summary>
internal sealed class WaiterRights(
    CommandContext context, UserDirectory users, BlockedRequests blocked, IProposer proposer)
{
    /// <summary>
    /// Checks a command that has just blocked, because its user may have changed since the command arrived.
    /// </summary>
    public void OnBlocked(EntryPosition waiter, RequestQueue queue)
    {
        Affinity.Require(ThreadRole.Apply);
        if (users.Find(queue.Client.UserName) is { Rights: { IsUnrestricted: false } rights } user
            && RefusalOf(waiter, user, rights) is { } refusal)
        {
            ProposeVerdict(waiter, refusal);
        }
    }

    /// <summary>Adds the denial to the ACL log when the waiter gets its error.</summary>
    public void LogDenial(RequestQueue queue, BlockedClient waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (users.Find(queue.Client.UserName) is { } user
            && Check(waiter, user.Rights, out Command command, out CommandArgs args) is { IsDenied: true } denial)
        {
            queue.Client.OnDenied(denial.Reason, AclContext.TopLevel, denial.Object(command, args));
        }
    }

    public void OnUserChanged(AclUser user, AclRights before)
    {
        foreach ((EntryPosition waiter, RequestQueue queue) in blocked.Clients)
        {
            if (queue.Client.UserName != user.Name)
                continue;

            string? refusal = RefusalOf(waiter, user, user.Rights);
            if (refusal != RefusalOf(waiter, user, before))
                ProposeVerdict(waiter, refusal ?? "");
        }
    }

    /// <summary>The error that these permissions give the blocked command; null if they allow it.</summary>
    private string? RefusalOf(EntryPosition waiter, AclUser user, AclRights rights)
    {
        if (context.Databases.Blocked.Find(waiter) is not { } client)
            return null;

        if (Check(client, rights, out Command command, out _) is { IsDenied: true } denial)
            return denial.Reply(user.Name, command);

        return null;
    }

    private AclDenial Check(BlockedClient waiter, AclRights rights, out Command command, out CommandArgs args)
    {
        args = RequestParser.ArgsOf(waiter.Frame);
        command = context.Table.Find(args[0])!;
        return rights.Check(command, args);
    }

    /// <summary>Proposes the error that the waiter will get. An empty error allows the command again.</summary>
    private void ProposeVerdict(EntryPosition waiter, string refusal) =>
        proposer.ProposeViaLeader(UnblockPayload.BuildRefusal(waiter, refusal), _ => { });
}
