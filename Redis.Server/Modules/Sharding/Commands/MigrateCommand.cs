namespace Redis.Server.Modules.Sharding;

/// <summary>
/// MIGRATE "" "" "" "" "" [AUTH2 user password] KEYS key ...: moves keys of one slot to the group that imports it.
/// Host, port, database, timeout and the other options of Redis's MIGRATE are accepted and ignored.
/// </summary>
internal sealed class MigrateCommand(IGroupView group, ShardingService sharding)
{
    private const int PortIndex = 2;
    private const int SingleKeyIndex = 3;
    private const int FirstOption = 6;
    private const int MaxLoginLength = 255;
    private const KeyFlags MigratedKeyFlags = KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete;

    public static Command Row { get; } = new LocalCommand<MigrateCommand>(
        "migrate", -6, CommandFlags.Write | CommandFlags.MovableKeys, AclCategories.Keyspace | AclCategories.Dangerous,
        self => self.Run,
        Keys.At(SingleKeyIndex, MigratedKeyFlags),
        Keys.RangeAfterKeyword("KEYS", -2, -1, MigratedKeyFlags | KeyFlags.Incomplete))
    { IsForbiddenInMulti = true, KeyParser = ParseKeys };

    /// <summary>
    /// Finds the keys after KEYS, and the single-key argument unless it is just an empty placeholder.
    /// </summary>
    private static bool ParseKeys(CommandArgs args, List<KeyPosition> keys)
    {
        int option = FirstOption;
        while (option < args.Count && !args.Is(option, "keys"u8))
        {
            if (args.Is(option, "auth2"u8))
                option += 3;
            else if (args.Is(option, "auth"u8))
                option += 2;
            else
                option++;
        }

        if (option + 1 >= args.Count || !args[SingleKeyIndex].IsEmpty)
            keys.Add(new KeyPosition(SingleKeyIndex, MigratedKeyFlags));

        for (int i = option + 1; i < args.Count; i++)
            keys.Add(new KeyPosition(i, MigratedKeyFlags));

        return true;
    }

    private LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool namesServer = Numbers.TryParseInteger(args[PortIndex], out long port) && port > 0;
        if (namesServer && !sharding.State.HasOthers)
        {
            string reason = Parse(args, out _, out _) ?? ShardState.NotMigratingError;
            return reply.Fail($"{reason}: to copy keys to another server, use DUMP and RESTORE");
        }

        if (!ShardCommands.IsLeader(group, reply))
            return LocalResult.Replied;

        if (Parse(args, out List<byte[]> keys, out (string, string)? login) is { } error)
            return reply.Fail(error);

        // A successful TryBegin needs an End. MigrateAsync calls it if there are keys to move.
        KeyMigration migration = sharding.Migration;
        if (!migration.TryBegin())
            return reply.Fail(KeyMigration.BusyError);

        string? refusal = RefusalOf(sharding.State, keys);
        if (refusal is null && keys.Exists(sharding.State.HasKeyToMigrate))
            return ShardCommands.Defer(client, MigrateAsync(migration, migration.Batches(keys), login));

        migration.End();
        if (refusal is not null)
            return reply.Fail(refusal);

        reply.BulkString("OK"u8);
        return LocalResult.Replied;
    }

    private static async Task<string?> MigrateAsync(KeyMigration migration, List<KeyBatch> batches,
        (string, string)? login)
    {
        try
        {
            return await migration.RunAsync(batches, login).ConfigureAwait(false);
        }
        finally
        {
            migration.End();
        }
    }

    /// <summary>Returns null on success, or an error reply.</summary>
    private static string? Parse(CommandArgs args, out List<byte[]> keys, out (string User, string Password)? login)
    {
        keys = [];
        login = null;
        if (args[SingleKeyIndex].Length > 0)
            return "ERR RedisRaft doesn't support old style single key migration";

        for (int i = FirstOption; i < args.Count; i++)
        {
            int left = args.Count - i - 1;
            if (args.Is(i, "keys"u8))
            {
                for (i++; i < args.Count; i++)
                    keys.Add(args[i].ToArray());
            }
            else if (args.Is(i, "auth2"u8) && left >= 2)
            {
                if (args[i + 1].Length > MaxLoginLength)
                    return "ERR username is too long: limited to 255 characters";
                if (args[i + 2].Length > MaxLoginLength)
                    return "ERR password is too long: limited to 255 characters";

                login = (ByteText.Decode(args[i + 1]), ByteText.Decode(args[i + 2]));
                i += 2;
            }
            else if (args.Is(i, "auth"u8) && left >= 1)
            {
                i++;
            }
            else if (!args.Is(i, "copy"u8) && !args.Is(i, "replace"u8))
            {
                return "ERR syntax error";
            }
        }

        return keys.Count == 0 ? "ERR Didn't provide any keys to migrate" : null;
    }

    /// <summary>The error reply if the keys cannot be migrated; otherwise null.</summary>
    private static string? RefusalOf(ShardState state, List<byte[]> keys)
    {
        int slot = KeySlot.Of(keys[0]);
        if (keys.Exists(key => KeySlot.Of(key) != slot))
            return SlotGuard.CrossSlot;

        if (state.MigrationRefusal is { } refusal)
            return refusal;

        if (state.Table is not { } table)
            return ShardState.NotMigratingError;

        ShardGroup? target = table.Owner(slot, SlotRole.Importing);
        if (table.Owner(slot, SlotRole.Stable) == table.Own)
            return ShardState.NotMigratingError;
        if (table.Serving(slot) != table.Own)
            return "ERR This RedisRaft cluster doesn't own these keys";
        if (target is null)
            return "ERR no RedisRaft cluster to import keys into";
        return target == table.Own ? "ERR trying to import keys into self RedisCluster" : null;
    }
}
