namespace Redis.Server.Modules.Sharding;

/// <summary>
/// MIGRATE "" "" "" "" "" [AUTH2 user password] KEYS key ...: moves keys of one slot to the group that imports it.
/// Host, port, database, timeout and the other options of Redis's MIGRATE are accepted and ignored.
/// </summary>
internal static class MigrateCommand
{
    private const int KeyAt = 3;
    private const int FirstOption = 6;
    private const int MaxLoginLength = 255;
    private const KeyFlags MigratedKeyFlags = KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Delete;

    public static Command Row { get; } = new LocalCommand(
        "migrate", -6, CommandFlags.Write | CommandFlags.MovableKeys, AclCategories.Keyspace | AclCategories.Dangerous,
        Run,
        Keys.At(KeyAt, MigratedKeyFlags),
        Keys.RangeAfterKeyword("KEYS", -2, -1, MigratedKeyFlags | KeyFlags.Incomplete))
    { IsForbiddenInMulti = true, KeyParser = ParseKeys };

    /// <summary>
    /// Finds the key arguments: the single key, which is empty if KEYS is used, and the keys after KEYS.
    /// </summary>
    private static bool ParseKeys(CommandArgs args, List<KeyPosition> keys)
    {
        int option = FirstOption;
        while (option < args.Count && !args.Is(option, "keys"u8))
            option += args.Is(option, "auth2"u8) ? 3 : args.Is(option, "auth"u8) ? 2 : 1;

        if (option + 1 >= args.Count || !args[KeyAt].IsEmpty)
            keys.Add(new KeyPosition(KeyAt, MigratedKeyFlags));

        for (int i = option + 1; i < args.Count; i++)
            keys.Add(new KeyPosition(i, MigratedKeyFlags));

        return true;
    }

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!ShardCommands.IsLeader(client, reply))
            return true;

        KeyMigration migration = client.Services.Sharding.Migration;
        if (!TryParse(args, out List<byte[]> keys, out (string, string)? login, out string? error))
        {
            reply.Error(error!);
        }
        else if (!migration.TryBegin())
        {
            reply.Error(KeyMigration.BusyError);
        }
        else if (RefusalOf(client.Services.Sharding.State, keys) is { } refusal)
        {
            migration.End();
            reply.Error(refusal);
        }
        else if (!keys.Exists(key => !client.Services.Databases[0].Peek(key).IsNone
            || client.Services.Sharding.State.Moving.Includes(key)))
        {
            migration.End();
            reply.BulkString("OK"u8);
        }
        else
        {
            return ShardCommands.Defer(client, MigrateAsync(migration, migration.Batches(keys), login));
        }

        return true;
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

    private static bool TryParse(CommandArgs args, out List<byte[]> keys, out (string User, string Password)? login,
        out string? error)
    {
        keys = [];
        login = null;
        error = args[KeyAt].Length > 0 ? "ERR RedisRaft doesn't support old style single key migration" : null;
        for (int i = FirstOption; i < args.Count && error is null; i++)
        {
            int left = args.Count - i - 1;
            if (args.Is(i, "keys"u8))
            {
                for (i++; i < args.Count; i++)
                    keys.Add(args[i].ToArray());
            }
            else if (args.Is(i, "auth2"u8) && left >= 2)
            {
                string? tooLong = args[i + 1].Length > MaxLoginLength ? "username" : args[i + 2].Length > MaxLoginLength
                    ? "password" : null;
                error = tooLong is null ? null : $"ERR {tooLong} is too long: limited to 255 characters";
                login = (ByteText.Decode(args[i + 1]), ByteText.Decode(args[i + 2]));
                i += 2;
            }
            else if (args.Is(i, "auth"u8) && left >= 1)
            {
                i++;
            }
            else if (!args.Is(i, "copy"u8) && !args.Is(i, "replace"u8))
            {
                error = "ERR syntax error";
            }
        }

        error ??= keys.Count == 0 ? "ERR Didn't provide any keys to migrate" : null;
        return error is null;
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
        return table.Owner(slot, SlotRole.Stable) is { } stable
            ? (stable == table.Own ? ShardState.NotMigratingError
                : "ERR This RedisRaft cluster doesn't own these keys")
            : table.Owner(slot, SlotRole.Migrating) != table.Own ? "ERR This RedisRaft cluster doesn't own these keys"
            : target is null ? "ERR no RedisRaft cluster to import keys into"
            : target == table.Own ? "ERR trying to import keys into self RedisCluster"
            : null;
    }
}
