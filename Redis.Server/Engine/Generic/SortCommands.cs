using System.Numerics;
using System.Runtime.CompilerServices;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>SORT and SORT_RO: https://redis.io/docs/latest/commands/sort/</summary>
internal static class SortCommands
{
    private const AclCategories Categories =
        AclCategories.Set | AclCategories.SortedSet | AclCategories.List | AclCategories.Dangerous;

    // Request.Work is what a calling script is charged, in Lua instructions.
    private const long WorkPerComparison = 3;

    private const KeyFlags Reads = KeyFlags.ReadOnly | KeyFlags.Access;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("sort", -2, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.MovableKeys, Categories, Sort,
            Keys.At(1, Reads), Keys.Unknown(Reads), Keys.Unknown(KeyFlags.Overwrite | KeyFlags.Update))
        {
            Effect = EffectForm.Stored,
            Traits = CommandTraits.NeedsCallerRights,
            ExtraKeyFinder = FindStoreAsOlderReleases,
            KeyParser = ParseKeys,
        },
        new("sort_ro", -2, CommandFlags.ReadOnly | CommandFlags.MovableKeys, Categories, SortReadOnly,
            Keys.At(1, Reads), Keys.Unknown(Reads))
        { Traits = CommandTraits.NeedsCallerRights, ExtraKeyFinder = FindStoreAsOlderReleases },
    ];

    public static void Sort(CommandContext context, CommandArgs args) => Run(context, args, mayStore: true);

    public static void SortReadOnly(CommandContext context, CommandArgs args) => Run(context, args, mayStore: false);

    /// <summary>
    /// Finds the source key and the STORE key; the last STORE counts. The keys that BY and GET read depend on the data,
    /// so they are not reported.
    /// </summary>
    private static bool ParseKeys(CommandArgs args, List<KeyPosition> keys)
    {
        int store = 0;
        for (int i = 2; i + 1 < args.Count; i++)
        {
            if (args.Is(i, "limit"u8))
                i += 2;
            else if (args.Is(i, "get"u8) || args.Is(i, "by"u8))
                i++;
            else if (args.Is(i, "store"u8))
                store = ++i;
        }

        keys.Add(new KeyPosition(1, Reads));
        if (store > 0)
            keys.Add(new KeyPosition(store, KeyFlags.Overwrite | KeyFlags.Update));
        return true;
    }

    /// <summary>
    /// Finds the STORE key as older releases do. SORT uses this until all members support
    /// <see cref="GroupVersion.ParsedKeys"/>, so that they agree on its keys. SORT_RO always uses it.
    /// Unlike <see cref="ParseKeys"/>, this misreads a destination key named like an option, such as "get".
    /// </summary>
    private static bool FindStoreAsOlderReleases(CommandArgs args, List<KeyPosition> keys)
    {
        // Keep only the source key, which is argument 1.
        if (keys.Count > 0)
            keys.RemoveAll(key => key.Position > 1);
        int store = -1;
        for (int i = 2; i < args.Count; i++)
        {
            if (args.Is(i, "limit"u8))
                i += 2;
            else if (args.Is(i, "get"u8) || args.Is(i, "by"u8))
                i++;
            else if (args.Is(i, "store"u8) && i + 1 < args.Count)
                store = i + 1;
        }

        if (store >= 0)
            keys.Add(new KeyPosition(store, KeyFlags.Overwrite | KeyFlags.Update));
        return true;
    }

    private static void Run(CommandContext context, CommandArgs args, bool mayStore)
    {
        if (SortOptions.TryRead(context, args, mayStore) is not { } options)
            return;
        RedisValue source = context.Keyspace.Find(args[1]);
        if (!source.IsNone && source.Type is not (RedisType.List or RedisType.Set or RedisType.SortedSet))
        {
            context.Reply.Error(Errors.WrongType);
            return;
        }

        // In Redis, SORT permanently converts a listpack sorted set to a skiplist. SORT_RO must not write, so it skips
        // the conversion.
        if (mayStore && source.Object is SortedSetValue { Packed: not null })
        {
            ((SortedSetValue)context.Keyspace.FindForWrite(args[1]).Object!).ConvertToTable();
            context.Databases.Journal.OnChanged(context.Keyspace.Number, args[1], JournalMarks.ValueChanged);
        }

        // A constant BY pattern (one without '*') disables sorting.
        bool mustSort = options.By is not { IsConstant: true };
        if (!mustSort && source.Type == RedisType.Set && options.HasStore)
        {
            // A set has no defined order, so sort it anyway to make the stored result deterministic.
            mustSort = true;
            options.IsAlphabetic = true;
            options.By = null;
        }

        Range limit = Limit(options, source.Object?.Count ?? 0);
        ReadOnlySpan<SortItem> wanted;
        if (mustSort)
        {
            SortItem[] items = CopyElements(context, source, Range.All, isReversed: false);
            if (!TryAssignWeights(context, options, items))
            {
                context.Reply.Error("ERR One or more scores can't be converted into double"u8);
                return;
            }

            SortByWeight(context, options, items, limit);
            wanted = items.AsSpan()[limit];
        }
        else
        {
            // Lists and sorted sets keep their own order, reversed for DESC. A set has no order to reverse.
            bool isReversed = options.IsDescending && source.Type != RedisType.Set;
            wanted = CopyElements(context, source, limit, isReversed);
        }

        context.Request.Work += (long)wanted.Length * options.Get.Count * 2 * WorkCost.Lookup;
        if (options.HasStore)
            Store(context, args[options.StoreKeyIndex], options, wanted);
        else
            Reply(context, options, wanted);
    }

    /// <summary>
    /// Returns the elements in a range. If reversed, the range counts from the end and the order is descending.
    /// </summary>
    private static SortItem[] CopyElements(CommandContext context, in RedisValue source, Range range, bool isReversed)
    {
        int length = source.Object?.Count ?? 0;
        (int first, int count) = range.GetOffsetAndLength(length);
        if (isReversed)
            first = length - first - count;
        context.Budget.ChargeTemporary((long)count * Unsafe.SizeOf<SortItem>());
        SortItem[] items = new SortItem[count];
        int next = 0;
        switch (source.Object)
        {
            case QuickList list:
                context.Request.Work += Math.Min(first, length - first) / WorkCost.SkippedElements;
                for (QuickListCursor at = list.Seek(first); next < count; at = at.Next())
                    items[next++].Element = ChargeAndCopy(context, at.Element);
                break;
            case SetValue set:
                for (; next < count; next++)
                    items[next].Element = ChargeAndCopy(context, set[first + next]);
                break;
            case SortedSetValue set when count > 0:
                SortedSetCursor cursor = set.Seek(first);
                for (; next < count; next++)
                {
                    items[next].Element = ChargeAndCopy(context, cursor.Member);
                    if (next + 1 < count)
                        cursor.MoveNext();
                }

                break;
        }

        if (isReversed)
            Array.Reverse(items);
        return items;
    }

    /// <summary>Returns false if a numeric sort meets a weight that is not a number.</summary>
    private static bool TryAssignWeights(CommandContext context, SortOptions options, SortItem[] items)
    {
        bool areAllNumbers = true;
        for (int i = 0; i < items.Length; i++)
        {
            ref SortItem item = ref items[i];
            item.Position = i;
            item.Weight = WeightOf(context, options, item.Element);
            if (!options.IsAlphabetic && item.Weight != null)
                areAllNumbers &= TryParseScore(context, item.Weight, out item.Score);
        }

        return areAllNumbers;
    }

    /// <summary>
    /// Equal items normally keep their order. With ALPHA, BY and LIMIT together, Redis uses an unstable partial sort,
    /// whose order of equal items is reproduced here.
    /// </summary>
    private static void SortByWeight(CommandContext context, SortOptions options, SortItem[] items, Range wanted)
    {
        context.Request.Work += WorkPerComparison * items.Length * BitOperations.Log2((uint)items.Length);
        int direction = options.IsDescending ? -1 : 1;
        Comparison<SortItem> compare = options.IsAlphabetic ? CompareBytes : CompareScores;
        (int start, int count) = wanted.GetOffsetAndLength(items.Length);
        bool isLimited = count < items.Length && count > 0;
        if (options is { IsAlphabetic: true, By: not null } && isLimited
            && context.Version >= GroupVersion.RedisTieOrder)
        {
            new PartialSort<SortItem>(items, (a, b) => direction * compare(a, b), CompareStable)
                .Run(start, start + count - 1);
        }
        else if (isLimited)
        {
            // This order has no ties, so the range gets the same items as from a full sort.
            new PartialSort<SortItem>(items, CompareStable, CompareStable).Run(start, start + count - 1);
        }
        else
        {
            Array.Sort(items, CompareStable);
        }

        int CompareStable(SortItem a, SortItem b)
        {
            int order = direction * compare(a, b);
            return order != 0 ? order : a.Position - b.Position;
        }
    }

    /// <summary>The value by which an element is sorted; null if the BY pattern finds none.</summary>
    private static byte[]? WeightOf(CommandContext context, SortOptions options, byte[] element)
    {
        byte[] weight;
        if (options.By == null)
            weight = element;
        else if (options.By.TryFind(context, element, out PackedElement found))
            weight = ChargeAndCopy(context, found);
        else
            return null;

        // Without STORE, Redis compares with strcoll, which stops at a NUL.
        if (options.IsAlphabetic && !options.HasStore)
        {
            int end = Array.IndexOf(weight, (byte)0);
            if (end >= 0)
                return ChargeAndCopy(context, PackedElement.FromBytes(weight.AsSpan(0, end)));
        }

        return weight;
    }

    private static int CompareScores(SortItem a, SortItem b)
        => a.Score != b.Score ? a.Score.CompareTo(b.Score) : a.Element.AsSpan().SequenceCompareTo(b.Element);

    private static int CompareBytes(SortItem a, SortItem b)
    {
        if (a.Weight == null || b.Weight == null)
            return (a.Weight == null ? 0 : 1) - (b.Weight == null ? 0 : 1); // a missing weight comes first
        return a.Weight.AsSpan().SequenceCompareTo(b.Weight);
    }

    /// <summary>
    /// Parses a sort weight strictly, as ZADD does. Parsing is lenient instead, as in older Redis versions, if the
    /// server emulates the replies of Redis 7.0 or the command came from an upstream Redis. Lenient parsing follows
    /// strtod: the text ends at a NUL, leading space is skipped, and empty text is 0.
    /// </summary>
    private static bool TryParseScore(CommandContext context, ReadOnlySpan<byte> text, out double score)
    {
        if (context.UsesRedis88Replies && !context.Request.IsFromSource)
            return Numbers.TryParseDouble(text, out score);
        int end = text.IndexOf((byte)0);
        if (end >= 0)
            text = text[..end];
        score = 0;
        return text.IsEmpty || Numbers.TryParseDouble(text.TrimStart(" \t\n\v\f\r"u8), out score);
    }

    /// <summary>Returns the range of elements that LIMIT selects.</summary>
    private static Range Limit(SortOptions options, int length)
    {
        int start = (int)Math.Clamp(options.LimitStart, 0, length);
        long count = options.LimitCount < 0 ? length : options.LimitCount;
        return start..(int)Math.Min(length, start + Math.Min(count, length));
    }

    private static void Reply(CommandContext context, SortOptions options, ReadOnlySpan<SortItem> items)
    {
        context.Reply.ArrayHeader(items.Length * Math.Max(1, options.Get.Count));
        foreach (ref readonly SortItem item in items)
        {
            if (options.Get.Count == 0)
                context.Reply.BulkString(item.Element);
            foreach (SortPattern pattern in options.Get)
            {
                if (pattern.TryFind(context, item.Element, out PackedElement found))
                    context.Reply.BulkString(found);
                else
                    context.Reply.Null();
            }
        }
    }

    private static void Store(CommandContext context, ReadOnlySpan<byte> key, SortOptions options,
        ReadOnlySpan<SortItem> items)
    {
        context.Budget.OnReplacing(context.Keyspace, key); // the old value's memory is credited against the result
        QuickList list = new(context.Options.ListMaxListpackSize);
        foreach (ref readonly SortItem item in items)
        {
            if (options.Get.Count == 0)
                Push(context, list, PackedElement.FromBytes(item.Element));
            foreach (SortPattern pattern in options.Get)
                Push(context, list, pattern.TryFind(context, item.Element, out PackedElement found) ? found : default);
        }

        int count = list.Count;
        if (count > 0)
        {
            context.Budget.ChargeEffect(list.CountedBytes); // Redis replicas are sent a copy of the result
            context.Keyspace.Set(key, new RedisValue(list));
            context.Keyspace.SignalModified(key, EventClass.List, "sortstore"u8);
        }
        else if (context.Keyspace.Remove(key))
        {
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }

        context.Reply.Integer(count);
    }

    private static void Push(CommandContext context, QuickList list, PackedElement element)
    {
        context.Budget.ChargeResult(list, element.Text.Length);
        context.Request.Work += WorkCost.Of(WorkCost.Lookup, element.Text);
        list.PushTail(element.AsText(stackalloc byte[Numbers.MaxIntegerLength]), context.Options);
    }

    private static byte[] ChargeAndCopy(CommandContext context, PackedElement element)
    {
        context.Budget.ChargeTemporary(HeapSize.Array(element.IsInteger ? sizeof(long) : element.Text.Length));
        context.Request.Work += WorkCost.Of(WorkCost.SetElement, element.Text);
        return element.ToArray();
    }

    private struct SortItem
    {
        public byte[] Element;

        // The value to sort by: the element itself, or what the BY pattern finds for it (null if nothing).
        public byte[]? Weight;
        public double Score; // the weight as a number, unless ALPHA is given
        public int Position;
    }
}
