using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Builds the commands that send newer kinds of stream state to an external Redis replica. Redis 7.0 lacks two kinds:
/// the idempotency ids of producers (XADD IDMP, XCFGSET), and released entries (pending entries that XNACK has left
/// without a consumer). Each command is wrapped in a script, so that an older replica ignores the unknown command
/// instead of logging an error.
/// </summary>
internal static class StreamStateCommands
{
    private const int IdsPerCommand = 500;

    /// <summary>Releases one entry. ARGV holds the group, the entry's id and its delivery count.</summary>
    public static ReadOnlySpan<byte> ReleaseWithCountScript =>
        "redis.pcall('XNACK',KEYS[1],ARGV[1],'FAIL','IDS',1,ARGV[2],'RETRYCOUNT',ARGV[3])"u8;

    // ARGV holds the two limits, and then triples of producer, idempotency id and entry id. It is safe to run the
    // script several times for one stream, because XCFGSET with unchanged limits keeps the recorded ids.
    private static ReadOnlySpan<byte> ProducersScript =>
        "redis.pcall('XCFGSET',KEYS[1],'IDMP-DURATION',ARGV[1],'IDMP-MAXSIZE',ARGV[2]) "u8
        + "for i=3,#ARGV,3 do redis.pcall('XIDMPRECORD',KEYS[1],ARGV[i],ARGV[i+1],ARGV[i+2]) end"u8;

    // The RDB format of Redis 7.0 needs an owner for each pending entry, so released entries are sent with a
    // placeholder consumer whose name is empty. ARGV holds the group, a flag and the entry ids. If XNACK succeeds and
    // the flag is 1, the script deletes the placeholder.
    private static ReadOnlySpan<byte> ReleasedScript =>
        "local n=redis.pcall('XNACK',KEYS[1],ARGV[1],'FAIL','IDS',#ARGV-2,unpack(ARGV,3)) "u8
        + "if type(n)=='number' and ARGV[2]=='1' then redis.pcall('XGROUP','DELCONSUMER',KEYS[1],ARGV[1],'') end"u8;

    /// <summary>
    /// Starts a command that sets the stream's deduplication limits. The caller completes it with
    /// <paramref name="ids"/> calls of <see cref="Add"/>.
    /// </summary>
    public static void BeginProducers(RespWriter commands, ReadOnlySpan<byte> key, StreamProducers producers, int ids)
    {
        Begin(commands, ProducersScript, key, 2 + (3 * ids));
        commands.BulkInteger(producers.Duration);
        commands.BulkInteger(producers.MaxSize);
    }

    /// <summary>Adds a producer's idempotency id for an entry.</summary>
    public static void Add(RespWriter commands, ReadOnlySpan<byte> producer, ReadOnlySpan<byte> id, StreamId entry)
    {
        commands.BulkString(producer);
        commands.BulkString(id);
        commands.StreamId(entry);
    }

    /// <summary>
    /// Writes one command that releases pending stream entries. <paramref name="isLast"/> marks the group's last batch.
    /// </summary>
    public static void WriteReleased(
        RespWriter commands, ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<StreamId> ids, bool isLast)
    {
        Begin(commands, ReleasedScript, key, 2 + ids.Length);
        commands.BulkString(group.Name);
        // Delete the placeholder after the last batch, unless the group has a real consumer with an empty name.
        commands.BulkInteger(isLast && group.FindConsumer(default) is null ? 1 : 0);
        foreach (StreamId id in ids)
            commands.StreamId(id);
    }

    /// <summary>
    /// Writes the commands for all producers and released entries of a stream, for a replica that has just loaded the
    /// stream from an RDB file.
    /// </summary>
    public static void Write(RespWriter commands, ReadOnlySpan<byte> key, StreamValue stream)
    {
        if (stream.Producers is { } producers)
            WriteProducers(commands, key, producers);

        foreach (StreamGroup group in stream.Groups)
        {
            int left = group.ReleasedCount;
            foreach (StreamId[] ids in group.GetReleased().Chunk(IdsPerCommand))
            {
                left -= ids.Length;
                WriteReleased(commands, key, group, ids, isLast: left == 0);
            }
        }
    }

    private static void WriteProducers(RespWriter commands, ReadOnlySpan<byte> key, StreamProducers producers)
    {
        IdTable<StreamProducers.IdempotencyRecord> all = producers.All;
        BeginProducers(commands, key, producers, Math.Min(all.Count, IdsPerCommand));
        int written = 0;
        for (IdPosition at = all.First; !all.IsNone(at); at = all.Next(at), written++)
        {
            if (written > 0 && written % IdsPerCommand == 0)
                BeginProducers(commands, key, producers, Math.Min(all.Count - written, IdsPerCommand));

            Add(commands, all.ValueAt(at).Producer, all.ValueAt(at).Id, all.IdAt(at));
        }
    }

    private static void Begin(RespWriter commands, ReadOnlySpan<byte> script, ReadOnlySpan<byte> key, int arguments)
    {
        commands.ArrayHeader(4 + arguments);
        commands.BulkString("EVAL"u8);
        commands.BulkString(script);
        commands.BulkString("1"u8);
        commands.BulkString(key);
    }
}
