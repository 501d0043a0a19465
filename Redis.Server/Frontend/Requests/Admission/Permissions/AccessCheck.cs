using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>Checks a client's ACL permissions when a request arrives. Network thread only.</summary>
internal sealed class AccessCheck(AclLog log, ClientConnection client)
{
    /// <summary>Adds a denial to the ACL log, and returns its error reply.</summary>
    public byte[] Deny(AclDenial denial, Command command, CommandArgs args)
    {
        Affinity.Require(ThreadRole.Network);
        Log(denial, command, args, client.Transaction.IsOpen ? AclContext.Multi : AclContext.TopLevel);
        return AclText.Bytes($"-{denial.Reply(client.Info.User.Name, command)}\r\n");
    }

    /// <summary>
    /// Called before EXEC. If the user's permissions have changed since MULTI, each queued command that is now denied
    /// is replaced by its error.
    /// </summary>
    public void RecheckQueued()
    {
        Affinity.Require(ThreadRole.Network);
        AclRights rights = client.Info.User.Rights;
        TransactionQueue queue = client.Transaction;
        if (queue.Rights is null || queue.Rights == rights)
            return;

        for (int i = 0; i < queue.Frames.Count; i++)
        {
            Command command = queue.Frames[i].Command.Called;
            byte[] frame = queue.Frames[i].Frame;
            CommandArgs args = RequestParser.ArgsOf(frame);
            AclDenial denial = rights.Check(command, args);
            if (denial.IsDenied)
            {
                Log(denial, command, args, AclContext.Multi);
                queue.Replace(i, queue.Frames[i].Command, RefusalCommand.Frame(denial.ReplyInExec()));
            }
        }
    }

    private void Log(AclDenial denial, Command command, CommandArgs args, AclContext context) => log.Add(
        new AclLogEntry(denial.Reason, context, denial.Object(command, args), client.Info.User.Name,
            ClientDescription.Describe(client)));
}
