using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// PUBSUB and its subcommands. They add the other nodes' <see cref="SubscriberCounts"/> to this node's subscribers. A
/// script gets the leader's reply.
/// </summary>
internal sealed class PubSubCommands(CommandContext context, Channels channels, IGroupView group)
{
    private const CommandFlags Flags = CommandFlags.PubSub | CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("pubsub", -2, CommandFlags.None, AclCategories.None,
        [
            Row("channels", -2, self => (args, reply) => self.List(args, reply, SubscriptionKind.Channel)),
            Row("numpat", 2, self => (_, reply) => reply.Integer(self.NamesOf(SubscriptionKind.Pattern).Count())),
            Row("numsub", -2, self => (args, reply) => self.CountSubscribers(args, reply, SubscriptionKind.Channel)),
            Row("shardchannels", -2, self => (args, reply) => self.List(args, reply, SubscriptionKind.ShardChannel)),
            Row("shardnumsub", -2,
                self => (args, reply) => self.CountSubscribers(args, reply, SubscriptionKind.ShardChannel)),
            HelpSubcommand.Create("PUBSUB"),
        ]),
    ];

    /// <summary>The names with subscribers at this node, followed by those that only other nodes have.</summary>
    private IEnumerable<byte[]> NamesOf(SubscriptionKind kind, byte[]? pattern = null) =>
        channels.NamesOf(kind, pattern).Concat(SubscriberCounts.Of(context).NamesOf(kind, pattern).Where(
            name => channels.SubscribersOf(kind, name) == 0 && CountElsewhere(kind, name) > 0));

    private int CountElsewhere(SubscriptionKind kind, ReadOnlySpan<byte> name) =>
        SubscriberCounts.Of(context).SubscribersOf(kind, name, exceptNode: group.Self.NodeId);

    private static LocalCommand<PubSubCommands> Row(string name, int arity,
        Func<PubSubCommands, NodeReplyHandler> run) =>
        new(name, arity, Flags, AclCategories.None, run)
        { AllowsPipelining = true, ReadsReplicatedState = true, NeedsReplayedLogIf = _ => Command.Always };

    private void List(CommandArgs args, RespWriter reply, SubscriptionKind kind)
    {
        if (args.Count > 3)
        {
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try PUBSUB HELP."u8);
            return;
        }

        int place = reply.BeginDeferred();
        int found = 0;
        foreach (byte[] name in NamesOf(kind, pattern: args.Count == 3 ? args[2].ToArray() : null))
        {
            reply.BulkString(name);
            found++;
        }

        reply.EndDeferred(place, '*', found);
    }

    private void CountSubscribers(CommandArgs args, RespWriter reply, SubscriptionKind kind)
    {
        reply.ArrayHeader((args.Count - 2) * 2);
        for (int i = 2; i < args.Count; i++)
        {
            reply.BulkString(args[i]);
            reply.Integer(channels.SubscribersOf(kind, args[i]) + CountElsewhere(kind, args[i]));
        }
    }
}
