using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>List commands that wait for an element: BLPOP, BRPOP, BLMOVE, BRPOPLPUSH, BLMPOP.</summary>
/// <remarks>
/// <c>MayTake</c> is false only in log entries of release 0.1.0. In that release, a woken command may pop only from the
/// key that woke it.
/// </remarks>
internal static class BlockingListCommands
{
    private const KeyFlags SourceKeyFlags = KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete;
    private const KeyFlags DestinationKeyFlags = KeyFlags.ReadWrite | KeyFlags.Insert;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("blpop", -3, CommandFlags.Write | CommandFlags.Blocking, AclCategories.List, BLPop,
            Keys.Range(1, -2, SourceKeyFlags))
        { Effect = EffectForm.Pop, InScriptsSince = GroupVersion.BlockingInScripts },
        new("brpop", -3, CommandFlags.Write | CommandFlags.Blocking, AclCategories.List, BRPop,
            Keys.Range(1, -2, SourceKeyFlags))
        { Effect = EffectForm.Pop, InScriptsSince = GroupVersion.BlockingInScripts },
        new("blmove", 6, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Blocking, AclCategories.List, BLMove,
            Keys.At(1, SourceKeyFlags), Keys.At(2, DestinationKeyFlags))
        { Effect = EffectForm.Move, InScriptsSince = GroupVersion.BlockingInScripts },
        new("brpoplpush", 4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Blocking, AclCategories.List,
            BRPopLPush,
            Keys.At(1, SourceKeyFlags), Keys.At(2, DestinationKeyFlags))
        { Effect = EffectForm.Move, InScriptsSince = GroupVersion.BlockingInScripts },
        new("blmpop", -5, CommandFlags.Write | CommandFlags.Blocking | CommandFlags.MovableKeys, AclCategories.List,
            BLMPop,
            Keys.Counted(2, SourceKeyFlags)) { Effect = EffectForm.PopMany },
    ];

    private static void BLPop(CommandContext context, CommandArgs args) => Pop(context, args, ListEnd.Head);

    private static void BRPop(CommandContext context, CommandArgs args) => Pop(context, args, ListEnd.Tail);

    private static void BLMove(CommandContext context, CommandArgs args)
    {
        if (ListCommands.TryParseEnd(context, args[3], out ListEnd from)
            && ListCommands.TryParseEnd(context, args[4], out ListEnd to))
        {
            Move(context, args, from, to);
        }
    }

    private static void BRPopLPush(CommandContext context, CommandArgs args) =>
        Move(context, args, ListEnd.Tail, ListEnd.Head);

    private static void BLMPop(CommandContext context, CommandArgs args)
    {
        if (MultiPop.TryParse(context, args, 2, "left"u8, "right"u8, out MultiPop pop)
            && TimeoutArgument.TryParse(context, args[1], out long deadline))
        {
            pop.PopOrWait(context, args, ListPops.PopWithKey, RedisType.List, deadline);
        }
    }

    private static void Pop(CommandContext context, CommandArgs args, ListEnd end)
    {
        if (!TimeoutArgument.TryParse(context, args[^1], out long deadline))
            return;
        for (int i = 1; i < args.Count - 1; i++)
        {
            if (!context.State.Waiting.MayTake(args[i]))
                continue;
            if (ListPops.PopOneWithKey(context, args[i], end) == PopResult.Replied)
                return;
        }

        if (!context.State.Waiting.TryWait(args, 1, args.Count - 2, RedisType.List, deadline))
            context.Reply.NullArray();
    }

    private static void Move(CommandContext context, CommandArgs args, ListEnd from, ListEnd to)
    {
        if (!TimeoutArgument.TryParse(context, args[^1], out long deadline))
            return;
        if (ListPops.Move(context, args[1], args[2], from, to) == PopResult.Replied)
            return;

        if (!context.State.Waiting.TryWait(args, 1, 1, RedisType.List, deadline))
            context.Reply.Null();
    }
}
