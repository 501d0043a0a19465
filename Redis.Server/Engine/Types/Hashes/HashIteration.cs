using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>HRANDFIELD and HSCAN.</summary>
/// <remarks>
/// A read cannot remove expired fields, so it must skip them. A hash's Count and FieldAt include them, whereas CountAt
/// and EnumerateFields see only the unexpired ("live") fields.
/// </remarks>
internal static class HashIteration
{
    public static void HRandField(CommandContext context, CommandArgs args)
    {
        if (args.Count == 2)
        {
            ReplyOneName(context, args[1]);
            return;
        }
        if (!TryParseCount(context, args, "withvalues"u8, out long count, out bool hasValues)
            || !HashAccess.TryRead(context, args[1], out HashValue? hash))
        {
            return;
        }

        if (hash == null || count == 0)
            context.Reply.EmptyArray();
        else if (count < 0)
            ReplyWithRepeats(context, hash, -count, hasValues);
        else
            ReplyDistinct(context, hash, count, hasValues);
    }

    public static void HScan(CommandContext context, CommandArgs args)
    {
        if (!ScanOptions.TryParseCursor(context, args[2], out ulong cursor)
            || !HashAccess.TryRead(context, args[1], out HashValue? hash))
        {
            return;
        }

        if (hash == null)
        {
            CollectionScan.ReplyEmpty(context);
            return;
        }
        if (!ScanOptions.TryParseOptions(context, args, 3, RedisType.Hash, cursor, out ScanOptions options))
            return;
        if (hash.Packed != null)
            ScanPacked(context, hash, options);
        else
            ScanTable(context, hash, options);
    }

    /// <summary>
    /// Parses "count [WITHVALUES]", or ZRANDMEMBER's "count [WITHSCORES]". Returns false after replying with an error.
    /// </summary>
    public static bool TryParseCount(CommandContext context, CommandArgs args, ReadOnlySpan<byte> withKeyword,
        out long count, out bool hasKeyword)
    {
        hasKeyword = args.Count == 4 && args.Is(3, withKeyword);
        if (!context.TryInteger(args[2], out count))
            return false;
        if (count == long.MinValue)
        {
            context.Reply.Error(
                "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"u8);
            return false;
        }
        if (args.Count > 4 || (args.Count == 4 && !hasKeyword))
        {
            context.Reply.Error(Errors.Syntax);
            return false;
        }
        if (hasKeyword && count is < -long.MaxValue / 2 or > long.MaxValue / 2)
        {
            context.Reply.Error(Errors.OutOfRange);
            return false;
        }
        return true;
    }

    private static void ReplyOneName(CommandContext context, ReadOnlySpan<byte> key)
    {
        if (!HashAccess.TryRead(context, key, out HashValue? hash))
            return;
        int firstLive = 0;
        if (hash == null)
            context.Reply.Null();
        else
            context.Reply.BulkString(RandomField(context, hash, context.Step.Random, ref firstLive).Name);
    }

    private static void ReplyWithRepeats(CommandContext context, HashValue hash, long count, bool hasValues)
    {
        ReplyHeader(context.Reply, count, hasValues);

        // In a log entry, nodes without the client discard the reply (IsMuted) and skip the loop. It therefore has its
        // own generator, so that Step.Random gives later commands the same numbers on all nodes.
        DeterministicRandom random = context.Step.ForkRandomForReply();
        int firstLive = 0;
        for (long left = count; left > 0 && !context.Reply.IsMuted; left--)
            ReplyField(context.Reply, RandomField(context, hash, random, ref firstLive), hasValues);
    }

    private static void ReplyDistinct(CommandContext context, HashValue hash, long count, bool hasValues)
    {
        int liveCount = hash.CountAt(context.ExpiryCutoff);
        ReplyHeader(context.Reply, Math.Min(count, liveCount), hasValues);
        if (count >= liveCount)
        {
            for (HashCursor cursor = hash.EnumerateFields(context.ExpiryCutoff); cursor.MoveNext();)
                ReplyField(context.Reply, new HashField(cursor.Field, cursor.Value), hasValues);
            return;
        }

        // Drawing by index avoids a walk through all fields, but is fast only in a hash table. Before the group version
        // Redis88Details, a hash with expiring fields is always walked. That rule must stay, because the methods pick
        // different fields, and a script in the log may have stored them.
        bool canDrawByIndex = hash.Packed == null
            && (hash.Expiry == null || context.Version >= GroupVersion.Redis88Details);
        bool hasExpiredFields = liveCount < hash.Count;
        bool areRetriesFew = liveCount - count >= hash.Count / 8; // even the last draw succeeds one time in eight
        if (canDrawByIndex && !hasExpiredFields)
            DrawByIndex(context, hash, (int)count, hasValues);
        else if (canDrawByIndex && areRetriesFew)
            DrawByIndexWithRetries(context, hash, (int)count, hasValues);
        else
            DrawByWalking(context, hash, (int)count, liveCount, hasValues);
    }

