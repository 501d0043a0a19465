using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.PubSub;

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
            context.Observers.PublishAndReply(args[1], args[2], isSharded: false);

            // In a sharded cluster, the subscribers of the other Raft groups get the message too.
            context.State.Published?.Invoke(args[1], args[2]);
        })
        { Effect = EffectForm.AlwaysVerbatim, Traits = CommandTraits.TakesChannel | CommandTraits.AcceptedByFollowers },
        new("spublish", 3, Flags, AclCategories.None, (context, args) =>
            context.Observers.PublishAndReply(args[1], args[2], isSharded: true),
            Keys.At(1, KeyFlags.NotKey))
        { Effect = EffectForm.AlwaysVerbatim, Traits = CommandTraits.TakesChannel },
    ];
}
