using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>SINTER, SUNION, SDIFF, and the forms that store or count the result.</summary>
internal static class SetAlgebra
{
    public static void SInter(CommandContext context, CommandArgs args)
    {
        if (TryReadAll(context, args, 1, args.Count - 1, out SetValue?[] sets))
            ReplyIntersection(context, sets);
    }

    public static void SInterStore(CommandContext context, CommandArgs args)
    {
        if (TryReadForStore(context, args, out SetValue?[] sets))
            Store(context, args[1], Intersect(context, sets), "sinterstore"u8);
    }

    public static void SInterCard(CommandContext context, CommandArgs args)
    {
        if (!context.TryInteger(args[1], 1, long.MaxValue, out long keys, "ERR numkeys should be greater than 0"u8))
            return;
        if (keys > args.Count - 2)
        {
            context.Reply.Error("ERR Number of keys can't be greater than number of args"u8);
            return;
        }
        if (!TryParseLimit(context, args, 2 + (int)keys, out long limit)
            || !TryReadAll(context, args, 2, (int)keys, out SetValue?[] sets))
        {
            return;
        }

        IntersectionCursor cursor = new(context, sets);
        long count = 0;
        while (count < limit && cursor.MoveNext())
            count++;
        context.Reply.Integer(count);
    }

    public static void SUnion(CommandContext context, CommandArgs args)
    {
        if (TryReadAll(context, args, 1, args.Count - 1, out SetValue?[] sets))
            SetCommands.ReplyAll(context.Reply, Union(context, sets));
    }

    public static void SUnionStore(CommandContext context, CommandArgs args)
    {
        if (TryReadForStore(context, args, out SetValue?[] sets))
            Store(context, args[1], Union(context, sets), "sunionstore"u8);
    }

    public static void SDiff(CommandContext context, CommandArgs args)
    {
        if (TryReadAll(context, args, 1, args.Count - 1, out SetValue?[] sets))
            SetCommands.ReplyAll(context.Reply, Subtract(context, sets));
    }

    public static void SDiffStore(CommandContext context, CommandArgs args)
    {
        if (TryReadForStore(context, args, out SetValue?[] sets))
            Store(context, args[1], Subtract(context, sets), "sdiffstore"u8);
    }

