namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Generates the commands that a Redis replica is sent after the RDB file of a full sync. They restore hash field
/// expiries, and two features of streams: idempotent producers and entries released by XNACK. Redis 7.0, Redis 8.8 and
/// Valkey 9 have no common RDB encoding for this state.
/// </summary>
internal sealed class FullSyncSupplement : IKeyLoader
{
    private const int ChunkSize = 256 * 1024;

    private readonly Action<ReadOnlyMemory<byte>> _send;
    private readonly RespWriter _commands = new();
    private int _database;

    private FullSyncSupplement(Action<ReadOnlyMemory<byte>> send) => _send = send;

    /// <summary>Whether a snapshot may contain such state. Much faster than parsing it.</summary>
    public static bool IsNeeded(Stream snapshot) =>
        HashFieldExpiries.MayOccurIn(snapshot) || RdbFile.ContainsFieldName(snapshot, RdbFile.StreamSupplementField);

    /// <summary>Whether a part of the feed may contain such state, which travels in scripts.</summary>
    public static bool OccursIn(ReadOnlySpan<byte> feed) => feed.IndexOf("redis.pcall('HPEXPIREAT'"u8) >= 0
        || feed.IndexOf("redis.pcall('XCFGSET'"u8) >= 0 || feed.IndexOf("redis.pcall('XNACK'"u8) >= 0;

    /// <summary>Parses a snapshot and sends the commands. Blocks until it is done.</summary>
    /// <returns>The number of bytes sent.</returns>
    public static long Send(Stream snapshot, Action<ReadOnlyMemory<byte>> send, CancellationToken stop)
    {
        long sent = 0;
        FullSyncSupplement supplement = new(bytes =>
        {
            sent += bytes.Length;
            send(bytes);
        });
        snapshot.Position = 0;
        new RdbReader(snapshot, new DataOptions()) { Loader = () => supplement, KeepsKeys = false }
            .Load(new Databases(), stop);
        return sent;
    }

    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry, int usage)
    {
        if (value.Object is HashValue { Expiry: { } times })
        {
            Select(keyspace.Number);
            FieldExpiryCommand.Write(_commands, key, times);
        }
        else if (value.Object is StreamValue stream
            && (stream.Producers is not null || stream.Groups.Any(static group => group.ReleasedCount > 0)))
        {
            Select(keyspace.Number);
            StreamStateCommands.Write(_commands, key, stream);
        }

        if (_commands.Length >= ChunkSize)
            Flush();
    }

    public void Finish()
    {
        Select(0); // the replication stream that follows assumes database 0
        Flush();
    }

    public void Dispose() => _commands.Dispose();

    private void Select(int database)
    {
        if (database == _database)
            return;

        _database = database;
        _commands.ArrayHeader(2);
        _commands.BulkString("SELECT"u8);
        _commands.BulkInteger(database);
    }

    private void Flush()
    {
        if (_commands.Length > 0)
            _send(_commands.Written.ToArray());

        _commands.Clear();
    }
}
