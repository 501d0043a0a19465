using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Two Redis 8.6 commands for the idempotency ids of XADD IDMP. XCFGSET sets how many such ids a stream keeps, and for
/// how long. XIDMPRECORD key producer idempotency-id entry-id restores one id, as an append-only file does.
/// </summary>
internal static class StreamConfigCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xcfgset", -2, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XCfgSet,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.Producers, Since = GroupVersion.Redis88 },
        new("xidmprecord", 5, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Stream,
            XIdmpRecord, Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.Producers, Since = GroupVersion.Redis88 },
    ];

    private static void XIdmpRecord(CommandContext context, CommandArgs args)
    {
        if (!context.TryWrite(args[1], out StreamValue? stream))
            return;
        if (stream is null)
        {
            context.Reply.Error(Errors.NoSuchKey);
            return;
        }

        if (!StreamArguments.TryId(context, args[4], out StreamId entry))
            return;
        if (!stream.Contains(entry))
            context.Reply.Error("ERR No such message in stream"u8);
        else if (!stream.GetOrCreateProducers().TryFind(args[2], args[3], context.Now, out StreamId earlier))
            RecordId(context, stream.GetOrCreateProducers(), args, entry);
        else if (earlier == entry)
            context.Reply.Ok();
        else
            context.Reply.Error("ERR IID already exists for this producer with a different stream ID"u8);
    }

    private static void RecordId(CommandContext context, StreamProducers producers, CommandArgs args, StreamId entry)
    {
        producers.Add(args[2], args[3], entry, context.Version);
        context.Reply.Ok();
    }

    private static void XCfgSet(CommandContext context, CommandArgs args)
    {
        if (!context.TryWrite(args[1], out StreamValue? stream))
            return;
        if (stream is null)
        {
            context.Reply.Error(Errors.NoSuchKey);
            return;
        }

        long duration = 0, maxSize = 0; // 0 if the option is absent
        for (int i = 2; i < args.Count; i += 2)
        {
            bool isDuration = args.Is(i, "idmp-duration"u8);
            if (i + 1 == args.Count || !(isDuration || args.Is(i, "idmp-maxsize"u8)))
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }

            bool isValid = isDuration
                ? TryRead(context, args[i + 1], "IDMP-DURATION", StreamProducers.MaxDuration, "seconds", ref duration)
                : TryRead(context, args[i + 1], "IDMP-MAXSIZE", StreamProducers.MaxSizeLimit, "entries", ref maxSize);
            if (!isValid)
                return;
        }

        if (args.Count == 2)
        {
            context.Reply.Error("ERR At least one parameter must be specified"u8);
            return;
        }

        StreamProducers producers = stream.GetOrCreateProducers();
        if (duration == 0)
            duration = producers.Duration;
        if (maxSize == 0)
            maxSize = producers.MaxSize;
        producers.Configure(duration, maxSize);
        context.Reply.Ok();
    }

    /// <summary>
    /// Parses an option's value into <c>value</c>. If <c>value</c> is already positive, the option was given twice,
    /// which is an error. Returns false after replying with an error.
    /// </summary>
    private static bool TryRead(CommandContext context, ReadOnlySpan<byte> text, string name, long max, string unit,
        ref long value)
    {
        if (value > 0)
        {
            context.Reply.Error($"ERR {name} specified multiple times");
            return false;
        }

        if (!context.TryInteger(text, out value))
            return false;
        if (value >= 1 && value <= max)
            return true;
        context.Reply.Error($"ERR {name} must be between 1 and {max} {unit}");
        return false;
    }
}
