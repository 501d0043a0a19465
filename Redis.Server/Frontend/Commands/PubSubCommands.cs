namespace Redis.Server.Frontend;

/// <summary>PUBSUB and its subcommands, which cover the subscribers of this node only.</summary>
internal static class PubSubCommands
{
    private const CommandFlags Flags = CommandFlags.PubSub | CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("pubsub", -2, CommandFlags.None, AclCategories.None,
        [
            Row("channels", -2, (services, args, reply) => List(services, args, reply, SubscriptionKind.Channel)),
            Row("numpat", 2,
                (services, _, reply) => reply.Integer(services.Channels.Count(SubscriptionKind.Pattern))),
            Row("numsub", -2,
                (services, args, reply) => CountSubscribers(services, args, reply, SubscriptionKind.Channel)),
            Row("shardchannels", -2,
                (services, args, reply) => List(services, args, reply, SubscriptionKind.ShardChannel)),
            Row("shardnumsub", -2,
                (services, args, reply) => CountSubscribers(services, args, reply, SubscriptionKind.ShardChannel)),
            HelpSubcommand.Create("PUBSUB"),
        ]),
    ];

    private static LocalCommand Row(string name, int arity, NodeReplyHandler run) =>
        LocalCommand.ClientIndependent(name, arity, Flags, AclCategories.None, run, allowsPipelining: true);

    private static void List(ClientServices services, CommandArgs args, RespWriter reply, SubscriptionKind kind)
    {
        if (args.Count > 3)
        {
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try PUBSUB HELP."u8);
            return;
        }

        Channels channels = services.Channels;
        int place = reply.BeginDeferred();
        int found = 0;
        for (int i = 0; i < channels.Count(kind); i++)
        {
            byte[] name = channels.NameAt(kind, i);
            if (args.Count == 2 || Glob.Matches(args[2], name))
            {
                reply.BulkString(name);
                found++;
            }
        }

        reply.EndDeferred(place, '*', found);
    }

    private static void CountSubscribers(ClientServices services, CommandArgs args, RespWriter reply,
        SubscriptionKind kind)
    {
        reply.ArrayHeader((args.Count - 2) * 2);
        for (int i = 2; i < args.Count; i++)
        {
            reply.BulkString(args[i]);
            reply.Integer(services.Channels.SubscribersOf(kind, args[i]));
        }
    }
}
