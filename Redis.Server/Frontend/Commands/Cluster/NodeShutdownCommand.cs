namespace Redis.Server.Frontend;

/// <summary>
/// RAFT.NODESHUTDOWN id: the leader's notice that this node was removed. The node verifies the removal, and then stops.
/// </summary>
internal static class NodeShutdownCommand
{
    private const CommandFlags Flags =
        CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand("raft.nodeshutdown", 2, Flags, AclCategories.None, NodeShutdown)];

    /// <summary>Returns true if the reply has been written, and false if it follows after the verification.</summary>
    private static bool NodeShutdown(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IServerHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
        {
            reply.Raw(host.Admission.Refusal(null)!);
            return true;
        }

        if (!Numbers.TryParseInteger(args[1], out long id) || id != host.Self.NodeId)
        {
            reply.Error("ERR invalid node id"u8);
            return true;
        }

        _ = RetireAsync(client);
        return false;
    }

    private static async Task RetireAsync(ClientConnection client)
    {
        IServerHost host = client.Services.Host;
        string? objection = await client.Services.Membership.VerifyRemovedAsync().ConfigureAwait(false);
        host.ApplyLoop.Complete(client.Requests, reply =>
        {
            if (objection is null)
            {
                reply.Ok();
                host.OnRemoved();
            }
            else
            {
                reply.Error($"ERR {objection}");
            }
        });
    }
}
