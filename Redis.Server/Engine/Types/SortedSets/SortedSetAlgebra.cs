using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>ZUNION, ZINTER, ZDIFF, and the forms that store or count the result.</summary>
internal static class SortedSetAlgebra
{
    private delegate SortedSetTable Operation(SortedSetAlgebraQuery query, CommandContext context);

    public static void ZUnion(CommandContext context, CommandArgs args) => Reply(context, args, Union);

    public static void ZInter(CommandContext context, CommandArgs args) => Reply(context, args, Intersect);

    public static void ZDiff(CommandContext context, CommandArgs args) => Reply(context, args, Subtract);

    public static void ZUnionStore(CommandContext context, CommandArgs args) =>
        ComputeAndStore(context, args, Union, "zunionstore"u8);

    public static void ZInterStore(CommandContext context, CommandArgs args) =>
        ComputeAndStore(context, args, Intersect, "zinterstore"u8);

    public static void ZDiffStore(CommandContext context, CommandArgs args) =>
        ComputeAndStore(context, args, Subtract, "zdiffstore"u8);

    public static void ZInterCard(CommandContext context, CommandArgs args)
    {
        if (SortedSetAlgebraQuery.Parse(context, args, 1, AlgebraForm.Count, isDifference: false) is not { } query)
            return;
        SortBySize(query.Sources);
        long count = 0;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (SortedSetSourceCursor cursor = query.Sources[0].Walk(); count < query.Limit && cursor.MoveNext();)
        {
            if (TryIntersect(context, query, cursor.Member.AsText(scratch), cursor.Score, out _))
                count++;
        }
        context.Reply.Integer(count);
    }

    /// <summary>
    /// Stores the result in <paramref name="key"/>, or deletes the key if the result is empty, and replies with the
    /// number of members. <paramref name="name"/> is the name of the keyspace event.
    /// </summary>
    public static void Store(CommandContext context, ReadOnlySpan<byte> key, SortedSetValue? result,
        ReadOnlySpan<byte> name)
    {
        if (result is { Count: > 0 })
        {
            context.Keyspace.Set(key, new RedisValue(result));
            context.Keyspace.SignalModified(key, EventClass.SortedSet, name);
        }
        else if (context.Keyspace.Remove(key))
        {
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }
        context.Reply.Integer(result?.Count ?? 0);
    }

    private static void ComputeAndStore(
        CommandContext context, CommandArgs args, Operation operation, ReadOnlySpan<byte> name)
    {
        bool isDifference = operation == Subtract;
        if (SortedSetAlgebraQuery.Parse(context, args, at: 2, AlgebraForm.Store, isDifference) is not { } query)
            return;
        context.Budget.OnReplacing(context.Keyspace, args[1]);
        SortedSetValue result = SortedSetValue.FromTable(operation(query, context), context.Options);

        // A Redis replica may not know AGGREGATE COUNT, so it receives the whole result. Charge that memory.
        if (!isDifference && SortedSetAlgebraQuery.UsesAggregateCount(args))
            context.Budget.ChargeEffect(result.CountedBytes);
        Store(context, args[1], result, name);
    }

    private static void Reply(CommandContext context, CommandArgs args, Operation operation)
    {
        bool isDifference = operation == Subtract;
        if (SortedSetAlgebraQuery.Parse(context, args, at: 1, AlgebraForm.Reply, isDifference) is not { } query)
            return;
        SortedSetTable result = operation(query, context);
        SortedSetReplies.Header(context.Reply, result.Count, query.HasScores);
        if (result.Count == 0)
            return;
        ScoreTreeCursor at = result.Order.Seek(0);
        for (int left = result.Count; left > 0; left--, at.MoveNext())
            SortedSetReplies.Entry(context.Reply, PackedElement.FromBytes(at.Member), at.Score, query.HasScores);
    }

    private static SortedSetTable Intersect(SortedSetAlgebraQuery query, CommandContext context)
    {
        SortBySize(query.Sources);
        SortedSetTable result = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (SortedSetSourceCursor cursor = query.Sources[0].Walk(); cursor.MoveNext();)
        {
            ReadOnlySpan<byte> member = cursor.Member.AsText(scratch);
            if (TryIntersect(context, query, member, cursor.Score, out double score))
                Add(result, member, score, context);
        }
        return result;
    }

    /// <summary>
    /// Returns whether a member of the first input is in all other inputs, and computes its aggregate score.
    /// <paramref name="first"/> is its score in the first input.
    /// </summary>
    private static bool TryIntersect(CommandContext context, SortedSetAlgebraQuery query, ReadOnlySpan<byte> member,
        double first, out double score)
    {
        SortedSetSource[] sources = query.Sources;
        score = sources[0].ApplyWeight(first);
        context.Request.Work += WorkCost.Lookup;
        for (int index = 1; index < sources.Length; index++)
        {
            context.Request.Work += WorkCost.Of(WorkCost.Lookup, member);
            if (!sources[index].TryGetScore(member, out double other))
                return false;

            // As in Redis, a NaN (0 times infinity) is left to Combine here, whereas ApplyWeight turns it into 0.
            score = Combine(score, other * sources[index].Weight, query.Aggregate);
        }
        return true;
    }

