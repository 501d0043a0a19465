using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using static Redis.Server.Engine.Store.TakenElements;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Undoes the pop of a blocked command such as BLPOP. The command pops on every node as soon as its key has data, but
/// only the client's node knows whether the client is still connected. If it is not, the elements would be lost.
/// </summary>
internal static class ElementReturn
{
    /// <summary>
    /// Puts the elements back with ordinary commands, so that waiters, watches, notifications and Redis replicas see an
    /// ordinary write. They are dropped if their key has expired or has another type by now, as they would have been
    /// had they stayed.
    /// </summary>
    public static void PutBack(this TakenElements taken, CommandContext context)
    {
        int selected = context.Keyspace.Number;
        RespWriter reply = context.Reply;
        using RespWriter ignored = new();
        context.Reply = ignored;
        context.Select(taken.Database);
        if (taken.Source == ElementSource.ConsumerGroup)
            RewindGroup(taken, context);
        else
            Push(taken, context);

        context.Select(selected);
        context.Reply = reply;
    }

    private static void Run(CommandContext context, byte[][] words)
    {
        byte[] frame = FrameRewriting.Build(words, default, 0);
        CommandArgs args = RequestParser.ArgsOf(frame);
        context.Run(context.Table.Lookup(args)!, args);
    }

    private static void Push(TakenElements taken, CommandContext context)
    {
        // Expiry is -1 if the key had none. If the key is gone, as after the pop of its last element, the push creates
        // it anew, and its expiry must be set again.
        bool isExpiringKeyGone = taken.Expiry >= 0 && context.Keyspace.Peek(taken.Key).IsNone;

        // Elements expire with their key. Until all members support ReservedKeys, they are still put back if a key of
        // that name exists.
        if (taken.HasExpiredAt(context.Now) && (isExpiringKeyGone || context.Version >= GroupVersion.ReservedKeys))
            return;

        // Words holds pairs of score and member, or list elements in the order of their pops, which is reversed to
        // restore the list. NX keeps the score of a member that was added again meanwhile.
        string push = taken.Source == ElementSource.ListHead ? "LPUSH" : "RPUSH";
        if (taken.Source == ElementSource.SortedSet)
            Run(context, [Word("ZADD"), taken.Key, Word("NX"), .. taken.Words]);
        else
            Run(context, [Word(push), taken.Key, .. Enumerable.Reverse(taken.Words)]);
        if (isExpiringKeyGone)
            Run(context, [Word("PEXPIREAT"), taken.Key, Word(taken.Expiry)]);
    }

    /// <summary>
    /// Undoes an XREADGROUP with NOACK by rewinding the consumer group. If the group has read further since, rewinding
    /// it would deliver later entries twice. The entries then become pending, as after a read without NOACK.
    /// </summary>
    private static void RewindGroup(TakenElements taken, CommandContext context)
    {
        // The two previous values are the group's last delivered id and its count of read entries, before the read.
        if (taken.Words is not [var name, var consumer, var previousId, var previousCount, .. var ids])
            return;

        StreamValue? stream = context.Keyspace.Peek(taken.Key).Object as StreamValue;
        if (stream?.FindGroup(name) is not { } group)
            return;

        byte[] lastTakenId = taken.Words[^1];
        bool canRewind = Word(group.LastDeliveredId).AsSpan().SequenceEqual(lastTakenId);
        const int minIdleTime = 0;
        byte[][] command = canRewind
            ? [Word("XGROUP"), Word("SETID"), taken.Key, name, previousId, Word("ENTRIESREAD"), previousCount]
            : [Word("XCLAIM"), taken.Key, name, consumer, Word(minIdleTime), .. ids, Word("FORCE"), Word("JUSTID")];
        Run(context, command);
        context.Databases.Blocked.SignalKeyAsReady(context.Keyspace.Number, taken.Key);
    }
}
