using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XGROUP, which manages consumer groups and their consumers, and XACK.</summary>
/// <remarks>A change to a consumer group only calls Notify, so it does not abort a WATCH.</remarks>
internal static class StreamGroupCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xgroup", -2, CommandFlags.None, AclCategories.None,
        [
            new("create", -5, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Stream, Create,
                Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Insert))
            { Effect = EffectForm.Group, Since = GroupVersion.Streams },
            new("createconsumer", 5, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Stream, CreateConsumer,
                Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Insert))
            { Effect = EffectForm.AlwaysVerbatim, Since = GroupVersion.Streams },
            new("delconsumer", 5, CommandFlags.Write, AclCategories.Stream, DelConsumer,
                Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Delete))
            { Effect = EffectForm.AlwaysVerbatim, Since = GroupVersion.Streams },
            new("destroy", 4, CommandFlags.Write, AclCategories.Stream, Destroy,
                Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Delete))
            { Effect = EffectForm.AlwaysVerbatim, Since = GroupVersion.Streams },
            new("help", 2, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Stream, Help),
            new("setid", -5, CommandFlags.Write, AclCategories.Stream, SetId,
                Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Update))
            { Effect = EffectForm.Group, Since = GroupVersion.Streams },
        ]),
        new("xack", -4, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XAck,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.AlwaysVerbatim, Since = GroupVersion.Streams },
    ];

    private static void Create(CommandContext context, CommandArgs args)
    {
        if (!TryParseOptions(context, args, mayMakeStream: true, out bool makesStream, out long entriesRead))
            return;
        if (!context.TryWrite(args[2], out StreamValue? stream))
            return;
        if (stream is null && !makesStream)
        {
            FailMissingKey(context);
            return;
        }

        // The longest form is XGROUP CREATE key group id MKSTREAM ENTRIESREAD n.
        if (args.Count > 8)
        {
            FailSyntax(context, args);
            return;
        }

        StreamId last = stream?.LastId ?? StreamId.Min;
        if (args[4] is not [(byte)'$'] && !StreamArguments.TryId(context, args[4], out last))
            return;
        if (stream is null)
        {
            stream = StreamValue.Create(context.Options);
            context.Keyspace.Set(args[2], new RedisValue(stream));
            context.Keyspace.SignalModified(args[2]);
        }

        if (stream.AddGroup(args[3], last, ClampEntriesRead(context, stream, entriesRead)) is null)
        {
            context.Reply.Error("BUSYGROUP Consumer Group name already exists"u8);
            return;
        }

        context.Reply.Ok();
        context.Keyspace.Notify(EventClass.Stream, "xgroup-create"u8, args[2]);
    }

    private static void SetId(CommandContext context, CommandArgs args)
    {
        if (!TryParseOptions(context, args, mayMakeStream: false, out _, out long entriesRead)
            || !TryRequireGroup(context, args, out StreamValue stream, out StreamGroup group))
        {
            return;
        }

        // The longest form is XGROUP SETID key group id ENTRIESREAD n.
        if (args.Count > 7)
        {
            FailSyntax(context, args);
            return;
        }

        StreamId last = stream.LastId;
        if (args[4] is not [(byte)'$'] && !StreamArguments.TryIdOrEdge(context, args[4], out last))
            return;
        group.LastDeliveredId = last;
        group.EntriesRead = ClampEntriesRead(context, stream, entriesRead);
        context.Reply.Ok();
        context.Keyspace.Notify(EventClass.Stream, "xgroup-setid"u8, args[2]);
    }

    private static void Destroy(CommandContext context, CommandArgs args)
    {
        if (!context.TryWrite(args[2], out StreamValue? stream))
            return;
        if (stream is null)
        {
            FailMissingKey(context);
            return;
        }

        bool isRemoved = stream.RemoveGroup(args[3]);
        context.Reply.Integer(isRemoved);
        if (!isRemoved)
            return;
        context.Keyspace.Notify(EventClass.Stream, "xgroup-destroy"u8, args[2]);
        // Rerun the XREADGROUP commands that are blocked on the group, so that they fail with NOGROUP.
        context.Databases.Blocked.SignalKeyAsReady(context.Keyspace.Number, args[2]);
    }

    private static void CreateConsumer(CommandContext context, CommandArgs args)
    {
        if (!TryRequireGroup(context, args, out _, out StreamGroup group))
            return;
        bool isNew = group.AddConsumer(args[4], context.Now) is not null;
        context.Reply.Integer(isNew);
        if (isNew)
            context.Keyspace.Notify(EventClass.Stream, "xgroup-createconsumer"u8, args[2]);
    }

    private static void DelConsumer(CommandContext context, CommandArgs args)
    {
        if (!TryRequireGroup(context, args, out _, out StreamGroup group))
            return;
        StreamConsumer? consumer = group.FindConsumer(args[4]);
        if (consumer is null)
        {
            context.Reply.Integer(0);
            return;
        }

        context.Reply.Integer(group.RemoveConsumer(consumer));
        context.Keyspace.Notify(EventClass.Stream, "xgroup-delconsumer"u8, args[2]);
    }

    private static void Help(CommandContext context, CommandArgs args) => HelpReply.Write(context, "XGROUP");

    private static void XAck(CommandContext context, CommandArgs args)
    {
        const int firstId = 3;
        int count = args.Count - firstId;
        Span<StreamId> ids = count <= 16 ? stackalloc StreamId[16] : new StreamId[count];
        if (!TryFindGroup(context, args, out _, out StreamGroup? group))
            return;
        if (group is null)
        {
            context.Reply.Integer(0);
            return;
        }

        if (!StreamArguments.TryIds(context, args, firstId, ids[..count]))
            return;
        int acknowledged = 0;
        for (int i = 0; i < count; i++)
            acknowledged += group.Acknowledge(ids[i]) ? 1 : 0;
        context.Reply.Integer(acknowledged);
    }

    /// <summary>
    /// Finds the group named by XACK, XCLAIM or XAUTOCLAIM for modification; null if it is absent. Returns false after
    /// a WRONGTYPE reply.
    /// </summary>
    public static bool TryFindGroup(CommandContext context, CommandArgs args, out StreamValue? stream,
        out StreamGroup? group)
    {
        group = null;
        if (!context.TryWrite(args[1], out stream))
            return false;
        context.Keyspace.RecordLookup(args[1], stream is not null); // Redis counts this lookup as a read
        group = stream?.FindGroup(args[2]);
        return true;
    }

    /// <summary>Finds the existing group that XGROUP names. Returns false after replying with an error.</summary>
    private static bool TryRequireGroup(CommandContext context, CommandArgs args, out StreamValue stream,
        out StreamGroup group)
    {
        stream = null!;
        group = null!;
        if (!context.TryWrite(args[2], out StreamValue? found))
            return false;
        if (found is null)
        {
            FailMissingKey(context);
            return false;
        }

        stream = found;
        group = found.FindGroup(args[3])!;
        if (group is not null)
            return true;
        context.Reply.NoGroupFor(args[2], args[3]);
        return false;
    }

    private static bool TryParseOptions(CommandContext context, CommandArgs args, bool mayMakeStream,
        out bool makesStream, out long entriesRead)
    {
        makesStream = false;
        entriesRead = StreamGroup.UnknownCount;
        for (int i = 5; i < args.Count; i++)
        {
            if (mayMakeStream && args.Is(i, "mkstream"u8))
            {
                makesStream = true;
            }
            else if (args.Is(i, "entriesread"u8) && i + 1 < args.Count)
            {
                if (!context.TryInteger(args[++i], out entriesRead))
                    return false;
                if (entriesRead < StreamGroup.UnknownCount)
                {
                    context.Reply.Error("ERR value for ENTRIESREAD must be positive or -1"u8);
                    return false;
                }
            }
            else
            {
                FailSyntax(context, args);
                return false;
            }
        }

        return true;
    }

    /// <summary>
    /// Caps ENTRIESREAD at the number of entries ever added, as Redis 8 does. Earlier versions of Redis accept any
    /// value, and so does this server when it emulates their replies.
    /// </summary>
    private static long ClampEntriesRead(CommandContext context, StreamValue stream, long entriesRead)
    {
        if (!context.UsesRedis88Replies || entriesRead == StreamGroup.UnknownCount)
            return entriesRead;
        return (ulong)entriesRead > (ulong)stream.EntriesAdded ? stream.EntriesAdded : entriesRead;
    }

    private static void FailMissingKey(CommandContext context) =>
        context.Reply.Error(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."u8);

    private static void FailSyntax(CommandContext context, CommandArgs args) =>
        context.Reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
            "'. Try XGROUP HELP."u8);
}
