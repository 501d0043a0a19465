namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Applies imports: log entries with keys that migrate here from another group. An import that is older than its slot's
/// latest import is refused, because it could overwrite what clients have written here since.
/// </summary>
internal sealed class Imports(CommandContext context, ShardState state)
{
    // RDB's opcode for an expiry time. No dump begins with this byte, so it can mark an optional prefix.
    private const byte ExpiryMark = 0xFC;
    private const int ExpiryLength = 1 + sizeof(long);
    private const string BadData = "ERR Bad data format";

    private readonly SortedDictionary<int, ImportNumber> _latest = [];
    private readonly ChunkCommands _commands = new(context);

    /// <summary>
    /// The marker that is sent instead of a dump when a key was deleted at the source. The key must be deleted here
    /// too.
    /// </summary>
    public static byte[] Deleted { get; } = [];

    /// <summary>A value's dump, preceded by its expiry time if it has one.</summary>
    public static byte[] Pack(DumpPayload dump, in RedisValue value, long expiry)
    {
        ReadOnlySpan<byte> bytes = dump.Write(value);
        if (expiry < 0)
            return bytes.ToArray();

        byte[] packed = new byte[ExpiryLength + bytes.Length];
        new ByteWriter(packed).Put(ExpiryMark).Put(expiry).Put(bytes);
        return packed;
    }

    /// <summary>Applies an import entry. Returns an error reply, or an empty string on success.</summary>
    public string Apply(ref ShardReader reader)
    {
        ImportNumber number = reader.Import();
        long session = reader.Number();
        int count = reader.Count();
        if (number.Chunk > 0)
            return ApplyChunk(number, session, key: reader.Bytes(), commands: reader.Bytes());

        List<ImportedKey> keys = [];
        bool isDamaged = false;
        for (int left = count; left > 0; left--)
        {
            byte[] key = reader.Bytes().ToArray();
            isDamaged |= !TryUnpack(reader.Bytes(), out RedisValue value, out long expiry);
            keys.Add(new ImportedKey(key, value, expiry));
        }

        int[] slots = [.. keys.Select(imported => KeySlot.Of(imported.Key)).Distinct()];
        if (RefusalOf(slots, number, session) is { } refusal)
            return refusal;

        if (isDamaged)
            return BadData;

        if (!IsDuplicate(slots, number))
        {
            Record(slots, number);
            keys.ForEach(Store);
        }

        return "";
    }

    /// <summary>Forgets the import numbers of slots that are no longer importing.</summary>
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
            writer.Count(slot).Import(number);
    }

    public void Read(ref ShardReader reader)
    {
        for (int left = reader.Count(); left > 0; left--)
            _latest.Add(reader.Count(), reader.Import());
    }

    /// <summary>
    /// Applies a chunk of a large value. No client sees the incomplete value, because the source group still serves the
    /// key.
    /// </summary>
    private string ApplyChunk(ImportNumber number, long session, ReadOnlySpan<byte> key, ReadOnlySpan<byte> commands)
    {
        int[] slots = [KeySlot.Of(key)];
        if (RefusalOf(slots, number, session) is { } refusal)
            return refusal;

        if (IsDuplicate(slots, number))
            return "";

        // If this is not the first chunk and the key is missing, the earlier chunks were deleted, for example by
        // FLUSHALL. The source must then start again.
        if (context.Version >= GroupVersion.WholeValues && !ValueCommands.IsFirstPiece(commands)
            && context.Keyspace.Peek(key).IsNone)
        {
            return "ERR what had arrived of the value was removed";
        }

        Record(slots, number);
        return _commands.TryRun(key, commands) ? "" : BadData;
    }

    /// <summary>
    /// Whether the import has been applied already, and was resent because its reply was lost. An operator's import
    /// without an index (0) never counts as a duplicate.
    /// </summary>
    private bool IsDuplicate(int[] slots, ImportNumber number) =>
        number.Lock.Index > 0 && Array.TrueForAll(slots, slot => _latest.GetValueOrDefault(slot) == number);

    private void Record(int[] slots, ImportNumber number)
    {
        foreach (int slot in slots)
        {
            if (_latest.GetValueOrDefault(slot).IsBefore(number))
                _latest[slot] = number;
        }
    }

    private string? RefusalOf(int[] slots, ImportNumber number, long session)
    {
        if (state.Table is not { } table || Array.Exists(slots, slot => table.PlaceOf(slot) != SlotPlace.Importing))
            return "ERR not an importing slot";

        // A group that was just restored or added cannot serve keys yet, so they must stay in the source group.
        if (state.IsCatchingUp && context.Version >= GroupVersion.OrderedMetadata)
            return state.IsRestored ? ShardState.RestoredError : ShardState.JoiningError;

        if (Array.Exists(slots, slot => table.Own.RangeOf(slot, SlotRole.Importing).Session != session))
            return "ERR invalid migration_session_key";

        return Array.Exists(slots, slot => IsStale(number, _latest.GetValueOrDefault(slot)))
            ? "ERR invalid term" : null;
    }

    /// <summary>
    /// Whether an import is older than the slot's latest import. An operator's RAFT.IMPORT has a term but no index. For
    /// such an import, only the terms are compared, and an equal term is accepted.
    /// </summary>
    private static bool IsStale(ImportNumber number, ImportNumber latest) =>
        number.Lock.Index > 0 ? number.IsBefore(latest) : number.Lock.Term < latest.Lock.Term;

    private bool TryUnpack(ReadOnlySpan<byte> packed, out RedisValue value, out long expiry)
    {
        value = default;
        expiry = -1;
        if (packed.IsEmpty)
            return true;

        if (packed[0] == ExpiryMark && packed.Length > ExpiryLength)
        {
            expiry = new ByteReader(packed, 1).Long();
            packed = packed[ExpiryLength..];
        }

        return DumpPayload.IsIntact(packed, context.Options, context.Version)
            && DumpPayload.TryRead(packed, context.Options, out value, context.Version);
    }

    private void Store(ImportedKey imported)
    {
        Keyspace keyspace = context.Keyspace;
        bool isReplaced = keyspace.Remove(imported.Key);
        if (imported.Value.IsNone || (imported.Expiry >= 0 && imported.Expiry <= context.Now))
        {
            if (isReplaced)
                keyspace.SignalModified(imported.Key, EventClass.Generic, "del"u8);

            return;
        }

        keyspace.Set(imported.Key, imported.Value);
        if (imported.Expiry >= 0)
            keyspace.SetExpiry(imported.Key, imported.Expiry);

        keyspace.SignalModified(imported.Key, EventClass.Generic, "restore"u8);
    }

    private readonly record struct ImportedKey(byte[] Key, RedisValue Value, long Expiry);
}
