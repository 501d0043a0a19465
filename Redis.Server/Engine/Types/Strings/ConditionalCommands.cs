using System.Globalization;
using System.IO.Hashing;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Conditional writes and deletes of strings: MSETEX, DELEX and DIGEST (Redis 8.4) and DELIFEQ (Valkey 9).
/// </summary>
internal static class ConditionalCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("msetex", -4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.MovableKeys, AclCategories.String,
            MSetEx, Keys.Counted(1, KeyFlags.Overwrite | KeyFlags.Update, step: 2))
        { Effect = EffectForm.Strings, Since = GroupVersion.Redis88 },
        new("delex", -2, CommandFlags.Write | CommandFlags.Fast, AclCategories.String, DelEx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete | KeyFlags.VariableFlags))
        {
            Effect = EffectForm.Expiry, // Redis replicas get a DEL if the key is gone
            Since = GroupVersion.Redis88,
            KeyFlagsOf = static args => (args.Count > 2 ? KeyFlags.ReadWrite : KeyFlags.Remove) | KeyFlags.Delete,
        },
        new("delifeq", 3, CommandFlags.Write | CommandFlags.Fast, AclCategories.String, DelIfEq,
            Keys.At(1, KeyFlags.Remove | KeyFlags.Delete)) { Effect = EffectForm.Expiry, Since = GroupVersion.Redis88 },
        new("digest", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.String, DigestOf,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Redis88 },
    ];

    private static void MSetEx(CommandContext context, CommandArgs args)
    {
        const int first = 2;
        if (!context.TryInteger(args[1], 1, int.MaxValue, out long count, "ERR invalid numkeys value"u8))
            return;
        if (count > (args.Count - first) / 2)
        {
            context.Reply.Error("ERR wrong number of key-value pairs"u8);
            return;
        }

        int end = first + ((int)count * 2);
        if (!SetOptions.TryParseMSetEx(args, end, out SetOptions options))
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }

        long expiresAt = 0;
        if (options.Expiry.IsSpecified && !options.Expiry.TryGetTime(context, "msetex", out expiresAt))
            return;
        for (int i = first; i < end; i += 2)
        {
            // NX or XX must hold for every key; otherwise nothing is set.
            bool exists = !context.Keyspace.FindForWrite(args[i]).IsNone;
            if (options.Allows(exists))
                continue;
            context.Reply.Integer(0);
            return;
        }

        for (int i = first; i < end; i += 2)
        {
            context.Keyspace.SetString(args[i], args[i + 1], options.KeepExpiry);
            if (options.Expiry.IsSpecified)
            {
                context.Keyspace.SetExpiry(args[i], expiresAt);
                context.Keyspace.Notify(EventClass.Generic, "expire"u8, args[i]);
            }

            context.Keyspace.SignalModified(args[i], EventClass.String, "set"u8);
        }

        context.Reply.Integer(1);
    }

    private static void DelEx(CommandContext context, CommandArgs args)
    {
        if (args.Count == 2)
        {
            Delete(context, args[1]);
            return;
        }

        if (args.Count != 4)
        {
            context.Reply.Error("ERR wrong number of arguments for 'delex' command"u8);
            return;
        }

        RedisValue value = context.Keyspace.FindForWrite(args[1]);
        context.Keyspace.RecordLookup(args[1], !value.IsNone);
        if (value.IsNone)
            context.Reply.Integer(0);
        else if (!value.IsString)
            context.Reply.Error("ERR Key should be of string type if conditions are specified"u8);
        else if (!ValueCondition.TryParse(args[2], args[3], out ValueCondition condition))
            context.Reply.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"u8);
        else if (condition.TryCompare(context, value, out bool isMet))
            DeleteIf(context, args[1], isMet);
    }

    private static void DelIfEq(CommandContext context, CommandArgs args)
    {
        if (!context.TryWriteString(args[1], out RedisValue value, out _))
            return;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        DeleteIf(context, args[1], !value.IsNone && value.AsSpan(scratch).SequenceEqual(args[2]));
    }

    private static void DigestOf(CommandContext context, CommandArgs args)
    {
        if (!context.TryReadString(args[1], out RedisValue value))
            return;
        if (value.IsNone)
        {
            context.Reply.Null();
            return;
        }

        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength], digits = stackalloc byte[16];
        XxHash3.HashToUInt64(value.AsSpan(scratch)).TryFormat(digits, out _, "x16", CultureInfo.InvariantCulture);
        context.Reply.BulkString(digits);
    }

    private static void DeleteIf(CommandContext context, ReadOnlySpan<byte> key, bool isMet)
    {
        if (isMet)
            Delete(context, key);
        else
            context.Reply.Integer(0);
    }

    private static void Delete(CommandContext context, ReadOnlySpan<byte> key)
    {
        bool isDeleted = context.Keyspace.Remove(key);
        if (isDeleted)
            context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        context.Reply.Integer(isDeleted);
    }
}
