using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The commands of hashes: https://redis.io/docs/latest/commands/?group=hash</summary>
internal static class HashCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("hset", -4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash, HSet,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update)),
        new("hmset", -4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash, HMSet,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update)),
        new("hsetnx", 4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash, HSetNx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Insert)),
        new("hget", 3, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Hash, HGet,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hmget", -3, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Hash, HMGet,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hgetall", 2, CommandFlags.ReadOnly, AclCategories.Hash, HGetAll,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hdel", -3, CommandFlags.Write | CommandFlags.Fast, AclCategories.Hash, HDel,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete)),
        new("hlen", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Hash, HLen,
            Keys.At(1, KeyFlags.ReadOnly)),
        new("hstrlen", 3, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Hash, HStrLen,
            Keys.At(1, KeyFlags.ReadOnly)),
        new("hexists", 3, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Hash, HExists,
            Keys.At(1, KeyFlags.ReadOnly)),
        new("hkeys", 2, CommandFlags.ReadOnly, AclCategories.Hash, HKeys,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hvals", 2, CommandFlags.ReadOnly, AclCategories.Hash, HVals,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hincrby", 4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash,
            HashCounters.HIncrBy,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update)),
        new("hincrbyfloat", 4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Hash,
            HashCounters.HIncrByFloat,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update)) { Effect = EffectForm.Field },
        new("hrandfield", -2, CommandFlags.ReadOnly, AclCategories.Hash, HashIteration.HRandField,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("hscan", -3, CommandFlags.ReadOnly, AclCategories.Hash, HashIteration.HScan,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
    ];

    private static void HSet(CommandContext context, CommandArgs args)
    {
        if (TrySetPairs(context, args, out int added))
            context.Reply.Integer(added);
    }

    private static void HMSet(CommandContext context, CommandArgs args)
    {
        if (TrySetPairs(context, args, out _))
            context.Reply.Ok();
    }

    private static void HSetNx(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryWriteOrCreate(context, args, out HashValue hash))
            return;
        if (hash.Contains(args[2], context.ExpiryCutoff))
        {
            context.Reply.Integer(0);
            return;
        }
        hash.Set(args[2], args[3], context.Options);
        context.Keyspace.AddChangedField(args[2]);
        context.Reply.Integer(1);
        HashAccess.OnFieldsChanged(context, args[1], hash, "hset"u8);
    }

    private static void HGet(CommandContext context, CommandArgs args)
    {
        if (HashAccess.TryRead(context, args[1], out HashValue? hash))
            ReplyField(context, hash, args[2]);
    }

    private static void HMGet(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash))
            return;
        context.Reply.ArrayHeader(args.Count - 2);
        for (int index = 2; index < args.Count; index++)
            ReplyField(context, hash, args[index]);
    }

    private static void HGetAll(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash))
            return;
        context.Reply.MapHeader(hash?.CountAt(context.ExpiryCutoff) ?? 0);
        hash?.WriteFields(context.Reply, context.ExpiryCutoff);
    }

    private static void HKeys(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash))
            return;
        context.Reply.ArrayHeader(hash?.CountAt(context.ExpiryCutoff) ?? 0);
        if (hash == null)
            return;
        for (HashCursor cursor = hash.EnumerateFields(context.ExpiryCutoff); cursor.MoveNext();)
            context.Reply.BulkString(cursor.Field);
    }

    private static void HVals(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash))
            return;
        context.Reply.ArrayHeader(hash?.CountAt(context.ExpiryCutoff) ?? 0);
        if (hash == null)
            return;
        for (HashCursor cursor = hash.EnumerateFields(context.ExpiryCutoff); cursor.MoveNext();)
            context.Reply.BulkString(cursor.Value);
    }

    private static void HDel(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryWrite(context, args, out HashValue? hash))
            return;
        int removed = 0;
        for (int index = 2; index < args.Count && hash is { Count: > 0 }; index++)
        {
            if (!hash.Remove(args[index]))
                continue;
            context.Keyspace.AddChangedField(args[index]);
            removed++;
        }
        if (removed > 0)
            HashAccess.OnFieldsRemoved(context, args[1], hash!, "hdel"u8);
        context.Reply.Integer(removed);
    }

    private static void HLen(CommandContext context, CommandArgs args)
    {
        if (HashAccess.TryRead(context, args[1], out HashValue? hash))
            context.Reply.Integer(hash?.CountAt(context.ExpiryCutoff) ?? 0);
    }

    private static void HStrLen(CommandContext context, CommandArgs args)
    {
        if (!HashAccess.TryRead(context, args[1], out HashValue? hash))
            return;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        if (hash != null && hash.TryGet(args[2], context.ExpiryCutoff, out PackedElement value))
            context.Reply.Integer(value.AsText(scratch).Length);
        else
            context.Reply.Integer(0);
    }

    private static void HExists(CommandContext context, CommandArgs args)
    {
        if (HashAccess.TryRead(context, args[1], out HashValue? hash))
            context.Reply.Integer(hash != null && hash.Contains(args[2], context.ExpiryCutoff));
    }

    /// <summary>Replies with the field's value, or null.</summary>
    public static void ReplyField(CommandContext context, HashValue? hash, ReadOnlySpan<byte> field)
    {
        if (hash != null && hash.TryGet(field, context.ExpiryCutoff, out PackedElement value))
            context.Reply.BulkString(value);
        else
            context.Reply.Null();
    }

    private static bool TrySetPairs(CommandContext context, CommandArgs args, out int added)
    {
        added = 0;
        if (args.Count % 2 == 1)
        {
            context.Reply.Error($"ERR wrong number of arguments for '{System.Text.Encoding.ASCII.GetString(args[0]).ToLowerInvariant()}' command");
            return false;
        }
        if (!HashAccess.TryWriteOrCreate(context, args, out HashValue hash))
            return false;
        added = SetPairs(context, hash, args, 2);
        HashAccess.OnFieldsChanged(context, args[1], hash, "hset"u8);
        return true;
    }

    /// <summary>
    /// Sets the field-value pairs from argument <paramref name="first"/> on, and returns the number of new fields.
    /// </summary>
    public static int SetPairs(CommandContext context, HashValue hash, CommandArgs args, int first,
        bool keepExpiry = false)
    {
        int longest = 0, size = 0;
        for (int index = first; index < args.Count; index++)
        {
            longest = Math.Max(longest, args[index].Length);
            size += ListPack.SizeOf(args[index]);
        }
        hash.PrepareForInsert(longest, size, context.Options);
        int added = 0;
        for (int index = first; index < args.Count; index += 2)
        {
            added += hash.Set(args[index], args[index + 1], context.Options, keepExpiry) ? 1 : 0;
            context.Keyspace.AddChangedField(args[index]);
        }
        return added;
    }
}
