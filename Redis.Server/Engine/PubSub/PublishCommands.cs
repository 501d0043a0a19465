namespace Redis.Server.Engine;

/// <summary>
/// PUBLISH and SPUBLISH. They change no data, but go through the log so that messages are ordered with writes. Each
/// node delivers a message to its own subscribers when it applies the entry.
/// </summary>
internal static class PublishCommands
{
    private const CommandFlags Flags =
        CommandFlags.PubSub | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.Fast | CommandFlags.Logged |
            CommandFlags.MayReplicate;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("publish", 3, Flags, AclCategories.None, (context, args) =>
        {
            Reply(context, SubscriptionKind.Channel, args[1], context.Channels.Publish(args[1], args[2]));

            // In a sharded cluster, the subscribers of the other Raft groups get the message too.
            context.Channels.ForwardToOtherGroups?.Invoke(args[1], args[2]);
        })
        { Traits = CommandTraits.TakesChannel | CommandTraits.AcceptedByFollowers },
        new("spublish", 3, Flags, AclCategories.None, (context, args) =>
            Reply(context, SubscriptionKind.ShardChannel, args[1], context.Channels.PublishToShard(args[1], args[2])),
            Keys.At(1, KeyFlags.NotKey))
        { Traits = CommandTraits.TakesChannel },
    ];

    /// <summary>Replies with the number of receivers in the whole group.</summary>
    /// <remarks>
    /// Every node builds a reply that a script sees or a token stores, so it comes from replicated state alone. Before
    /// <see cref="GroupVersion.SubscriberCounts"/> that gives 0. No other number would do: it is what a node of any
    /// release finds when it replays the entry after a restart. Only a reply that goes straight to the client uses
    /// <paramref name="deliveredHere"/>, which already leaves out the connections that have just closed.
    /// </remarks>
    private static void Reply(
        CommandContext context, SubscriptionKind kind, ReadOnlySpan<byte> channel, int deliveredHere)
    {
        SubscriberCounts counts = context.SubscriberCounts;
        if (context.RepliesToScript || context.Once.IsRecording)
            context.Reply.Integer(counts.ReceiversOf(kind, channel));
        else if (!context.Reply.IsMuted)
            context.Reply.Integer(deliveredHere + counts.ReceiversOf(kind, channel, context.Channels.NodeId()));
    }
}
