using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>Finding keys: KEYS, SCAN, RANDOMKEY.</summary>
internal static class ScanCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("keys", 2, CommandFlags.ReadOnly, AclCategories.Keyspace | AclCategories.Dangerous, ListKeys)
        { Traits = CommandTraits.CoversOneGroup },
        new("scan", -2, CommandFlags.ReadOnly, AclCategories.Keyspace, Scan)
        { Traits = CommandTraits.CoversOneGroup },
        new("randomkey", 1, CommandFlags.ReadOnly, AclCategories.Keyspace, RandomKey)
        { Traits = CommandTraits.CoversOneGroup },
    ];

    public static void ListKeys(CommandContext context, CommandArgs args)
    {
        context.Databases.Past?.RequireUnchangedKeys();
        Keyspace keyspace = context.Keyspace;
        ReadOnlySpan<byte> pattern = args[1];
        bool matchesAll = pattern.SequenceEqual("*"u8);
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        for (int i = 0; i < keyspace.Count; i++)
        {
            if ((!matchesAll && !Glob.Matches(pattern, keyspace.KeyAt(i))) || keyspace.IsExpiredAt(i))
                continue;
            context.Reply.BulkString(keyspace.KeyAt(i));
            count++;
        }

        context.Reply.EndDeferred(headerOffset, '*', count);
    }

    public static void Scan(CommandContext context, CommandArgs args)
    {
        if (!ScanOptions.TryParse(context, args, 1, RedisType.None, out ScanOptions options))
            return;
        context.Databases.Past?.RequireUnchangedKeys();
        Keyspace keyspace = context.Keyspace;
        List<int> found = [];
        ulong cursor = options.Cursor;
        // As in Redis, bound the number of steps so that a sparse table cannot make one call slow.
        long steps = options.Count > long.MaxValue / 10 ? long.MaxValue : options.Count * 10;
        do
        {
            // In log entries of release 0.1.0, scripts get that release's reply format and cursors. A script can
            // store a cursor, so the cursors must be the same on all replicas.
            cursor = context.Reply.UsesRedis70Format
                ? keyspace.ScanBuckets(cursor, found)
                : keyspace.Scan(cursor, found);
        }
        while (cursor != 0 && steps-- > 0 && found.Count < options.Count);

        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(cursor.ToString(System.Globalization.CultureInfo.InvariantCulture));
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        foreach (int index in found)
        {
            ReadOnlySpan<byte> key = keyspace.KeyAt(index);
            if (!options.Matches(key) || !options.MatchesType(keyspace.ValueAt(index)) || keyspace.IsExpiredAt(index))
                continue;
            context.Reply.BulkString(key);
            count++;
        }

        context.Reply.EndDeferred(headerOffset, '*', count);
    }

    public static void RandomKey(CommandContext context, CommandArgs args)
    {
        context.Databases.Past?.RequireUnchangedKeys();
        Keyspace keyspace = context.Keyspace;
        // Expired keys must not be returned. Like Redis, stop after 100 tries if nearly all have expired.
        const int MaxTries = 100;
        for (int tries = 0; tries < MaxTries && keyspace.Count > 0; tries++)
        {
            int index = context.Step.Random.Next(keyspace.Count);
            if (keyspace.IsExpiredAt(index))
                continue;
            context.Reply.BulkString(keyspace.KeyAt(index));
            return;
        }

        context.Reply.Null();
    }
}
