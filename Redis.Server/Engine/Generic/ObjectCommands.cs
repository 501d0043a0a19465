using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>OBJECT: encoding, idle time and reference count of a value.</summary>
internal static class ObjectCommands
{
    /// <summary>
    /// Redis shares the integers from 0 up to this limit between keys, which OBJECT REFCOUNT reveals.
    /// </summary>
    private const long SharedIntegers = 10_000;

    // A script could store a reply that differs between nodes, so scripts get the leader's reply instead, from the
    // group version LeaderReplySince on.
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("object", -2, CommandFlags.None, AclCategories.None,
        [
            new("encoding", 3, CommandFlags.ReadOnly, AclCategories.Keyspace, Encoding, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply, LeaderReplySince = GroupVersion.AgreedEncodings },
            new("freq", 3, CommandFlags.ReadOnly, AclCategories.Keyspace, Freq, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply, LeaderReplySince = GroupVersion.Eviction },
            new("help", 2, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Keyspace, Help),
            new("idletime", 3, CommandFlags.ReadOnly, AclCategories.Keyspace, IdleTime, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply },
            new("refcount", 3, CommandFlags.ReadOnly, AclCategories.Keyspace, RefCount, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply, LeaderReplySince = GroupVersion.AgreedEncodings },
        ]),
    ];

    public static void Encoding(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out RedisValue value))
            return;
        // Before GroupVersion.NewerScriptReplies, scripts get the replies of Redis 7.0, which has no listpack encoding
        // for lists and sets.
        context.Reply.BulkString(value.Type switch
        {
            RedisType.List when context.Reply.UsesRedis70Format => "quicklist",
            RedisType.Set when context.Reply.UsesRedis70Format && value.Encoding == "listpack" => "hashtable",
            _ => value.Encoding,
        });
    }

    public static void Freq(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out _))
            return;
        if (FrequenciesOf(context) is { } usage)
            context.Reply.Integer(usage.CountOf(context.Keyspace.UsageOf(args[2])));
        else
            ReplyNotTracked(context, "not selected, access frequency"u8);
    }

    public static void IdleTime(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out _))
            return;
        if (FrequenciesOf(context) is not null)
            ReplyNotTracked(context, "selected, idle time"u8);
        else
            context.Reply.Integer(context.Keyspace.IdleSeconds(args[2], context.Step.LeaderClockNow));
    }

    public static void RefCount(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out RedisValue value))
            return;
        context.Reply.Integer(RefCountOf(value));
    }

    /// <summary>Returns the reference count that Redis would report: 1, except for shared integers.</summary>
    public static int RefCountOf(in RedisValue value) =>
        value.IsInteger && value.TryGetInteger(out long integer) && integer is >= 0 and < SharedIntegers
            ? int.MaxValue : 1;

    public static void Help(CommandContext context, CommandArgs args) => HelpReply.Write(context, "OBJECT");

    // Returns null unless this node counts accesses (LFU). It is always null at older group versions, whose scripts
    // must get the reply of a node that never counts them.
    private static KeyUsage? FrequenciesOf(CommandContext context) =>
        context.Version >= GroupVersion.Eviction ? context.Databases.Frequencies : null;

    private static void ReplyNotTracked(CommandContext context, ReadOnlySpan<byte> what) => context.Reply.Error(
        "ERR An LFU maxmemory policy is "u8, what,
        " not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."u8);

    /// <summary>Finds a value without updating its access time. If it is absent, writes the null reply.</summary>
    private static bool TryFind(CommandContext context, ReadOnlySpan<byte> key, out RedisValue value)
    {
        value = context.Keyspace.Peek(key);
        context.Keyspace.RecordLookup(key, !value.IsNone, notifiesMiss: false);
        if (value.IsNone)
            context.Reply.Null();
        return !value.IsNone;
    }
}