    private static void DrawByIndex(CommandContext context, HashValue hash, int count, bool hasValues)
    {
        foreach (int index in Sample.Distinct(context, count, hash.Count))
            ReplyField(context.Reply, hash.FieldAt(index), hasValues);
    }

    private static void DrawByWalking(CommandContext context, HashValue hash, int count, int liveCount, bool hasValues)
    {
        IReadOnlySet<int> picked = Sample.Distinct(context, count, liveCount);
        HashCursor next = hash.EnumerateFields(context.ExpiryCutoff);
        for (int index = 0; next.MoveNext(); index++)
        {
            if (picked.Contains(index))
                ReplyField(context.Reply, new HashField(next.Field, next.Value), hasValues);
        }
    }

    private static void DrawByIndexWithRetries(CommandContext context, HashValue hash, int count, bool hasValues)
    {
        HashSet<int> picked = new(count);
        while (picked.Count < count)
        {
            int index = context.Step.Random.Next(hash.Count);
            HashField field = hash.FieldAt(index);
            if (!hash.IsExpired(field.Name.Text, context.ExpiryCutoff) && picked.Add(index))
                ReplyField(context.Reply, field, hasValues);
        }
    }

    /// <summary>
    /// Picks a random unexpired field, of which there must be one. All fields before <paramref name="firstLive"/> have
    /// expired. The caller keeps it between calls, so that the fallback scan does not start over.
    /// </summary>
    private static HashField RandomField(
        CommandContext context, HashValue hash, DeterministicRandom random, ref int firstLive)
    {
        // Expired fields must not be returned. If nearly all have expired, fall back to the first live one.
        const int MaxTries = 100;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (int tries = 0; tries < MaxTries; tries++)
        {
            HashField field = hash.FieldAt(random.Next(hash.Count));
            if (!hash.IsExpired(field.Name.AsText(scratch), context.ExpiryCutoff))
                return field;
        }
        while (hash.IsExpired(hash.FieldAt(firstLive).Name.AsText(scratch), context.ExpiryCutoff))
            firstLive++;
        return hash.FieldAt(firstLive);
    }

    /// <summary>A small hash is returned as a whole, whatever COUNT says.</summary>
    private static void ScanPacked(CommandContext context, HashValue hash, ScanOptions options)
    {
        CollectionScan.ReplyCursor(context, 0);
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (HashCursor cursor = hash.EnumerateFields(context.ExpiryCutoff); cursor.MoveNext();)
        {
            ReadOnlySpan<byte> name = cursor.Field.AsText(scratch);
            if (!options.Matches(name))
                continue;
            context.Reply.BulkString(name);
            if (!options.OmitsValues)
                context.Reply.BulkString(cursor.Value);
            count += options.OmitsValues ? 1 : 2;
        }
        context.Reply.EndDeferred(headerOffset, '*', count);
    }

    private static void ScanTable(CommandContext context, HashValue hash, ScanOptions options)
    {
        // Cursors refer to buckets. For a small hash that is stored without any, this builds a temporary table.
        ElementTable<byte> table = hash.ToTable();
        // In log entries of release 0.1.0, scripts must get that release's cursors (ScanBuckets).
        List<int> found = CollectionScan.Collect(
            options, context.Reply.UsesRedis70Format ? table.ScanBuckets : table.Scan, out ulong cursor);
        CollectionScan.ReplyCursor(context, cursor);
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        foreach (int index in found)
        {
            HashField pair = hash.FieldAt(index);
            if (!options.Matches(pair.Name.Text) || hash.IsExpired(pair.Name.Text, context.ExpiryCutoff))
                continue;
            context.Reply.BulkString(pair.Name);
            if (!options.OmitsValues)
                context.Reply.BulkString(pair.Value);
            count += options.OmitsValues ? 1 : 2;
        }
        context.Reply.EndDeferred(headerOffset, '*', count);
    }

    private static void ReplyHeader(RespWriter reply, long count, bool hasValues)
    {
        // RESP2 lists fields and values in one flat array. RESP3 nests each pair.
        long length = hasValues && reply.Version == 2 ? count * 2 : count;
        reply.ArrayHeader((int)Math.Min(length, int.MaxValue));
    }

    private static void ReplyField(RespWriter reply, HashField field, bool hasValue)
    {
        if (hasValue && reply.Version == 3)
            reply.ArrayHeader(2);
        reply.BulkString(field.Name);
        if (hasValue)
            reply.BulkString(field.Value);
    }
}