    private static SortedSetTable Union(SortedSetAlgebraQuery query, CommandContext context)
    {
        SortBySize(query.Sources);
        ElementTable<double> scores = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        foreach (SortedSetSource source in query.Sources)
        {
            for (SortedSetSourceCursor cursor = source.Walk(); cursor.MoveNext();)
            {
                double weighted = source.ApplyWeight(cursor.Score);
                ReadOnlySpan<byte> member = cursor.Member.AsText(scratch);
                context.Request.Work += WorkCost.Of(WorkCost.Lookup, member);
                uint hash = ElementTable<double>.HashOf(member);
                int index = scores.IndexOf(member, hash);
                if (index >= 0)
                {
                    scores.SetValue(index, Combine(scores.ValueAt(index), weighted, query.Aggregate));
                    continue;
                }

                context.Budget.ChargeTemporary(CountedSize.OrderedEntry + (long)member.Length);
                scores.AddNew(member, hash, weighted);
            }
        }
        for (int index = 0; index < scores.Count; index++)
            ChargeMember(context, scores.KeyAt(index));
        return SortedSetTable.FromScores(scores);
    }

    private static void Add(SortedSetTable result, ReadOnlySpan<byte> member, double score, CommandContext context)
    {
        ChargeMember(context, member);
        result.Set(member, score);
    }

    private static void ChargeMember(CommandContext context, ReadOnlySpan<byte> member)
    {
        context.Request.Work += WorkCost.Of(WorkCost.SortedElement, member);
        context.Budget.Charge(CountedSize.OrderedEntry + (long)member.Length);
    }

    private static SortedSetTable Subtract(SortedSetAlgebraQuery query, CommandContext context)
    {
        SortedSetSource[] sources = query.Sources;
        long total = 0;
        for (int index = 0; index < sources.Length; index++)
        {
            // Subtracting a set from itself leaves nothing.
            if (index > 0 && ReferenceEquals(sources[index].Value, sources[0].Value))
                return new SortedSetTable();
            total += sources[index].Count;
        }
        // As in Redis, choose the cheaper algorithm: look up each member in every other input, or copy the first input
        // and remove the others' members.
        bool isLookupCheaper = (long)sources[0].Count * sources.Length / 2 <= total;
        return isLookupCheaper ? SubtractByLookup(sources, context) : SubtractByRemoval(sources, context);
    }

    private static SortedSetTable SubtractByLookup(SortedSetSource[] sources, CommandContext context)
    {
        SortedSetTable result = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (SortedSetSourceCursor cursor = sources[0].Walk(); cursor.MoveNext();)
        {
            ReadOnlySpan<byte> member = cursor.Member.AsText(scratch);
            if (!IsInLaterInput(context, sources, member))
                Add(result, member, cursor.Score, context);
        }
        return result;
    }

    private static SortedSetTable SubtractByRemoval(SortedSetSource[] sources, CommandContext context)
    {
        SortedSetTable result = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (SortedSetSourceCursor cursor = sources[0].Walk(); cursor.MoveNext();)
            Add(result, cursor.Member.AsText(scratch), cursor.Score, context);
        for (int other = 1; other < sources.Length && result.Count > 0; other++)
        {
            for (SortedSetSourceCursor cursor = sources[other].Walk(); cursor.MoveNext();)
            {
                context.Request.Work += WorkCost.Of(WorkCost.Lookup, cursor.Member.Text);
                result.Remove(cursor.Member.AsText(scratch));
            }
        }
        return result;
    }

    /// <summary>Whether any input after the first contains the member.</summary>
    private static bool IsInLaterInput(CommandContext context, SortedSetSource[] sources, ReadOnlySpan<byte> member)
    {
        for (int other = 1; other < sources.Length; other++)
        {
            context.Request.Work += WorkCost.Of(WorkCost.Lookup, member);
            if (sources[other].TryGetScore(member, out _))
                return true;
        }
        return false;
    }

    private static double Combine(double score, double other, Aggregate aggregate)
    {
        if (aggregate == Aggregate.Sum)
        {
            double sum = score + other;
            // Adding +inf and -inf gives 0, as in Redis.
            return double.IsNaN(sum) ? 0 : sum;
        }
        bool takesOther = aggregate == Aggregate.Min ? other < score : other > score;
        return takesOther ? other : score;
    }

    /// <summary>
    /// Sorts the inputs stably by size. The order matters because floating-point addition is not associative.
    /// </summary>
    private static void SortBySize(SortedSetSource[] sources)
    {
        // Array.Sort is not stable, so each key has the size in its high half and the position in its low half.
        long[] order = new long[sources.Length];
        for (int index = 0; index < sources.Length; index++)
            order[index] = ((long)sources[index].Count << 32) | (uint)index;
        Array.Sort(order, sources);
    }
}
