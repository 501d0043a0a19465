using System.Globalization;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The sequence number of an import, by which the target group detects duplicate and delayed imports of a slot.
/// </summary>
/// <param name="Lock">
/// The source group's log entry that locked the keys, or that began copying a large value. RAFT.IMPORT names this entry
/// as "term:index". An operator may leave out the index, which is then 0.
/// </param>
/// <param name="Chunk">
/// The chunk number, from 1, if a large value is sent in chunks; 0 if the import holds complete values.
/// </param>
internal readonly record struct ImportNumber(EntryId Lock, int Chunk)
{
    public bool IsBefore(ImportNumber other) => Lock < other.Lock || (Lock == other.Lock && Chunk < other.Chunk);
}

/// <summary>
/// Writes and parses <c>RAFT.IMPORT term session key dump [key dump ...]</c>, which sends migrating keys to their new
/// group. <c>session</c> identifies the migration. In place of the term, MIGRATE sends term:index of the entry that
/// locked the keys. A large value is sent in chunks: each request then has term:index:chunk-number and a single key.
/// That key's dump argument holds commands that build the value.
/// </summary>
internal static class ImportRequest
{
    private const int FirstKey = 3;

    /// <summary>Serializes keys of one slot. Must run right after the entry that locked them is applied.</summary>
    public static byte[] Build(ShardState state, Keyspace keyspace, EntryId number, IReadOnlyList<byte[]> keys,
        TimeShift shift = default)
    {
        using DumpPayload dump = new();
        using RespWriter request = Begin(state, keys[0], keys.Count,
            string.Create(CultureInfo.InvariantCulture, $"{number.Term}:{number.Index}"));
        foreach (byte[] key in keys)
        {
            RedisValue value = keyspace.Peek(key);
            request.BulkString(key);
            request.BulkString(value.IsNone ? Imports.Deleted
                : Imports.Pack(dump, WithShiftedFields(value, shift), shift.Apply(keyspace.ExpiryOf(key))));
        }

        return request.Written.ToArray();
    }

    /// <summary>A chunk of a large value: the commands that build or change it.</summary>
    public static byte[] BuildChunk(ShardState state, ImportNumber number, byte[] key, byte[] commands)
    {
        using RespWriter request = Begin(state, key, 1,
            string.Create(CultureInfo.InvariantCulture, $"{number.Lock.Term}:{number.Lock.Index}:{number.Chunk}"));
        request.BulkString(key);
        request.BulkString(commands);
        return request.Written.ToArray();
    }

    /// <summary>Converts a request to its log entry; returns null and an error reply if it is invalid.</summary>
    public static ShardWriter? Read(CommandArgs args, out string error)
    {
        long session = -1;
        ImportNumber number = default;
        if ((args.Count - FirstKey) % 2 != 0)
            error = "ERR wrong number of arguments for 'raft.import' command";
        else if (!TryParseNumber(args[1], out number))
            error = "ERR failed to parse raft term";
        else if (!Numbers.TryParseInteger(args[2], out session) || session < 0)
            error = "ERR failed to parse import migration session key";
        else if (number.Chunk > 0 && args.Count != FirstKey + 2)
            error = "ERR a part can hold one key only";
        else
            error = "";

        if (error.Length > 0)
            return null;

        ShardWriter entry = new ShardWriter(ShardAction.Import).Import(number).Number(session)
            .Count((args.Count - FirstKey) / 2);
        for (int i = FirstKey; i < args.Count; i++)
            entry.Bytes(args[i]);

        return entry;
    }

    /// <summary>
    /// Shifts the expiry times of a hash's fields to the target's clock. It changes a copy, because changing the stored
    /// hash outside a log entry would make this replica diverge. Other values are returned unchanged.
    /// </summary>
    private static RedisValue WithShiftedFields(in RedisValue value, TimeShift shift)
    {
        if (shift == default || value.Object is not HashValue { Expiry: { } times } hash)
            return value;

        HashValue copy = (HashValue)hash.Clone();
        for (int i = 0; i < times.Count; i++)
            copy.SetExpiry(times.NameAt(i), shift.Apply(times.TimeAt(i), HashExpiryCommands.MaxExpiryTime));

        return new RedisValue(copy);
    }

    private static RespWriter Begin(ShardState state, byte[] key, int keys, string number)
    {
        RespWriter request = new();
        request.ArrayHeader(FirstKey + (2 * keys));
        request.BulkString("RAFT.IMPORT"u8);
        request.BulkString(number);
        request.BulkInteger(state.Table?.Own.RangeOf(KeySlot.Of(key), SlotRole.Migrating).Session ?? 0);
        return request;
    }

    /// <summary>Parses term[:index[:chunk-number]]. The index and the chunk number must be positive.</summary>
    private static bool TryParseNumber(ReadOnlySpan<byte> text, out ImportNumber number)
    {
        Span<long> numbers = [0, 0, 0];
        int count = 0;
        foreach (Range range in text.Split((byte)':'))
        {
            long min = count == 0 ? 0 : 1;
            long max = count == 2 ? int.MaxValue : long.MaxValue;
            bool isNumber = count < numbers.Length && Numbers.TryParseInteger(text[range], out numbers[count]);
            if (!isNumber || numbers[count] < min || numbers[count] > max)
            {
                number = default;
                return false;
            }

            count++;
        }

        number = new ImportNumber(new EntryId(numbers[0], numbers[1]), (int)numbers[2]);
        return count > 0;
    }
}
