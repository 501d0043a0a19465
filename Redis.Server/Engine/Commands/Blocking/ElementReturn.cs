using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using static Redis.Server.Engine.Store.TakenElements;

namespace Redis.Server.Engine.Commands;

/// <summary>Puts back elements that were popped (reserved) for a blocked client, but never claimed.</summary>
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
        // If the key is gone, the push creates it anew, without its former expiry.
        bool isExpiringKeyGone = taken.Expiry >= 0 && context.Keyspace.Peek(taken.Key).IsNone;

        // In older group versions, expired elements are dropped only if their key is gone.
        if (taken.HasExpiredAt(context.Now) && (isExpiringKeyGone || context.Version >= GroupVersion.ReservedKeys))
            return;

        // NX keeps the score of a member that was added again meanwhile.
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
