using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XNACK of Redis 8.8: releases pending entries so that other consumers can claim them at once.</summary>
internal static class StreamReleaseCommand
{
    private enum Reason
    {
        /// <summary>SILENT: the last delivery is not counted.</summary>
        Silent,

        /// <summary>FAIL: the delivery counts.</summary>
        Fail,

        /// <summary>FATAL: the delivery count is set to its maximum.</summary>
        Fatal,
    }

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xnack", -7, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XNack,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.None, Since = GroupVersion.Redis88, Traits = CommandTraits.MayGrow },
    ];

    private static void XNack(CommandContext context, CommandArgs args)
    {
        if (!context.TryWrite(args[1], out StreamValue? stream))
            return;
        if (stream?.FindGroup(args[2]) is not { } group)
        {
            context.Reply.NoGroup(args[1], args[2]);
            return;
        }

        if (!TryParse(context, args, out Options options))
            return;
        Span<StreamId> ids = options.Count <= 16 ? stackalloc StreamId[16] : new StreamId[options.Count];
        ids = ids[..options.Count];
        if (!StreamArguments.TryIds(context, args, options.First, ids))
            return;

        int released = 0;
        foreach (StreamId id in ids)
        {
            // FORCE also releases an existing entry that is not pending. Its delivery count then starts from 0.
            bool isPending = group.TryFindPending(id, out PendingEntry pending);
            bool isReleasable = isPending || (options.IsForced && stream.Contains(id));
            if (!isReleasable)
                continue;
            long deliveryCount = options.DeliveryCountAfterRelease(pending);
            context.Step.Effects?.OnReleased(args[1], group, id, pending.ConsumerName, deliveryCount);
            group.ReleaseEntry(id, deliveryCount);
            released++;
        }

        context.Reply.Integer(released);
        if (released > 0)
            context.Databases.Blocked.OnEntryClaimable(context.Keyspace.Number, args[1]);
    }

    private static bool TryParse(CommandContext context, CommandArgs args, out Options options)
    {
        Reason reason = args.Is(3, "silent"u8) ? Reason.Silent
            : args.Is(3, "fail"u8) ? Reason.Fail
            : Reason.Fatal;
        options = new Options { Reason = reason };
        bool isUnknownMode = reason == Reason.Fatal && !args.Is(3, "fatal"u8);
        if (isUnknownMode)
        {
            context.Reply.Error("ERR mode must be SILENT, FAIL, or FATAL"u8);
            return false;
        }

        for (int i = 4; i < args.Count; i++)
        {
            bool hasOperand = i + 1 < args.Count;
            if (args.Is(i, "force"u8))
            {
                options.IsForced = true;
            }
            else if (hasOperand && args.Is(i, "retrycount"u8))
            {
                if (!context.TryInteger(args[++i], out long count))
                    return false;
                if (count < 0)
                {
                    context.Reply.Error("ERR Invalid RETRYCOUNT value, must be >= 0"u8);
                    return false;
                }

                options.RetryCount = count;
            }
            else if (hasOperand && options.Count == 0 && args.Is(i, "ids"u8))
            {
                if (!TryLocateIds(context, args, i, ref options))
                    return false;
                i = options.First + options.Count - 1;
            }
            else
            {
                context.Reply.Error("ERR Unrecognized XNACK option '"u8, args[i], "'"u8);
                return false;
            }
        }

        if (options.Count == 0)
            context.Reply.Error("ERR syntax error, expected IDS keyword"u8);
        return options.Count > 0;
    }

    private static bool TryLocateIds(CommandContext context, CommandArgs args, int at, ref Options options)
    {
        if (!context.TryInteger(args[at + 1], 1, int.MaxValue, out long count,
            "ERR numids must be a positive integer"u8))
        {
            return false;
        }

        if (count > args.Count - at - 2)
        {
            context.Reply.Error("ERR number of IDs doesn't match numids"u8);
            return false;
        }

        options.First = at + 2;
        options.Count = (int)count;
        return true;
    }

    private struct Options
    {
        public Reason Reason;
        public int First; // the position of the first id among the arguments
        public int Count; // the number of ids
        public bool IsForced;
        public long? RetryCount;

        public readonly long DeliveryCountAfterRelease(in PendingEntry pending) => RetryCount ?? Reason switch
        {
            Reason.Silent => Math.Max(0, pending.DeliveryCount - 1),
            Reason.Fail => pending.DeliveryCount,
            _ => long.MaxValue,
        };
    }
}
