using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.SHARDGROUP HEARD group: how many of its messages this group has heard, and -1 where the release before had the
/// number of a change. KNOWN: what this group knows. TELL news: more of it, as it enters the log. Between groups only
/// (<see cref="GroupMessenger"/>).
/// </summary>
internal static class PeerCommands
{
    public static void Heard(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string group = args.Count == 3 ? Encoding.Latin1.GetString(args[2]) : "";
        ShardState state = client.Services.Sharding.State;
        if (!state.HasOthers)
        {
            reply.Error(ShardState.AloneError);
            return;
        }

        reply.ArrayHeader(2);
        reply.Integer(state.Messages.HeardOf(group) ?? -1);
        reply.Integer(-1);
    }

    public static void Known(ClientConnection client, RespWriter reply)
    {
        ShardState state = client.Services.Sharding.State;
        if (client.Services.Host.GroupVersion >= GroupVersion.ShardAgreement && state.Table is { } table
            && !client.Services.Options.Sharding.IsExternal)
        {
            reply.BulkString(GroupDigest.Write(table, state.Items));
        }
        else
        {
            reply.Error(ShardState.AloneError);
        }
    }

    public static bool Take(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count != 3 || !PeerRequests.IsNews(args[2], out string group))
        {
            reply.Error("ERR invalid shard group message"u8);
            return true;
        }

        if (client.Services.Sharding.State.Table?.Find(group) is null)
            reply.Error($"TRYAGAIN shard group {group} is not known here"); // a copy of one, say
        else if (client.Services.Sharding.State.Items.IsRedundant(args[2]))
            reply.Ok();
        else
            return ShardCommands.Propose(client, new ShardWriter(args[2]));

        return true;
    }
}
