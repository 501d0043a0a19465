using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Debugging;

/// <summary>
/// RAFT.DEBUG NODECFG id -voting|+voting: demotes a voter, or lets it be promoted again. In RedisRaft this command
/// changes only the local node's view. Here it is a replicated membership change, because nodes that disagree about the
/// majority could elect two leaders.
/// </summary>
internal sealed class RaftVoteCommands(Consensus consensus, NodeStatus nodeStatus, ClusterMembership membership)
{
    /// <summary>Runs the command.</summary>
    public LocalResult Configure(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!consensus.IsStarted)
            return reply.Refuse(nodeStatus.NotRunningReply);

        if (!Numbers.TryParseInteger(args[2], out long id))
            return reply.Fail("ERR invalid node id"u8);

        if (consensus.Read((server, _) => server.Configuration.Find((int)id), null) is not { } member)
            return reply.Fail("ERR node does not exist"u8);

        if (consensus.RefusalUnlessLeader() is { } refusal)
            return reply.Refuse(refusal);

        switch (Encoding.ASCII.GetString(args[3]).Trim().ToLowerInvariant())
        {
            case "+voting" when member.Role == MemberRole.Learner:
                return reply.Fail($"ERR the node is a learner: RAFT.NODE ROLE {member.Id} VOTER");
            case "+voting":
                consensus.Step(server => server.AllowPromotion(member.Id));
                reply.Ok();
                return LocalResult.Replied;
            case "-voting" when !member.IsVoter:
                reply.Ok();
                return LocalResult.Replied;
            case "-voting":
                return MemberCommands.Submit(membership, client, new(MembershipChange.Demote, member.Id));
            default:
                return reply.Fail("ERR invalid nodecfg option"u8);
        }
    }
}
