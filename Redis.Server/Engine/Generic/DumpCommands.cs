using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>DUMP and RESTORE. Their payloads are interchangeable with those of redis-server.</summary>
internal static class DumpCommands
{
    // The instructions that a script is charged for each byte of RESTORE's payload.
    private const long WorkPerPayloadByte = 4;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("dump", 2, CommandFlags.ReadOnly, AclCategories.Keyspace, Dump,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("restore", -4, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Keyspace | AclCategories.Dangerous,
            Restore,
            Keys.At(1, KeyFlags.Overwrite | KeyFlags.Update)) { Effect = EffectForm.Restored },
        new("restore-asking", -4, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Asking,
            AclCategories.Keyspace | AclCategories.Dangerous, Restore,
            Keys.At(1, KeyFlags.Overwrite | KeyFlags.Update)) { Effect = EffectForm.Restored },
    ];

    public static void Dump(CommandContext context, CommandArgs args)
    {
        RedisValue value = context.Keyspace.Find(args[1]);
        if (value.IsNone)
        {
            context.Reply.Null();
            return;
        }

        // The payload and the reply take one copy each. A collection's payload grows by doubling, and may take two.
        int copies = value.IsString ? 2 : 3;
        context.Budget.Charge(copies * value.CountedBytes);
        context.Request.Work += WorkCost.OfCopy(value);
        using DumpPayload payload = new();
        context.Reply.BulkString(payload.Write(value));
    }

    public static void Restore(CommandContext context, CommandArgs args)
    {
        if (!TryOptions(context, args, out RestoreOptions options))
            return;
        if (!options.Replaces && !context.Keyspace.FindForWrite(args[1]).IsNone)
        {
            context.Reply.Error("BUSYKEY Target key name already exists."u8);
            return;
        }

        if (!context.TryInteger(args[2], out long expiry))
            return;
        context.Budget.OnReplacing(context.Keyspace, args[1]);
        context.Request.Work += args[3].Length * WorkPerPayloadByte;
        if (expiry < 0)
            context.Reply.Error("ERR Invalid TTL value, must be >= 0"u8);
        else if (!DumpPayload.IsIntact(args[3], context.Options, context.Version))
            context.Reply.Error("ERR DUMP payload version or checksum are wrong"u8);
        else if (TryRead(context, args[3], out RedisValue value))
            Store(context, args[1], value, expiry, options);
    }

    /// <summary>Returns false after replying with an error.</summary>
    private static bool TryRead(CommandContext context, ReadOnlySpan<byte> payload, out RedisValue value)
    {
        long available = context.Budget.Available;
        if (DumpPayload.TryRead(
            payload, context.Options, context.Version, out value, out string? why, context.Budget.Charge))
        {
            // The reader's charges are estimates, and far too low for the groups and consumers of a stream.
            long covered = available - context.Budget.Available + payload.Length + MemoryRules.BytesPerWrite;
            if (context.Version >= GroupVersion.ChargedResults && value.CountedBytes > covered)
                context.Budget.Charge(value.CountedBytes - covered);
            return true;
        }

        context.Reply.Error(why is null ? "ERR Bad data format" : $"ERR Bad data format: the value is {why}");
        return false;
    }

    private static void Store(CommandContext context, ReadOnlySpan<byte> key, in RedisValue value, long expiry,
        RestoreOptions options)
    {
        context.Budget.ChargeEffect(value.CountedBytes);
        RedisType replaced = context.Keyspace.Peek(key).Type;
        bool isReplaced = options.Replaces && context.Keyspace.Remove(key);
        if (expiry != 0 && !options.IsAbsolute)
            expiry = unchecked(expiry + context.Now);
        // An expiry of 0 means none. A key that has already expired is not stored, but REPLACE still deletes the old
        // value.
        if (expiry != 0 && expiry <= context.ExpiryCutoff)
        {
            if (isReplaced)
                context.Keyspace.SignalModified(key, EventClass.Generic, "del"u8);
        }
        else
        {
            context.Keyspace.Set(key, value);
            if (expiry != 0)
                context.Keyspace.SetExpiry(key, expiry);
            context.Keyspace.RestoreUsage(key, options.IdleSeconds, options.Frequency);
            context.Keyspace.SignalModified(key, EventClass.Generic, "restore"u8);
            context.Keyspace.NotifyReplaced(key, replaced, value.Type);
        }

        context.Reply.Ok();
    }

    private static bool TryOptions(CommandContext context, CommandArgs args, out RestoreOptions options)
    {
        options = new RestoreOptions(Replaces: false, IsAbsolute: false, IdleSeconds: -1, Frequency: -1);
        for (int i = 4; i < args.Count; i++)
        {
            bool hasOperand = i + 1 < args.Count;
            if (Ascii.EqualsIgnoreCase(args[i], "replace"u8))
            {
                options = options with { Replaces = true };
            }
            else if (Ascii.EqualsIgnoreCase(args[i], "absttl"u8))
            {
                options = options with { IsAbsolute = true };
            }
            else if (hasOperand && options.Frequency < 0 && Ascii.EqualsIgnoreCase(args[i], "idletime"u8))
            {
                if (!TryOperand(context, args[++i], long.MaxValue, "ERR Invalid IDLETIME value, must be >= 0"u8,
                    out long seconds))
                {
                    return false;
                }

                options = options with { IdleSeconds = seconds };
            }
            else if (hasOperand && options.IdleSeconds < 0 && Ascii.EqualsIgnoreCase(args[i], "freq"u8))
            {
                if (!TryOperand(context, args[++i], byte.MaxValue, "ERR Invalid FREQ value, must be >= 0 and <= 255"u8,
                    out long frequency))
                {
                    return false;
                }

                options = options with { Frequency = frequency };
            }
            else
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
        }

        return true;
    }

    private static bool TryOperand(CommandContext context, ReadOnlySpan<byte> argument, long max,
        ReadOnlySpan<byte> error, out long value)
    {
        if (!context.TryInteger(argument, out value))
            return false;
        if (value >= 0 && value <= max)
            return true;
        context.Reply.Error(error);
        return false;
    }

    /// <summary>The options of RESTORE. IdleSeconds and Frequency exclude each other; -1 if not given.</summary>
    private readonly record struct RestoreOptions(bool Replaces, bool IsAbsolute, long IdleSeconds, long Frequency);
}
