using System.Globalization;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.IMPORT term session key dump [key dump ...] as it is sent and read. MIGRATE sends as the term that of the entry
/// which locked the keys, a colon and its index (<see cref="ImportNumber"/>). With another colon and a number comes a
/// piece of a key: commands in place of the dump.
/// </summary>
internal static class ImportRequest
{
    private const int FirstKey = 3;

    /// <summary>
    /// Keys as they are now: on the application's turn that locked them, before anything else is applied.
    /// </summary>
    /// <param name="state">The groups.</param>
    /// <param name="keyspace">Where the keys are.</param>
    /// <param name="number">The entry that locked them.</param>
    /// <param name="keys">Their names, of one slot.</param>
    /// <param name="shift">Converts expiry times to the other group's cluster time.</param>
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
            request.BulkString(value.IsNone ? Imports.Nothing
                : Imports.Pack(dump, WithShiftedFields(value, shift), shift.Apply(keyspace.ExpiryOf(key))));
        }

        return request.Written.ToArray();
    }

    /// <summary>A piece of a key.</summary>
    /// <param name="state">The groups.</param>
    /// <param name="number">Which piece.</param>
    /// <param name="key">Its name.</param>
    /// <param name="commands">What makes it, or has changed it.</param>
    public static byte[] BuildChunk(ShardState state, ImportNumber number, byte[] key, byte[] commands)
    {
        using RespWriter request = Begin(state, key, 1,
            string.Create(CultureInfo.InvariantCulture, $"{number.Lock.Term}:{number.Lock.Index}:{number.Part}"));
        request.BulkString(key);
        request.BulkString(commands);
        return request.Written.ToArray();
    }

    /// <summary>The entry that a request asks for; null with the error reply.</summary>
    public static ShardWriter? Read(CommandArgs args, out string error)
    {
        long session = -1;
        ImportNumber number = default;
        error = (args.Count - FirstKey) % 2 != 0 ? "ERR wrong number of arguments for 'raft.import' command"
            : !TryNumber(args[1], out number) ? "ERR failed to parse raft term"
            : !Numbers.TryParseInteger(args[2], out session) || session < 0
                ? "ERR failed to parse import migration session key"
            : number.Part > 0 && args.Count != FirstKey + 2 ? "ERR a part can hold one key only"
            : "";
        if (error.Length > 0)
            return null;

        ShardWriter entry = new ShardWriter(ShardAction.Import).Import(number).Number(session)
            .Count((args.Count - FirstKey) / 2);
        for (int i = FirstKey; i < args.Count; i++)
            entry.Bytes(args[i]);

        return entry;
    }

    /// <summary>The value, or a copy if it has expiring fields: the original is replicated state.</summary>
    private static RedisValue WithShiftedFields(in RedisValue value, TimeShift shift)
    {
        if (shift == default || value.Object is not HashValue { Expiry: { } times } hash)
            return value;

        HashValue copy = (HashValue)hash.Clone();
        for (int i = 0; i < times.Count; i++)
            copy.SetExpiry(times.NameAt(i), shift.Apply(times.TimeAt(i), HashExpiryCommands.LatestTime));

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

    /// <summary>A term alone, or up to three numbers between colons, which are positive.</summary>
    private static bool TryNumber(ReadOnlySpan<byte> text, out ImportNumber number)
    {
        Span<long> numbers = [0, 0, 0];
        int count = 0;
        foreach (Range range in text.Split((byte)':'))
        {
            if (count == numbers.Length || !Numbers.TryParseInteger(text[range], out numbers[count])
                || numbers[count] < (count == 0 ? 0 : 1) || numbers[count] > (count == 2 ? int.MaxValue : long.MaxValue))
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
