using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.NODESHUTDOWN id: the leader's notice that this node was removed. The node verifies the removal, and then stops.
/// </summary>
internal sealed class NodeShutdownCommand(IGroupView group, ClusterMembership membership,
    INodeControl control)
{
    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand<NodeShutdownCommand>("raft.nodeshutdown", 2, RaftCommands.Flags, AclCategories.None,
            self => self.NodeShutdown)];

    private LocalResult NodeShutdown(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        if (!Numbers.TryParseInteger(args[1], out long id) || id != group.Self.NodeId)
            return reply.Fail("ERR invalid node id"u8);

        _ = RetireAsync(client);
        return LocalResult.Deferred;
    }

    private async Task RetireAsync(ClientConnection client)
    {
        string? objection = await membership.VerifyRemovedAsync().ConfigureAwait(false);
        client.Complete(reply =>
        {
            if (objection is null)
            {
                reply.Ok();
                control.OnRemoved();
            }
            else
            {
                reply.Error($"ERR {objection}");
            }
        });
    }
}
