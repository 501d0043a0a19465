namespace Redis.Server.Frontend;

/// <summary>
/// PUBSUB and its subcommands. They add the other nodes' <see cref="SubscriberCounts"/> to this node's subscribers. A
/// script gets the leader's reply.
/// </summary>
internal static class PubSubCommands
{
    private const CommandFlags Flags = CommandFlags.PubSub | CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("pubsub", -2, CommandFlags.None, AclCategories.None,
        [
            Row("channels", -2, (services, args, reply) => List(services, args, reply, SubscriptionKind.Channel)),
            Row("numpat", 2,
                (services, _, reply) => reply.Integer(NamesOf(services, SubscriptionKind.Pattern).Count())),
            Row("numsub", -2,
                (services, args, reply) => CountSubscribers(services, args, reply, SubscriptionKind.Channel)),
            Row("shardchannels", -2,
                (services, args, reply) => List(services, args, reply, SubscriptionKind.ShardChannel)),
            Row("shardnumsub", -2,
                (services, args, reply) => CountSubscribers(services, args, reply, SubscriptionKind.ShardChannel)),
            HelpSubcommand.Create("PUBSUB"),
        ]),
    ];

    /// <summary>Whether the command needs a read barrier, to see what other nodes have confirmed.</summary>
    public static bool ReadsCounts(Command command) => command.Container == Rows[0] && command.Has(Flags);

    private static IEnumerable<byte[]> NamesOf(ClientServices services, SubscriptionKind kind) =>
        services.Channels.NamesOf(kind).Concat(SubscriberCounts.Of(services.Context).NamesOf(kind).Where(
            name => services.Channels.SubscribersOf(kind, name) == 0 && CountElsewhere(services, kind, name) > 0));

    private static int CountElsewhere(ClientServices services, SubscriptionKind kind, ReadOnlySpan<byte> name) =>
        SubscriberCounts.Of(services.Context).SubscribersOf(kind, name, exceptNode: services.Host.Self.NodeId);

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

        int place = reply.BeginDeferred();
        int found = 0;
        foreach (byte[] name in NamesOf(services, kind))
        {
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
            reply.Integer(services.Channels.SubscribersOf(kind, args[i]) + CountElsewhere(services, kind, args[i]));
        }
    }
}
