using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Debugging;

/// <summary>
/// RAFT.DEBUG NODECFG id -voting|+voting: demotes a voter, or lets it be promoted again. In RedisRaft this command
/// changes only the local node's view. Here it is a replicated membership change, because nodes that disagree about the
/// majority could elect two leaders.
/// </summary>
internal sealed class RaftVoteCommands(IGroupView group, INodeControl control, ClusterMembership membership)
{
    /// <summary>Runs the command.</summary>
    public LocalResult Configure(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        if (!Numbers.TryParseInteger(args[2], out long id) || id != (int)id)
            return reply.Fail("ERR invalid node id"u8);

        if (group.Status?.Configuration.Find((int)id) is not { } member)
            return reply.Fail("ERR node does not exist"u8);

        if (group.RefusalFor(Need.Leader) is { } refusal)
            return reply.Refuse(refusal);

        switch (Encoding.ASCII.GetString(args[3]).Trim().ToLowerInvariant())
        {
            case "+voting" when member.Role == MemberRole.Learner:
                return reply.Fail($"ERR the node is a learner: RAFT.NODE ROLE {member.Id} VOTER");
            case "+voting":
                control.AllowPromotion(member.Id);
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
