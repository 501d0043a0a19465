using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>ZADD and ZINCRBY.</summary>
internal static class SortedSetAdd
{
    [Flags]
    private enum Options
    {
        None = 0,
        OnlyNew = 1,
        OnlyExisting = 2,
        OnlyGreater = 4,
        OnlyLess = 8,
        CountChanged = 16,
        Increment = 32,
    }

    private enum Outcome
    {
        /// <summary>NX, XX, GT or LT prevented the change.</summary>
        Skipped,

        /// <summary>The member already had this score.</summary>
        Unchanged,

        Updated,
        Added,
        NotANumber,
    }

    public static void ZAdd(CommandContext context, CommandArgs args) => Add(context, args, Options.None);

    public static void ZIncrBy(CommandContext context, CommandArgs args) => Add(context, args, Options.Increment);

    private static void Add(CommandContext context, CommandArgs args, Options options)
    {
        int first = 2; // the position of the first score, after the options
        while (first < args.Count && TryReadOption(args, first, ref options))
            first++;
        if (!TryValidateOptions(context, options, args.Count - first) || !TryValidateScores(context, args, first)
            || !context.TryWrite(args[1], out SortedSetValue? set))
        {
            return;
        }

        if (set == null)
        {
            if (options.HasFlag(Options.OnlyExisting))
            {
                ReplySkipped(context, options);
                return;
            }
            set = SortedSetValue.Create(context.Options, 1, args[first + 1].Length);
            context.Keyspace.Set(args[1], new RedisValue(set));
        }
        AddAll(context, args, first, options, set);
    }

    private static void AddAll(CommandContext context, CommandArgs args, int first, Options options, SortedSetValue set)
    {
        int added = 0, updated = 0;
        double score = 0;
        Outcome outcome = Outcome.Skipped;
        for (int index = first; index < args.Count && outcome != Outcome.NotANumber; index += 2)
        {
            _ = Numbers.TryParseDouble(args[index], out score);
            outcome = AddOne(context, set, args[index + 1], ref score, options);
            added += outcome == Outcome.Added ? 1 : 0;
            updated += outcome == Outcome.Updated ? 1 : 0;
        }
        if (outcome == Outcome.NotANumber)
            context.Reply.Error("ERR resulting score is not a number (NaN)"u8);
        else if (!options.HasFlag(Options.Increment))
            context.Reply.Integer(options.HasFlag(Options.CountChanged) ? added + updated : added);
        else if (outcome == Outcome.Skipped)
            context.Reply.Null();
        else
            context.Reply.Double(score);
        if (added + updated > 0)
        {
            context.Keyspace.SignalModified(args[1], EventClass.SortedSet,
                options.HasFlag(Options.Increment) ? "zincr"u8 : "zadd"u8);
        }
    }

    /// <summary>Adds or updates a member. With INCR, the score is the increment, and receives the sum.</summary>
    private static Outcome AddOne(CommandContext context, SortedSetValue set, ReadOnlySpan<byte> member,
        ref double score, Options options)
    {
        if (!set.TryGetScore(member, out double current))
        {
            if (options.HasFlag(Options.OnlyExisting))
                return Outcome.Skipped;
            set.Set(member, score, context.Options);
            return Outcome.Added;
        }
        if (options.HasFlag(Options.OnlyNew))
            return Outcome.Skipped;
        if (options.HasFlag(Options.Increment))
            score += current;
        if (double.IsNaN(score))
            return Outcome.NotANumber;
        if ((options.HasFlag(Options.OnlyLess) && score >= current)
            || (options.HasFlag(Options.OnlyGreater) && score <= current))
        {
            return Outcome.Skipped;
        }

        if (score == current)
            return Outcome.Unchanged;
        set.Set(member, score, context.Options);
        return Outcome.Updated;
    }

    private static bool TryReadOption(CommandArgs args, int index, ref Options options)
    {
        Options option = args.Is(index, "nx"u8) ? Options.OnlyNew
            : args.Is(index, "xx"u8) ? Options.OnlyExisting
            : args.Is(index, "ch"u8) ? Options.CountChanged
            : args.Is(index, "incr"u8) ? Options.Increment
            : args.Is(index, "gt"u8) ? Options.OnlyGreater
            : args.Is(index, "lt"u8) ? Options.OnlyLess
            : Options.None;
        options |= option;
        return option != Options.None;
    }

    private static bool TryValidateOptions(CommandContext context, Options options, int arguments)
    {
        const Options NxAndXx = Options.OnlyNew | Options.OnlyExisting;
        Options exclusive = options & (Options.OnlyNew | Options.OnlyGreater | Options.OnlyLess);
        ReadOnlySpan<byte> error = default;
        if (arguments % 2 != 0 || arguments == 0)
            error = Errors.Syntax;
        else if ((options & NxAndXx) == NxAndXx)
            error = "ERR XX and NX options at the same time are not compatible"u8;
        else if (int.PopCount((int)exclusive) > 1)
            error = "ERR GT, LT, and/or NX options at the same time are not compatible"u8;
        else if (options.HasFlag(Options.Increment) && arguments > 2)
            error = "ERR INCR option supports a single increment-element pair"u8;
        if (error.IsEmpty)
            return true;
        context.Reply.Error(error);
        return false;
    }

    /// <summary>Validates all scores up front, so that an invalid one leaves the set unchanged.</summary>
    private static bool TryValidateScores(CommandContext context, CommandArgs args, int first)
    {
        for (int index = first; index < args.Count; index += 2)
        {
            if (!context.TryDouble(args[index], out _))
                return false;
        }
        return true;
    }

    private static void ReplySkipped(CommandContext context, Options options)
    {
        if (options.HasFlag(Options.Increment))
            context.Reply.Null();
        else
            context.Reply.Integer(0);
    }
}
