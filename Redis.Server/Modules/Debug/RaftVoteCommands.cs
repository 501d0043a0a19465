using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Debugging;

/// <summary>
/// RAFT.DEBUG NODECFG id -voting|+voting: demotes a voter, or lets it be promoted again. In RedisRaft this command
/// changes only the local node's view. Here it is a replicated membership change, because nodes that disagree about the
/// majority could elect two leaders.
/// </summary>
internal static class RaftVoteCommands
{
    /// <summary>Runs the command. Returns true if the reply is written, and false if it follows later.</summary>
    public static bool Configure(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        ClientServices services = client.Services;
        if (!services.Host.Consensus.IsStarted)
        {
            reply.Raw(services.Host.Admission.Refusal(null)!);
            return true;
        }

        if (!Numbers.TryParseInteger(args[2], out long id))
        {
            reply.Error("ERR invalid node id"u8);
            return true;
        }

        if (services.Host.Consensus.Read((server, _) => server.Configuration.Find((int)id), null) is not { } member)
        {
            reply.Error("ERR node does not exist"u8);
            return true;
        }

        if (services.Host.Consensus.RefusalUnlessLeader() is { } refusal)
        {
            reply.Raw(refusal);
            return true;
        }

        switch (Encoding.ASCII.GetString(args[3]).Trim().ToLowerInvariant())
        {
            case "+voting" when member.Role == MemberRole.Learner:
                reply.Error($"ERR the node is a learner: RAFT.NODE ROLE {member.Id} VOTER");
                return true;
            case "+voting":
                services.Host.Consensus.Step(server => server.AllowPromotion(member.Id));
                reply.Ok();
                return true;
            case "-voting" when !member.IsVoter:
                reply.Ok();
                return true;
            case "-voting":
                return MemberCommands.Submit(client, new(MembershipChange.Demote, member.Id));
            default:
                reply.Error("ERR invalid nodecfg option"u8);
                return true;
        }
    }
}
