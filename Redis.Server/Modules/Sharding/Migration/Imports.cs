using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Takes keys over from other groups. An import that was overtaken by a later one of its slot is refused: it would
/// bring back what clients have changed here since.
/// </summary>
internal sealed class Imports(CommandContext context, ShardState state)
{
    // An RDB file has this before a key that expires, and no dump begins with it.
    private const byte ExpiryMark = 0xFC;
    private const int ExpiryLength = 1 + sizeof(long);
    private const string Damaged = "ERR Bad data format";

    private readonly SortedDictionary<int, ImportNumber> _latest = [];
    private readonly ChunkCommands _commands = new(context);

    /// <summary>What stands for a key that has no value at its group: it is to have none here either.</summary>
    public static byte[] Nothing { get; } = [];

    /// <summary>A value as it travels: a dump, behind the time at which the key expires if it does.</summary>
    public static byte[] Pack(DumpPayload dump, in RedisValue value, long expiry)
    {
        ReadOnlySpan<byte> bytes = dump.Write(value);
        if (expiry < 0)
            return bytes.ToArray();

        byte[] packed = new byte[ExpiryLength + bytes.Length];
        new PayloadWriter(packed).Put(ExpiryMark).Put(expiry).Put(bytes);
        return packed;
    }

    /// <summary>Applies an import; the error reply, or nothing.</summary>
    public string Apply(ref ShardReader reader)
    {
        ImportNumber number = reader.Import();
        long session = reader.Number();
        int count = reader.Count();
        if (number.Part > 0)
            return ApplyChunk(number, session, reader.Bytes(), reader.Bytes());

        List<Arrival> arrivals = [];
        bool isDamaged = false;
        for (int left = count; left > 0; left--)
        {
            byte[] key = reader.Bytes().ToArray();
            isDamaged |= !TryUnpack(reader.Bytes(), out RedisValue value, out long expiry);
            arrivals.Add(new Arrival(key, value, expiry));
        }

        int[] slots = [.. arrivals.Select(arrival => KeySlot.Of(arrival.Key)).Distinct()];
        if (Objection(slots, number, session) is { } objection)
            return objection;

        if (isDamaged)
            return Damaged;

        if (!IsKnown(slots, number))
        {
            Note(slots, number);
            arrivals.ForEach(Store);
        }

        return "";
    }

    /// <summary>Forgets what it knows of slots that no keys arrive in any more.</summary>
    public void RetainImporting(ShardTable table)
    {
        foreach (int slot in _latest.Keys.Where(slot => table.PlaceOf(slot) != SlotPlace.Importing).ToArray())
            _latest.Remove(slot);
    }

    public void Clear() => _latest.Clear();

    public void Write(ShardWriter writer)
    {
        writer.Count(_latest.Count);
        foreach ((int slot, ImportNumber number) in _latest)
        {
            writer.Count(slot).Import(number);
        }
    }

    public void Read(ref ShardReader reader)
    {
        for (int left = reader.Count(); left > 0; left--)
            _latest.Add(reader.Count(), reader.Import());
    }

    /// <summary>
    /// The next piece of a key. Nobody looks at it before it is whole: the other group serves the key until then.
    /// </summary>
    private string ApplyChunk(ImportNumber number, long session, ReadOnlySpan<byte> key, ReadOnlySpan<byte> commands)
    {
        int[] slots = [KeySlot.Of(key)];
        if (Objection(slots, number, session) is { } objection)
            return objection;

        if (IsKnown(slots, number))
            return "";

        // FLUSHALL, say: the other group begins anew, or the key would have the rest alone
        if (context.Version >= GroupVersion.WholeValues && !ValueCommands.IsBeginning(commands)
            && context.Keyspace.Peek(key).IsNone)
        {
            return "ERR what had arrived of the value was removed";
        }

        Note(slots, number);
        return _commands.TryRun(key, commands) ? "" : Damaged;
    }

    /// <summary>Whether it was sent once more, because the reply did not arrive.</summary>
    private bool IsKnown(int[] slots, ImportNumber number) =>
        number.Lock.Index > 0 && Array.TrueForAll(slots, slot => _latest.GetValueOrDefault(slot) == number);

    private void Note(int[] slots, ImportNumber number)
    {
        foreach (int slot in slots)
        {
            if (_latest.GetValueOrDefault(slot).IsBefore(number))
                _latest[slot] = number;
        }
    }

    private string? Objection(int[] slots, ImportNumber number, long session)
    {
        if (state.Table is not { } table || Array.Exists(slots, slot => table.PlaceOf(slot) != SlotPlace.Importing))
            return "ERR not an importing slot";

        // A fenced group cannot serve the keys, so they stay at the source.
        if (state.Fence is Fence.Restored or Fence.Joining && context.Version >= GroupVersion.OrderedMetadata)
            return state.IsRestored ? ShardState.RestoredError : ShardState.JoiningError;

        if (Array.Exists(slots, slot => table.Own.RangeOf(slot, SlotRole.Importing).Session != session))
            return "ERR invalid migration_session_key";

        return Array.Exists(slots, slot => IsStale(number, _latest.GetValueOrDefault(slot))) ? "ERR invalid term" : null;
    }

    /// <summary>Operators give a term alone, and then any number of imports have the same.</summary>
    private static bool IsStale(ImportNumber number, ImportNumber latest) =>
        number.Lock.Index > 0 ? number.IsBefore(latest) : number.Lock.Term < latest.Lock.Term;

    private bool TryUnpack(ReadOnlySpan<byte> packed, out RedisValue value, out long expiry)
    {
        (value, expiry) = (default, -1);
        if (packed.IsEmpty)
            return true;

        if (packed[0] == ExpiryMark && packed.Length > ExpiryLength)
        {
            expiry = new PayloadReader(packed, 1).Long();
            packed = packed[ExpiryLength..];
        }

        return DumpPayload.IsIntact(packed, context.Options, context.Version)
            && DumpPayload.TryRead(packed, context.Options, out value, context.Version);
    }

    private void Store(Arrival arrival)
    {
        Keyspace keyspace = context.Keyspace;
        bool isReplaced = keyspace.Remove(arrival.Key);
        if (arrival.Value.IsNone || (arrival.Expiry >= 0 && arrival.Expiry <= context.Now))
        {
            if (isReplaced)
                keyspace.Modified(arrival.Key, EventClass.Generic, "del"u8);

            return;
        }

        keyspace.Set(arrival.Key, arrival.Value);
        if (arrival.Expiry >= 0)
            keyspace.SetExpiry(arrival.Key, arrival.Expiry);

        keyspace.Modified(arrival.Key, EventClass.Generic, "restore"u8);
    }

    private readonly record struct Arrival(byte[] Key, RedisValue Value, long Expiry);
}
