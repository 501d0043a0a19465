using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// The commands for multiple databases: COPY, MOVE, SWAPDB, and SELECT inside transactions and scripts.
/// </summary>
internal static class DatabaseCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("copy", -3, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.Keyspace, Copy,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access),
            Keys.At(2, KeyFlags.Overwrite | KeyFlags.Update))
        { Traits = CommandTraits.ReportsTarget },
        new("move", 3, CommandFlags.Write | CommandFlags.Fast, AclCategories.Keyspace, Move,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Update)),
        new("swapdb", 3, CommandFlags.Write | CommandFlags.Fast, AclCategories.Keyspace | AclCategories.Dangerous,
            Swap)
        { Effect = EffectForm.AlwaysVerbatim },
    ];

    /// <summary>Selects the database for the remaining commands of a transaction or script.</summary>
    public static void Select(CommandContext context, CommandArgs args)
    {
        if (!TryParseDatabase(context, args[1], out int database, legacyError: Errors.NoSuchDatabase))
            return;
        context.Select(database);
        context.Reply.Ok();
    }

    public static void Copy(CommandContext context, CommandArgs args)
    {
        Keyspace from = context.Keyspace;
        ReadOnlySpan<byte> source = args[1], target = args[2];
        if (!TryParseCopy(context, args, out int database, out bool replace))
            return;
        Keyspace to = context.Databases[database];
        if (from == to && source.SequenceEqual(target))
        {
            context.Reply.Error(Errors.SameObject);
            return;
        }

        RedisValue value = from.Find(source);
        if (value.IsNone || (!to.FindForWrite(target).IsNone && !replace))
        {
            context.Reply.Integer(0);
            return;
        }

        // OnReplacing lets the copy reuse the old target's share of the limit for data, though both must fit into the
        // heap at once.
        context.Budget.OnReplacing(to, target);
        RedisValue copy = context.Budget.Clone(value);
        context.Request.Work += WorkCost.OfCopy(value);
        long expiry = from.ExpiryOf(source);
        RedisType replaced = to.Peek(target).Type;
        to.Remove(target); // as in Redis, an overwritten target counts as a new key
        to.Set(target, copy);
        if (expiry >= 0)
            to.SetExpiry(target, expiry);

        // The reserved elements of the old target must not be put back into the copy.
        ReservedKeys.Of(context)?.OnDeleted(database, target);
        to.SignalModified(target, EventClass.Generic, "copy_to"u8);
        to.NotifyReplaced(target, replaced, value.Type);
        context.Reply.Integer(1);
    }

    public static void Move(CommandContext context, CommandArgs args)
    {
        Keyspace from = context.Keyspace;
        ReadOnlySpan<byte> key = args[1];
        if (!CheckMultipleDatabases(context, "ERR MOVE is not allowed in cluster mode"u8)
            || !TryParseDatabase(context, args[2], out int database, legacyError: Errors.NotInteger))
        {
            return;
        }

        Keyspace to = context.Databases[database];
        if (from == to)
        {
            context.Reply.Error(Errors.SameObject);
            return;
        }

        // Elements that are reserved for blocked clients move too, even if reserving them has emptied the key.
        if (ReservedKeys.Of(context) is { } reserved && to.Peek(key).IsNone)
            reserved.OnMoved(key, database, key);

        RedisValue value = from.FindForWrite(key);
        if (value.IsNone || !to.FindForWrite(key).IsNone)
        {
            context.Reply.Integer(0);
            return;
        }

        long expiry = from.ExpiryOf(key);
        from.Remove(key);
        to.Set(key, value);
        if (expiry >= 0)
            to.SetExpiry(key, expiry);
        from.SignalModified(key);
        to.SignalModified(key);
        from.Notify(EventClass.Generic, "move_from"u8, key);
        to.Notify(EventClass.Generic, "move_to"u8, key);
        context.Reply.Integer(1);
    }

    public static void Swap(CommandContext context, CommandArgs args)
    {
        const long min = int.MinValue, max = int.MaxValue;
        if (!CheckMultipleDatabases(context, "ERR SWAPDB is not allowed in cluster mode"u8)
            || !context.TryInteger(args[1], min, max, out long first, "ERR invalid first DB index"u8)
            || !context.TryInteger(args[2], min, max, out long second, "ERR invalid second DB index"u8)
            || !CheckInRange(context, first) || !CheckInRange(context, second))
        {
            return;
        }

        if (first != second)
        {
            context.Databases[(int)first].Swap(context.Databases[(int)second]);

            // A swap sends no keyspace notifications, so the stream of changes must record a reset instead.
            context.State.Changes.Reset("swapdb"u8);
        }

        ReservedKeys.Of(context)?.OnSwapped((int)first, (int)second);
        context.Reply.Ok();
    }

    /// <summary>
    /// Parses a database number. Returns false after replying with an error. A number that exceeds 32 bits gets
    /// <paramref name="legacyError"/> while the cluster has members of earlier releases, so that all replicas reply
    /// alike.
    /// </summary>
    private static bool TryParseDatabase(
        CommandContext context, ReadOnlySpan<byte> argument, out int database, ReadOnlySpan<byte> legacyError)
    {
        database = 0;
        if (!context.TryInteger(argument, out long number))
            return false;
        if (number is < int.MinValue or > int.MaxValue)
        {
            if (context.Version < GroupVersion.Databases)
                context.Reply.Error(legacyError);
            else
                context.Reply.Error(Errors.NotInt32);
            return false;
        }

        database = (int)number;
        return CheckInRange(context, number);
    }

    private static bool CheckInRange(CommandContext context, long number)
    {
        if (number == 0)
            return true;
        if (!CheckMultipleDatabases(context, Errors.NoSuchDatabase))
            return false;
        if (number > 0 && number < context.Options.Databases)
            return true;
        context.Reply.Error(Errors.NoSuchDatabase);
        return false;
    }

    /// <summary>
    /// Whether databases other than 0 are available; if not, replies with an error. They are unavailable in a sharded
    /// cluster, and before <see cref="GroupVersion.Databases"/>.
    /// </summary>
    /// <remarks>
    /// A sharded cluster always replies with <paramref name="clusterModeError"/>. At an old group version, a client is
    /// told to upgrade the nodes instead. A script still gets the text that older members give, since it may store it.
    /// </remarks>
    private static bool CheckMultipleDatabases(CommandContext context, ReadOnlySpan<byte> clusterModeError)
    {
        bool isSharded = context.State.Slots is not null;
        if (context.Version >= GroupVersion.Databases && !isSharded)
            return true;
        context.Reply.Error(context.Request.RepliesToScript || isSharded ? clusterModeError : Errors.OnlyFirstDatabase);
        return false;
    }

    private static bool TryParseCopy(CommandContext context, CommandArgs args, out int database, out bool replace)
    {
        database = context.Keyspace.Number;
        replace = false;
        for (int i = 3; i < args.Count; i++)
        {
            if (args.Is(i, "replace"u8))
            {
                replace = true;
            }
            else if (args.Is(i, "db"u8) && i + 1 < args.Count)
            {
                if (!TryParseDatabase(context, args[++i], out database, legacyError: Errors.NotInteger))
                    return false;
            }
            else
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
        }

        return true;
    }
}