    /// <summary>
    /// Parses "[LIMIT n]" from argument <paramref name="at"/> on; long.MaxValue means no limit. Returns false after
    /// replying with an error.
    /// </summary>
    public static bool TryParseLimit(CommandContext context, CommandArgs args, int at, out long limit)
    {
        limit = 0;
        for (int index = at; index < args.Count; index += 2)
        {
            if (!args.Is(index, "limit"u8) || index + 1 == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
            if (!context.TryInteger(args[index + 1], 0, long.MaxValue, out limit, "ERR LIMIT can't be negative"u8))
                return false;
        }
        if (limit == 0)
            limit = long.MaxValue;
        return true;
    }

    /// <summary>
    /// Whether a source repeats the first. Each lookup of a value that this node has packed yields another object, and
    /// a difference would then need memory that other nodes do not charge.
    /// </summary>
    public static bool IsFirstAgain(CommandContext context, CommandArgs args, int first, int index) =>
        index > 0 && context.Version >= GroupVersion.IsolatedScripts && args[first + index].SequenceEqual(args[first]);

    /// <summary>Looks up the sets; a missing key yields null. Returns false after a WRONGTYPE reply.</summary>
    private static bool TryReadAll(CommandContext context, CommandArgs args, int first, int count, out SetValue?[] sets)
    {
        sets = new SetValue?[count];
        for (int index = 0; index < count; index++)
        {
            if (!context.TryRead(args[first + index], out sets[index]))
                return false;
            if (IsFirstAgain(context, args, first, index))
                sets[index] = sets[0];
        }
        return true;
    }

    private static bool TryReadForStore(CommandContext context, CommandArgs args, out SetValue?[] sets)
    {
        context.Budget.OnReplacing(context.Keyspace, args[1]); // credits the memory of the destination's old value
        return TryReadAll(context, args, 2, args.Count - 2, out sets);
    }

    private static void Store(
        CommandContext context, ReadOnlySpan<byte> key, SetValue result, ReadOnlySpan<byte> eventName)
    {
        if (result.Count > 0)
        {
            context.Keyspace.Set(key, new RedisValue(result));
            context.Keyspace.SignalModified(key, EventClass.Set, eventName);
        }
        else if (context.Keyspace.Remove(key))
        {
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }
        context.Reply.Integer(result.Count);
    }

    private static void ReplyIntersection(CommandContext context, SetValue?[] sets)
    {
        RespWriter reply = context.Reply;
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        for (IntersectionCursor cursor = new(context, sets); cursor.MoveNext(); count++)
            reply.BulkString(cursor.Member);
        reply.EndDeferred(headerOffset, '~', count); // '~' marks a set in RESP3
    }

    private static SetValue Intersect(CommandContext context, SetValue?[] sets)
    {
        SetBuilder builder = new(context.Options, stackalloc int[SetBuilder.Slots]);
        for (IntersectionCursor cursor = new(context, sets); cursor.MoveNext();)
            Add(context, ref builder, cursor.Member);
        return builder.Result;
    }

    private static SetValue Union(CommandContext context, SetValue?[] sets)
    {
        SetBuilder builder = new(context.Options, stackalloc int[SetBuilder.Slots]);
        foreach (SetValue? set in sets)
        {
            if (set is null)
                continue;
            for (int index = 0; index < set.Count; index++)
                Add(context, ref builder, set[index]);
        }
        return builder.Result;
    }

    private static SetValue Subtract(CommandContext context, SetValue?[] sets)
    {
        // The difference is empty if the first set is missing, or is also one of the subtracted sets.
        if (sets[0] is not { } first || Array.IndexOf(sets, first, startIndex: 1) > 0)
            return SetValue.CreateIntegers();
        long totalMembers = 0;
        int existingSets = 0;
        foreach (SetValue? set in sets)
        {
            totalMembers += set?.Count ?? 0;
            existingSets += set == null ? 0 : 1;
        }
        // As in Redis, choose the cheaper algorithm: look up each member in every other set, or copy the first set and
        // remove the others' members.
        if ((long)first.Count * existingSets / 2 <= totalMembers)
            return SubtractByLookup(context, sets, first);
        return SubtractByRemoval(context, sets, first);
    }

    private static SetValue SubtractByLookup(CommandContext context, SetValue?[] sets, SetValue first)
    {
        // Try the largest sets first, because they are the most likely to contain a member.
        Array.Sort(sets, 1, sets.Length - 1,
            Comparer<SetValue?>.Create((a, b) => (b?.Count ?? 0).CompareTo(a?.Count ?? 0)));
        SetBuilder builder = new(context.Options, stackalloc int[SetBuilder.Slots]);
        for (int index = 0; index < first.Count; index++)
        {
            PackedElement member = first[index];
            if (!IsInAnyOther(context, sets, member))
                Add(context, ref builder, member);
        }
        return builder.Result;
    }

    private static SetValue SubtractByRemoval(CommandContext context, SetValue?[] sets, SetValue first)
    {
        SetValue result = Union(context, [first]);
        for (int other = 1; other < sets.Length && result.Count > 0; other++)
        {
            if (sets[other] is not { } subtracted)
                continue;
            for (int index = 0; index < subtracted.Count; index++)
            {
                context.Request.Work += WorkCost.Of(WorkCost.Lookup, subtracted[index].Text);
                result.Remove(subtracted[index]);
            }
        }
        return result;
    }

    private static void Add(CommandContext context, ref SetBuilder builder, scoped PackedElement member)
    {
        context.Budget.ChargeResult(builder.Result, member.Text.Length);
        context.Request.Work += WorkCost.Of(WorkCost.SetElement, member.Text);
        builder.Add(member);
    }

    /// <summary>Whether any set other than the first contains the member.</summary>
    private static bool IsInAnyOther(CommandContext context, SetValue?[] sets, PackedElement member)
    {
        for (int other = 1; other < sets.Length; other++)
        {
            context.Request.Work += WorkCost.Of(WorkCost.Lookup, member.Text);
            if (sets[other] is { } set && set.Contains(member))
                return true;
        }
        return false;
    }

    /// <summary>Enumerates an intersection by testing each member of the smallest set against the others.</summary>
    private ref struct IntersectionCursor
    {
        private readonly CommandContext _context;
        private readonly SetValue?[] _sets;
        private readonly int _count;
        private int _index = -1;

        public IntersectionCursor(CommandContext context, SetValue?[] sets)
        {
            _context = context;
            _sets = sets;
            int smallest = 0;
            for (int index = 1; index < sets.Length; index++)
            {
                if ((sets[index]?.Count ?? 0) < (sets[smallest]?.Count ?? 0))
                    smallest = index;
            }

            // A missing set counts as the smallest. Nothing is enumerated then, so IsInAll never meets a null.
            (sets[0], sets[smallest]) = (sets[smallest], sets[0]);
            _count = sets[0]?.Count ?? 0;
        }

        public readonly PackedElement Member => _sets[0]![_index];

        public bool MoveNext()
        {
            while (++_index < _count)
            {
                if (IsInAll())
                    return true;
            }
            return false;
        }

        private readonly bool IsInAll()
        {
            PackedElement member = Member;
            _context.Request.Work++;
            for (int other = 1; other < _sets.Length; other++)
            {
                _context.Request.Work += WorkCost.Of(WorkCost.Lookup, member.Text);
                if (!ReferenceEquals(_sets[other], _sets[0]) && !_sets[other]!.Contains(member))
                    return false;
            }
            return true;
        }
    }
}
