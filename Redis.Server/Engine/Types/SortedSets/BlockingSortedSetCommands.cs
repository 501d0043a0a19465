using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Sorted set commands that wait for a member: BZPOPMIN, BZPOPMAX, BZMPOP.</summary>
internal static class BlockingSortedSetCommands
{
    private const KeyFlags SourceKeyFlags = KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("bzpopmin", -3, CommandFlags.Write | CommandFlags.Blocking | CommandFlags.Fast, AclCategories.SortedSet,
            BZPopMin,
            Keys.Range(1, -2, SourceKeyFlags))
        { Effect = EffectForm.Pop, InScriptsSince = GroupVersion.BlockingInScripts },
        new("bzpopmax", -3, CommandFlags.Write | CommandFlags.Blocking | CommandFlags.Fast, AclCategories.SortedSet,
            BZPopMax,
            Keys.Range(1, -2, SourceKeyFlags))
        { Effect = EffectForm.Pop, InScriptsSince = GroupVersion.BlockingInScripts },
        new("bzmpop", -5, CommandFlags.Write | CommandFlags.Blocking | CommandFlags.MovableKeys,
            AclCategories.SortedSet, BZMPop,
            Keys.Counted(2, SourceKeyFlags)) { Effect = EffectForm.PopMany },
    ];

    private static void BZPopMin(CommandContext context, CommandArgs args) => Pop(context, args, isMax: false);

    private static void BZPopMax(CommandContext context, CommandArgs args) => Pop(context, args, isMax: true);

    private static void BZMPop(CommandContext context, CommandArgs args)
    {
        if (MultiPop.TryParse(context, args, 2, "min"u8, "max"u8, out MultiPop pop)
            && TimeoutArgument.TryParse(context, args[1], out long deadline))
        {
            pop.PopOrWait(context, args, SortedSetPops.PopWithKey, RedisType.SortedSet, deadline);
        }
    }

    private static void Pop(CommandContext context, CommandArgs args, bool isMax)
    {
        if (!TimeoutArgument.TryParse(context, args[^1], out long deadline))
            return;
        for (int i = 1; i < args.Count - 1; i++)
        {
            if (!context.State.Waiting.MayTake(args[i]))
                continue;
            if (SortedSetPops.PopOneWithKey(context, args[i], isMax) == PopResult.Replied)
                return;
        }

        if (!context.State.Waiting.TryWait(args, 1, args.Count - 2, RedisType.SortedSet, deadline))
            context.Reply.NullArray();
    }
}
